extends: stacked-3
domian: x
machines:
  master2: { memory: 1 }
