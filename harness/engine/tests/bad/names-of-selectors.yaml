name: x
topology: stacked-3
steps:
  - kill: one-master as victim
  - kill: minority as victim
  - kill: one-master as master1
  - kill: one-master as chosen
  - kill: one-master as My_Victim
  - kill: master1 as first
  - kill: one-mastr as second
  - start: victm
  - start: [victim, master1]
  - partition: { on: master1, from: victim }
  - expect: { node: victm, is: ready, within: 1m }
