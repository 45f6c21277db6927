name: bad-commands
topology:
  extends: stacked-3
  workload: { command: 'helm install shop "./shop' }
steps:
  - run:
      within: 1m
      command: |
        if true; then
          echo yes
        done
finally:
  - run: { command: kubectl delete pod a &&, within: 1m }
