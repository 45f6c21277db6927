version: 3.5.30
members: 3
# The number of writes between snapshots. This is etcd's default.
snapshotCount: 100000
