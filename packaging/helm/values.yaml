# docs/operations/kubernetes.md explains the chart.

image: ""           # required: the image that Torc's Dockerfile builds, with its tag
imagePullPolicy: ""
imagePullSecrets: []  # names; those of global.imagePullSecrets are added
passwordSecret: ""  # required: a Secret with the keys "password", for applications, and "internal-password"

# The Service has the release's name, or in a dependency RELEASE-torc, and all other names begin with it. It cannot change later.
nameOverride: ""      # makes it RELEASE-nameOverride
fullnameOverride: ""  # replaces it
commonLabels: {}      # for all objects
commonAnnotations: {}

# It also takes nodePort, clusterIP, loadBalancerClass, loadBalancerIP, loadBalancerSourceRanges, externalTrafficPolicy,
# trafficDistribution and ipFamilyPolicy.
service: {type: ClusterIP, port: 6379, labels: {}, annotations: {}}

shards: 1
replicas: 2         # of each shard, besides its primary
acks: 1             # replicas that have a write before it is acknowledged; with as many as `replicas`, writes stop during each restart

# Three or more values of the nodes' label topology.kubernetes.io/zone. Each shard's servers, and the sentinels, take them in turn.
# A volume cannot follow its pod to another zone, so do not change the list.
zones: []
acksZone: any       # "other": a replica in another zone than the primary's must have the write

tls:
  secret: ""        # a Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it; all RESP ports then speak only TLS
  authClients: false  # whether the proxies demand a certificate from applications

podMonitor:         # for the Prometheus Operator
  enabled: false
  labels: {}        # those by which your Prometheus selects monitors

patienceSeconds: 600  # how long the chart's Jobs wait for one step, such as the start of a pod; moving keys has no limit

# `options` are those of each program's configuration file. A list gives several lines. Put a line with # in quotes, or YAML
# reads the rest as a comment: user: ["app on #<SHA-256 of its password> ~* +@all"]
server:
  options: {appendonly: "yes", maxmemory: 1gb}  # the memory limit needs 1.15 times as much, plus 32Mi
  resources: {requests: {cpu: 500m, memory: 1536Mi}, limits: {memory: 1536Mi}}
  storage: {size: 10Gi, className: ""}  # Kubernetes refuses to change these later
  # With the option maxdisk, values that do not fit into memory go to `storage`, or to this volume if there is one. It needs no
  # lasting contents, and can change later. Give a volume's source, such as {emptyDir: {}} for the node's own disk.
  diskVolume: {}
sentinel:
  options: {}
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 128Mi}}
  storage: {size: 1Gi, className: ""}
proxy:
  count: 2
  options: {threads: 2}
  resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 512Mi}}
# A further proxy on each node, behind the Service NAME-local. It has proxy.options. It must run wherever its applications do, so it
# ignores the nodeSelector and affinity of all pods, and tolerates every taint. It takes those three keys itself, and resources.
localProxy:
  enabled: false
jobs: {}            # may have resources

# For all pods. Under server, sentinel, proxy, localProxy or jobs, the same keys apply to only those pods.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podLabels: {}
podAnnotations: {}

serviceAccountName: ""  # an existing account for servers, sentinels and proxies, which need no rights
userId: auto            # runAsUser, runAsGroup and fsGroup. "none" leaves them to the cluster; "auto" is that on OpenShift, and else 999
podSecurityContext: {}  # fields that replace the chart's, which meet the restricted Pod Security Standard
securityContext: {}     # the same for containers
