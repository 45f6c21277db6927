name: x
topology: bad-base
steps:
  - kill: master4
