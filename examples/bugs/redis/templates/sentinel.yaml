{{- if .Values.sentinel }}
apiVersion: v1
kind: Service
metadata: { name: primary }
spec:
  clusterIP: None
  selector: { statefulset.kubernetes.io/pod-name: redis-0 }
---
apiVersion: v1
kind: Pod
metadata: { name: sentinel }
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: sentinel
      image: "bugs/redis:{{ .Values.version }}"
      command:
        - sh
        - -c
        - |
          until redis-cli -h primary ping; do sleep 1; done
          printf 'sentinel %s\n' 'resolve-hostnames yes' 'announce-hostnames yes' \
            'monitor db primary 6379 1' 'failover-timeout db 5000' > /tmp/sentinel.conf
          exec redis-server /tmp/sentinel.conf --sentinel
      readinessProbe:
        tcpSocket: { port: 26379 }
        periodSeconds: 1
{{- end }}
