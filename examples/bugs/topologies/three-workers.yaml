# With a single master, `quorate explore` targets only the workers.
extends: ./one-node.yaml
machines:
  worker1: { role: worker }
  worker2: { role: worker }
  worker3: { role: worker }
