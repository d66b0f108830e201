# Required: the image built from deploy/Dockerfile, as REGISTRY/NAME:TAG.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The number of primaries, and of replicas for each. With one or two shards the replicas vote.
# Change them with helm upgrade, which moves the keys away before it deletes pods.
shards: 3
replicas: 1

# Each upgrade gives the shards equal numbers of slots. Set this after skein cluster rebalance --by to
# prevent that. Unset it to add shards.
keepShares: false

# What replaces the pods in an upgrade. "skein" restarts one pod at a time and checks the cluster before
# each; it needs a Role. "kubernetes" restarts one pod of each shard at once, and can stop a shard.
roll: skein

# The resources of each pod. At about seven eighths of the memory limit, the server refuses
# writes, or evicts keys if config.maxmemory-policy allows that.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# A volume for each node. A full node whose values do not compress needs 4 times its memory limit,
# and 7 times to keep its old files after a failover has discarded writes.
storage:
  size: 4Gi
  class: ""

# With config.maxdisk, the values of idle keys move to a temporary file on that volume. This is another
# volume for that file, such as {emptyDir: {}} for the local SSD of the machine.
maxdiskVolume: {}

# A release with only two data nodes gets a witness: a third pod that votes and holds no data.
witness:
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 128Mi}
  storage: 1Gi

# The pods of a shard are spread over zones and hosts where possible. With DoNotSchedule,
# spreading over zones is required.
spread:
  zone: topology.kubernetes.io/zone
  whenUnsatisfiable: ScheduleAnyway

# A Secret with the password that clients and nodes log in with. Without one, a new release gets a
# generated password in the Secret RELEASE-skein-password, unless none is true. An upgrade never
# generates one. To change or remove a password of your own, keep it in its Secret and name that as previous.
password:
  secret: ""
  key: password
  none: false
  previous:
    secret: ""
    key: password

# The cluster-secret, which authenticates the cluster bus. The chart generates one, unless secret
# names a Secret with the key "secret". With helm template or Argo CD, you must name it.
# With create, a job creates the named Secret if it does not exist.
# If step is "", a new release requires the secret, and an existing one stays as it is. To switch
# the secret on or replace it, upgrade with step set to accept, then prefer, then require.
# previous names the Secret that is being replaced. Step none switches authentication off.
bus:
  secret: ""
  create: false
  previous: ""
  step: ""

# A Secret with tls.crt, tls.key and ca.crt, as cert-manager creates it. If it is set, the
# client port and the cluster bus accept only TLS. The certificate must be valid for both server
# and client authentication. clients sets whether clients must present a certificate: "yes",
# "no" or "optional".
tls:
  secret: ""
  clients: "optional"

# A second Service, RELEASE-skein-proxy, at which the cluster looks like a standalone server.
proxy:
  enabled: false
  # In an outage, disconnect clients instead of sending errors that end job workers.
  hideClusterErrors: false

# More directives of skein.conf, such as maxmemory-policy: allkeys-lru. A list repeats the
# directive, and "" gives it an empty value, as in save: "".
config:
  appendonly: "yes"
  cluster-node-timeout: 5000
  # A new release has safe writes, so that a failover loses no acknowledged write. With fewer than two
  # replicas it also has cluster-safe-alone. If you set cluster-safe-writes here, the chart sets neither.
  # An upgrade never turns them on; see "Safe writes" in docs/guides/kubernetes.md.
  # cluster-safe-writes: "no"

# Whether a NetworkPolicy restricts the cluster bus to the nodes of this release, and the
# metrics to metrics.from. The network plugin must support network policies.
networkPolicy: true

# Prometheus metrics and Skein's dashboard, on port 9121. secret names a Secret with the keys
# username and password, which then protect both. Without it, other pods can read only the
# metrics. monitor and rules create a ServiceMonitor and a PrometheusRule for the Prometheus
# operator, and dashboard creates a ConfigMap for Grafana's sidecar.
metrics:
  enabled: true
  secret: ""
  monitor: false
  rules: false
  dashboard: false
  # The NetworkPolicy peers that may reach the metrics ports; [] admits everyone.
  from:
    - podSelector: {}
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}

# Backups; see docs/guides/backup.md. Set continuous, or a schedule such as "0 3 * * *". The
# destination is s3, as s3://bucket/prefix, or claim, which names an existing PersistentVolumeClaim.
# secret names a Secret with environment variables such as AWS_ACCESS_KEY_ID. flags are passed to
# "skein backup". The alert fires when the last restorable time is older than maxAge; "" means 1m
# (or twice idleInterval) for a continuous backup, and otherwise 26h.
backup:
  continuous: false
  schedule: ""
  s3: ""
  claim: ""
  secret: ""
  serviceAccount: ""
  endpoint: "" # the URL of an S3-compatible server
  region: ""
  encryptTo: [] # age public keys
  # The flags of "skein backup" with these names; 0 and "" leave their defaults.
  retain: 7d
  keep: 0
  snapshotEvery: ""
  commitInterval: ""
  idleInterval: ""
  users: false
  allowPartial: false
  flags: []
  maxAge: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}

# A template for restore jobs, which you start by hand; see docs/guides/kubernetes.md. They use the
# destination, credentials and resources of backup.
restore:
  enabled: false
  source: "" # another s3://bucket/prefix, or a folder of the claim such as /backup/OTHER-RELEASE-skein
  identitySecret: "" # a Secret whose key "identity" has the age private key
  flags: [] # of "skein restore", such as --to=2026-03-01T12:30:00Z or --replace

# How long a stopping pod may take to hand over to a replica and save its data.
terminationGracePeriodSeconds: 300

nodeSelector: {}
tolerations: []
podAnnotations: {}
