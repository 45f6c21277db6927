# A pod whose sidecar passes its startup probe once /state/started exists.
apiVersion: v1
kind: Pod
metadata:
  name: job
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 2
  volumes:
    - { name: state, emptyDir: {} }
  initContainers:
    - name: sidecar
      restartPolicy: Always
      image: hectorvido/sh-cgi
      imagePullPolicy: IfNotPresent
      # Use a unique process name, so that `kill-process` matches nothing else.
      command: [sh, -c, cp /bin/sh /state/busybox-sidecar && exec /state/busybox-sidecar sleep 3600]
      volumeMounts:
        - { name: state, mountPath: /state }
      startupProbe:
        exec: { command: [sh, -c, test -e /state/started] }
        periodSeconds: 1
        timeoutSeconds: 5
        failureThreshold: 600
  containers:
    - name: main
      image: hectorvido/sh-cgi
      imagePullPolicy: IfNotPresent
      # The bug needs a second container with a probe.
      startupProbe:
        tcpSocket: { port: 8080 }
        periodSeconds: 1
        failureThreshold: 600
