# Read-only access for `quorate check`. To use it with the ServiceAccount below:
#
#   kubectl apply --filename role.yaml
#   kubectl --namespace kube-system create token quorate-check
#
# With only this role, Quorate reports admission of replacement pods as not checked. See dry-run.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: quorate-check }
rules:
  # Quorate searches ConfigMaps for the names of Services, and stores none of their contents.
  - apiGroups: [""]
    resources: [configmaps, endpoints, namespaces, nodes, persistentvolumes, pods, services]
    verbs: [list]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [ingressclasses, ingresses]
    verbs: [list]
  - apiGroups: [gateway.networking.k8s.io]
    resources: [gateways, httproutes, listenersets]
    verbs: [list]
  - apiGroups: [gateway.networking.x-k8s.io]
    resources: [xlistenersets]
    verbs: [list]
  # A Middleware can name the Service that authenticates an Ingress's requests.
  - apiGroups: [traefik.containo.us, traefik.io]
    resources: [middlewares]
    verbs: [list]
  # Quorate cannot follow these routes. It lists them to name the sites that it leaves out.
  - apiGroups:
      [apisix.apache.org, gateway.networking.k8s.io, getambassador.io, k8s.nginx.org, networking.istio.io, projectcontour.io,
       route.openshift.io, traefik.containo.us, traefik.io]
    resources:
      [apisixroutes, grpcroutes, httpproxies, ingressroutes, ingressroutetcps, mappings, routes, tcproutes, tlsroutes,
       virtualservers, virtualservices]
    verbs: [list]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  - apiGroups: [apiregistration.k8s.io]
    resources: [apiservices]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    verbs: [list]
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: quorate-check, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: quorate-check }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-check }
subjects:
  - { kind: ServiceAccount, name: quorate-check, namespace: kube-system }
