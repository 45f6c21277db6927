quorate-baseline: 2
scenario: kill-master2
environment: {}
runs: [a, b, c, d, e]
metrics:
  "kill worker with cache: site1.unending":
    { unit: times, worse: higher, allow: { percent: 0.0, at-least: 0.0 }, samples: [1.0, 1.0, 1.0, 1.0, 1.0] }
  "kill worker: site1.unending":
    { unit: times, worse: higher, allow: { percent: 0.0, at-least: 0.0 }, samples: [0.0, 0.0, 0.0, 0.0, 0.0] }
  "kill worker: site1.downtime":
    { unit: s, worse: higher, allow: { percent: 25.0, at-least: 10.0 }, samples: [20.0, 19.0, 21.0, 0.0, 22.0] }
injected: [kill worker, kill worker]
faults:
  kill worker with cache:
    fault: kill worker1
    class: kill worker with cache
    workloads: [cache, db]
    stateful: [cache, db]
    impacts:
      site1: { kind: down-until-someone-acts, watched: 60.0 }
  kill worker:
    fault: kill worker2
    class: kill worker
    impacts:
      site1: { kind: down, seconds: 22.0, skipped: 0.0, needed-runbook: false }
