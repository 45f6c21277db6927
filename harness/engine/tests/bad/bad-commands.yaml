name: bad-commands
topology:
  extends: stacked-3
  workload: { command: 'helm install shop "./shop' }
steps:
  - run: { command: ping -c 1 $IP_MASTER4, on: one-master as victim, within: 1m }
  - run:
      within: 1m
      command: |
        for master in $MASTERS; do
          echo "$master is not $CHOSEN_VICTM"
        done
        ip link show "$INTERFACE"
  - run:
      within: 1m
      command: |
        if true; then
          echo yes
        done
  - run: { command: echo $MASTER $TOKEN, on: master1, within: 1m }
  - run: { command: ./scripts/ping.sh, within: 1m }
finally:
  - run: { command: kubectl delete pod a &&, within: 1m }
