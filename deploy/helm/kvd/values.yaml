# The number of pods. New pods join the cluster, and removed pods hand their data over first. 0 stops the cluster.
replicaCount: 3

# These three cannot change after the installation.
# Replicas of each key. This many pods found the cluster, and the others join it.
replicationFactor: 3
# Processes in each pod. Each needs a CPU and 640 MiB of the memory limit.
cores: 1
# The client port. Peers use port + 10000, and health and metrics port + 20000.
port: 7379

image:
  # No public image exists. Build deploy/container/Containerfile and push it to your registry.
  repository: registry.example.com/kvd
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

auth:
  # A Secret with the keys password and peer-secret. Empty: the chart generates one and keeps it. Tools that render
  # without access to the cluster, such as "helm template" and Argo CD, need this value.
  existingSecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt. The certificate must be valid for servers and clients, and name
  # *.NAME-peers.NAMESPACE.svc.cluster.local and the service NAME. Empty: no TLS.
  secretName: ""
  # The settings tls-clients and tls-peers.
  clients: require
  peers: require

# More settings of "kvd start", such as log-format: json or keep-flushed: 1h.
# In a new cluster, consistent-databases: "0" with shards: 32 makes database 0 consistent, and divides it among the pods.
settings: {}

persistence:
  size: 10Gi
  # Empty: the default class.
  storageClass: ""

# kvd takes 80 % of the memory limit as its budget.
resources:
  requests: { cpu: 1, memory: 1Gi }
  limits: { memory: 1Gi }

# The time that a removed pod has to hand its data over, at about 10 MiB a second. A restart does not wait for this.
drainTimeoutSeconds: 21600
# How long a restarting pod waits until the other nodes can do without it. Then it stops anyway. The time does not run
# while another node is down or unhealthy, or this one could not connect again. 0: never wait.
safeToStopTimeoutSeconds: 600
# A pod is ready before all peers have found its new address, so a rolling update pauses for this long.
minReadySeconds: 30

# Runs "kvctl backup", and prunes old backups.
backup:
  enabled: false
  # Such as 5m: a Deployment takes a backup this often. Empty: a CronJob takes one on the schedule.
  every: ""
  schedule: "0 3 * * *"
  # The latest backups that stay.
  keep: 14
  # With every: one backup of each of so many hours and days stays too.
  keepHourly: 24
  keepDaily: 14
  # s3://bucket/prefix. Empty: the volume.
  location: ""
  # A PersistentVolumeClaim of yours, larger than the data of all pods together.
  existingClaim: ""
  # A Secret whose keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL.
  s3Secret: ""
  # A ServiceAccount of yours that grants access to the bucket, in place of access keys.
  serviceAccountName: ""
  # A Secret whose entry "key" encrypts the backups. Keep a copy outside the cluster.
  keySecret: ""
  # A user, and a Secret with its key password. Empty: the administrator.
  user: ""
  existingSecret: ""
  resources: {}

disruptionBudget:
  enabled: true

service:
  type: ClusterIP
  annotations: {}
clusterDomain: cluster.local
# '::' in an IPv6 cluster.
listenAddress: 0.0.0.0

# These need the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# required: never two pods on one machine, so a pod stays Pending until it has a machine of its own. preferred: for a trial
# on fewer machines, where one machine's loss can take all replicas. A podAntiAffinity in affinity replaces this rule.
antiAffinity: required
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 7379
  runAsGroup: 7379
  fsGroup: 7379
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
