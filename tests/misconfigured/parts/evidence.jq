# Reduces an event log to the events that the verdict and diagnosis need.
(map(select(.kind == "violation" or .kind == "span-ended" and .verdict == "failed").at) | min // infinite) as $failed
| .[]
| select(.kind | IN("app-sample", "artifact", "etcd-hash", "file", "kubeconfig", "notice", "pressure", "progress", "stream", "test", "watch", "write") | not)
| select(.kind != "api-sample" or .at > $failed - 15 and .at < $failed + 5)
