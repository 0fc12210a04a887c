# Run one follower per cluster. Two followers of one release can safely run at the same time.
# On Restate, scale to zero before you upgrade to another release; see docs/reference/upgrade.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: vlog-dr-backup
  labels: { app: vlog-dr-backup }
spec:
  replicas: 1
  selector: { matchLabels: { app: vlog-dr-backup } }
  template:
    metadata:
      labels: { app: vlog-dr-backup }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      # The follower finishes its current snapshot before it exits.
      terminationGracePeriodSeconds: 90
      securityContext: { runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534 }
      containers:
        - name: follow
          image: vlog-dr # built from deploy/Containerfile
          args:
            - backup
            - --follow
            - --metrics-port=9464
            - --metrics-host=0.0.0.0
            - --json
          envFrom:
            - secretRef: { name: vlog-dr-repository } # AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY
          ports:
            - { name: metrics, containerPort: 9464 }
          # /health is not used as a liveness probe, because the follower should keep running while the MetaStore is down.
          readinessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 10
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: config, mountPath: /etc/vlog-dr, readOnly: true }
            - { name: keys, mountPath: /etc/vlog-dr-keys, readOnly: true }
            - { name: state, mountPath: /var/lib/vlog-dr }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: config
          configMap: { name: vlog-dr }
        # The signing key and the age identity. With the default mode, every user could read them, and they are refused.
        - name: keys
          secret: { secretName: vlog-dr-keys, optional: true, defaultMode: 288 } # 0440
        - name: state
          emptyDir: {}
        - name: tmp
          emptyDir: {}
