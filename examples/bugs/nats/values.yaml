version: 2.12.1
# JetStream's `sync_interval`: a duration, or `always`. This is the NATS default.
sync: 2m
