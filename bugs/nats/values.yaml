version: 2.12.1
# JetStream's `sync_interval`: a duration, or `always`. NATS has the same default.
sync: 2m
