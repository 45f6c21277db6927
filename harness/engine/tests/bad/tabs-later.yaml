name: x
topology:
  extends: stacked-3
	machines: {}
steps: []
