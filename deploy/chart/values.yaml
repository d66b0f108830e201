# The image that deploy/Dockerfile makes, where your nodes can pull it: REGISTRY/NAME:TAG. It
# has to be set.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# How many primaries share the keys, three at least, and how many replicas each has. Change
# them with helm upgrade: keys move first, then pods go.
shards: 3
replicas: 1

# What each node gets. Its data stops short of the memory limit: from some seven eighths of
# it on, writes are refused, or keys evicted if config.maxmemory-policy says so.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# A volume for each node.
storage:
  size: 4Gi
  class: ""

# The nodes of a shard are kept in different zones and on different hosts as far as
# possible. DoNotSchedule makes that a condition for zones.
spread:
  zone: topology.kubernetes.io/zone
  whenUnsatisfiable: ScheduleAnyway

# A Secret with the password that clients and nodes log in with. "": none.
# To change or remove the password, keep the old one in its Secret and name that as previous.
password:
  secret: ""
  key: password
  previous:
    secret: ""
    key: password

# A Secret with tls.crt, tls.key and ca.crt, as cert-manager makes them. With it there is no
# port without TLS. clients says whether clients must show a certificate, too: "yes", "no" or
# "optional". The certificate has to be good for servers and for clients.
tls:
  secret: ""
  clients: "optional"

# More directives of skein.conf, such as maxmemory-policy: allkeys-lru. A list repeats the
# directive, and "" gives it an empty value, as in save: "".
config:
  appendonly: "yes"
  cluster-node-timeout: 5000

# Which pods may reach the port on which the nodes talk to each other: only those of this
# release, for the nodes believe whoever connects. It needs a network that knows policies.
networkPolicy: true

# Figures for Prometheus, and a page that shows the cluster, on port 9121. secret names a
# Secret with username and password that both then ask for; the page is only shown with one.
# monitor, rules and dashboard are for the Prometheus operator and for Grafana's sidecar.
metrics:
  enabled: true
  secret: ""
  monitor: false
  rules: false
  dashboard: false

# How long a node may take to save and to hand over before it is killed.
terminationGracePeriodSeconds: 300

nodeSelector: {}
tolerations: []
podAnnotations: {}
