#!/usr/bin/env bash
# Installs a fail-closed admission webhook for new pods. Usage: install-webhook.sh REPLICAS
set -euo pipefail
cd "$(dirname "$0")"
keys=$(mktemp -d)
trap 'rm -r "$keys"' EXIT
openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=policy -addext subjectAltName=DNS:policy.policy.svc \
  -keyout "$keys/tls.key" -out "$keys/tls.crt"
kubectl create namespace policy --dry-run=client --output yaml | kubectl apply --filename -
kubectl --namespace policy get secret policy 2>/dev/null ||
  kubectl --namespace policy create secret generic policy --from-file "$keys" --from-file admit.sh
sed "s/replicas: 1/replicas: $1/" policy.yaml | kubectl apply --filename -
kubectl --namespace policy rollout status deployment policy --timeout 2m
kubectl apply --filename - <<END
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: { name: policy }
webhooks:
  - name: pods.policy.test
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 5
    namespaceSelector:
      matchExpressions: [{ key: kubernetes.io/metadata.name, operator: NotIn, values: [policy, kube-system] }]
    rules: [{ apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods] }]
    clientConfig:
      service: { namespace: policy, name: policy }
      caBundle: $(kubectl --namespace policy get secret policy --output 'jsonpath={.data.tls\.crt}')
END
sleep 3
until kubectl run trial --image hectorvido/sh-cgi --dry-run=server; do sleep 2; done
