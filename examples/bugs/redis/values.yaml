version: 7.2.5
replicas: 1
# Extra options for redis-server.
options: ""
# Whether a Sentinel monitors redis-0 under the name `primary`.
sentinel: false
