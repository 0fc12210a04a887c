image:
  # Build the image with the Containerfile next to this chart, and push it to your registry.
  repository: vlog-dr
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The text of vlog-dr.yaml. Pass it with `--set-file config=vlog-dr.yaml`.
config: ""
# Archives the entries continuously. If it is false, only the metadata is saved.
data: true
# More flags of `vlog-dr backup --follow`, such as ["--restore-points=15m"].
extraArgs: []

standby:
  # Runs `vlog-dr standby follow` instead of the backup. `config` is then the standby's. Turn it off after a promotion.
  enabled: false
  # How often to take snapshots and trim the standby's logs.
  trimEvery: 1h
  # These replace `resources`, because records wait in memory while there is no proven cut.
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 2Gi }

testRestore:
  # How often the follower restores the newest backup inside its pod, such as 1d. Empty: never.
  interval: ""
  # A shell command that must succeed on the restored data. A script in `filesSecret` is `sh /etc/vlog-dr/NAME`.
  check: ""
  # Restate only: the image of your Restate nodes. Its `restate-server` is copied into the pod.
  restateImage: ""
  # The volume for /tmp, which must hold the restored data. Default: an emptyDir.
  volume: {}
  # These replace `resources`, because the temporary server runs in the follower's container.
  resources:
    requests: { cpu: 250m, memory: 1Gi }
    limits: { memory: 2Gi }

# A Secret whose entries become environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
credentialsSecret: ""
# A Secret with the key, token and certificate files that the configuration names. They appear next to vlog-dr.yaml.
filesSecret: ""

restate:
  # The namespace of the Restate pods. Default: `processControl.namespace` in the configuration, or else the release's.
  namespace: ""
  # The labels of the Restate pods. Default: those that Restate's operator sets.
  podLabels: {}
  # The fabric and admin ports.
  ports: [5122, 9070]
clusterDomain: cluster.local

serviceAccount:
  # For example, the role with which the follower writes to its bucket.
  annotations: {}

rbac:
  create: true
  # Also lets the pod stop Restate's pods and change their volumes, so that a recovery can run in it.
  recovery: false

networkPolicy:
  # Admits the follower to the Restate pods. `auto` does so if the operator's `deny-all` policy exists. Do not set `true`
  # if no policy selects those pods: this one would be the first, and would block all their other traffic.
  enabled: auto

persistence:
  # A claim for the journals of recoveries. Without one, a run cannot be resumed after the pod is replaced.
  existingClaim: ""

resources:
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 512Mi }
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9464"
podLabels: {}
nodeSelector: {}
tolerations: []
