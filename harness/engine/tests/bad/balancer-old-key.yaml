name: x
topology:
  extends: stacked-3
  load-balancer:
    template: templates/mode-http.cfg
steps: [{ hold: 1s }]
