name: bad-custom-faults
topology: stacked-3
steps:
  - fault: { name: Flag, on: master1, inject: touch /x, revert: rm /x }
  - fault: { name: flag, on: host, inject: touch /x, verify: test -e /x, revert: rm /x }
  - fault:
      name: black-hole
      on: master2
      inject: ip route add blackhole $IP_MASTER1
      verify: ip route | grep "blackhole
      revert: bash ./../good/two-kinds.yaml
  - drain: balancer
  - drain: { on: master1, within: 10m }
  - delete-pod: "app: db"
  - kill-pod: { on: master1 }
