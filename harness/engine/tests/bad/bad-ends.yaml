name: bad-ends
topology: stacked-3
load: { writes: many }
steps:
  - kill: one-master
finally:
  - start: chosen
  - run: { command: "true", within: 1m, repairs: chosen }
  - run: { command: "true", within: 1m, on: one-master }
  - run: { command: "true" }
