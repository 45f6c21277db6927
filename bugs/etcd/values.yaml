version: 3.5.30
members: 3
# etcd takes a snapshot after this many writes. This is its default.
snapshotCount: 100000
