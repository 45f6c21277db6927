# A dump of $apps applications with one to three pods and a site each, and a node for every ten.
# Each calls three others, so that all are on one cycle and every single pod can stop every site.
def object($version; $kind; $name): {apiVersion: $version, kind: $kind, metadata: {name: $name, namespace: "shop"}};
def ready: {conditions: [{type: "Ready", status: "True"}]};
($apps / 10) as $nodes
| [
  (range($nodes) | object("v1"; "Node"; "n\(.)") | del(.metadata.namespace) | .status = ready),
  (range($apps) as $app
    | "app\($app)" as $name
    | (1 + $app % 3) as $replicas
    | [$app + 1, $app * 7 + 3, $app * 13 + 5 | {name: "URL_\(.)", value: "http://app\(. % $apps)"}] as $calls
    | {
        containers: [{name: "app", image: "app", env: ($calls + [range(20) | {name: "SETTING_\(.)", value: "value-\(.)"}])}],
        tolerations: [{key: "node.kubernetes.io/unreachable", operator: "Exists", effect: "NoExecute", tolerationSeconds: 300}]
      } as $spec
    | (object("apps/v1"; "Deployment"; $name) | .spec = {replicas: $replicas, selector: {matchLabels: {app: $name}}, template: {metadata: {labels: {app: $name}}, spec: $spec}}),
      (object("v1"; "Service"; $name) | .spec = {selector: {app: $name}, clusterIP: "10.96.\($app / 250 | floor).\($app % 250 + 1)", ports: [{port: 80}]}),
      (object("networking.k8s.io/v1"; "Ingress"; $name)
        | .spec.rules = [{host: "\($name).example", http: {paths: [{path: "/", pathType: "Prefix", backend: {service: {name: $name, port: {number: 80}}}}]}}]
        | .status.loadBalancer.ingress = [{ip: "192.0.2.1"}]),
      (range($replicas) as $replica
        | object("v1"; "Pod"; "\($name)-1-\($replica)")
        | .metadata += {labels: {app: $name, "pod-template-hash": "1"}, ownerReferences: [{apiVersion: "apps/v1", kind: "ReplicaSet", name: "\($name)-1", uid: $name, controller: true}]}
        | .spec = $spec + {nodeName: "n\(($app + $replica) % $nodes)"}
        | .status = ready + {phase: "Running"}))
]
| {apiVersion: "v1", kind: "List", items: .}
