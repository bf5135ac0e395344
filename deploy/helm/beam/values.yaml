# A release runs one datacenter. Give all releases of a cluster the same values. docs/deploy/kubernetes.md is the manual.

# The name of the cluster, which is in every certificate.
cluster: beam

# The datacenter that this release runs; by default the name of the release.
datacenter: ""

# All datacenters of the cluster. Three survive the loss of one. No machine may fit the nodeSelector of two.
datacenters: []
#  - name: va
#    nodeSelector: {topology.kubernetes.io/zone: us-east-1a}
#    kind: full                       # or witness, or readRegion
#    replicas: 3                      # of each partition; by default views.replicas
#    spares: {log: 1, views: 1}       # by default those of `spares`
#    host: "{node}.va.example.org"    # in another Kubernetes cluster; by default {node}.va.NAMESPACE.svc.cluster.local

# Lets datacenters share machines. The loss of one machine may then stop the cluster, or lose its data.
trial: false

# The nodes that take over from dead ones, in each datacenter. They have the values of `log` and of `views`.
spares:
  log: 0
  views: 0

# The DNS domain of Kubernetes.
clusterDomain: cluster.local

# Further keys and tables of topology.toml. A change restarts the nodes.
settings: {}
#  log: {preferred: va}
#  query: {memory_mib: 1024}

image:
  # Required: the image that you have built from deploy/Containerfile.
  repository: ""
  # By default the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

certificates:
  # The Secret with the files of `beam cert`; by default DATACENTER-certs.
  secret: ""
  # An issuer of cert-manager, which replaces that Secret: {name: beam, kind: Issuer}.
  issuerRef: {}
  duration: 2160h
  # If the issuer signs only URIs of your own domain, identities are spiffe://DOMAIN/beam/CLUSTER/….
  trustDomain: ""
  # The trusted authorities, in a ConfigMap or a Secret. They replace ca.pem, and the ca.crt of cert-manager.
  trust:
    # Instead, each pod trusts the ca.crt that cert-manager gives it.
    issuer: false
    configMap: ""
    secret: ""
    key: ca.pem

log:
  # Unless settings.log.hold_gib is set, the log waits for lagging nodes until it fills three quarters of this.
  storageGib: 20
  storageClass: ""
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  # Further arguments of `beam node`, after those of `nodes`.
  args: []
  # Each `pod` takes the keys of `pods`, for this workload alone.
  pod: {}

# Each view is also an api node. Its cache takes a quarter of its memory limit.
views:
  partitions: 1
  replicas: 2
  storageGib: 20
  storageClass: ""
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 8Gi}
  args: []
  pod: {}

# For the log node and the views.
nodes:
  # Further arguments of `beam node`. Here and in each other `args`, an option replaces that of the chart.
  args: []
  # The next node stops only when the last has been ready for this long. Keep it above the time for which DNS caches a pod's address.
  minReadySeconds: 35
  # A node whose pod is deleted runs on until the others can do without it, for this long at most: 30 days.
  # With 0, nothing keeps a rollout from losing the quorum, or both replicas of a partition.
  turnSeconds: 2592000
  # A Service for each node, if other datacenters cannot reach the addresses of pods. {node} in an annotation is the node's name.
  services:
    enabled: false
    type: LoadBalancer
    annotations: {}

gateway:
  replicas: 2
  # The Secret with tokens.json.
  tokensSecret: beam-tokens
  # A Secret with tls.crt and tls.key. Without it, gateways speak plain HTTP, and belong behind an Ingress that has TLS.
  tlsSecret: ""
  # The URL that all clients use. Without it, each request is answered for the name by which it has come.
  url: ""
  # The role in the certificate that cert-manager issues: reader, writer or admin. It holds in all databases.
  # Only with admin can tokens change settings, or create and drop databases.
  role: writer
  # Further arguments of `beam http`, such as [--audit, "-"].
  args: []
  # A gateway that stops takes new requests for the first time, and then lets them run for the second.
  drainDelaySeconds: 7
  drainTimeoutSeconds: 60
  service:
    type: ClusterIP
    port: 7080
    annotations: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}
  pod: {}

backup:
  # The URL of a continuous backup, such as s3://backups/db. Without it, no writer runs.
  url: ""
  # A Secret whose keys become variables, such as AWS_ACCESS_KEY_ID.
  credentialsSecret: ""
  # Whether pods reach the bucket with the identity of their service account, instead of such a Secret.
  cloudIdentity: false
  # A Secret with bucket.key, which encrypts the backup.
  keySecret: ""
  # A PersistentVolumeClaim that all datacenters can mount, for a URL below file:///backup.
  claim: ""
  # Further arguments of `beam backup`, such as [--drill-every, 24h]. A drill restores a partition into `pod.scratch`.
  args: []
  # Whether nodes without data restore this backup.
  restore: false
  prune:
    # The period to keep, such as 35d. Without it, nothing is pruned. The first datacenter runs the job.
    keep: ""
    schedule: "17 3 * * *"
    # Credentials that may delete; by default those of the writer.
    credentialsSecret: ""
    # Further arguments of `beam backup prune`.
    args: []
    pod: {}
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 4Gi}
  pod: {}

# A pod with an admin's certificate, in which `kubectl exec` runs commands.
admin:
  enabled: true
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 2Gi}
  pod: {}

# Helm waits this long for a healthy cluster before an upgrade or a rollback, and otherwise changes nothing. 0 turns that check off.
healthyTimeoutSeconds: 240

# For all pods. The `pod` of a workload adds to the annotations, labels, variables and securityContext, and replaces the other values.
pods:
  annotations: {}
  labels: {}
  env: []
  tolerations: []
  priorityClassName: ""
  serviceAccountName: ""
  # The source of the volume at /tmp, such as {emptyDir: {sizeLimit: 10Gi}} or an `ephemeral` claim; by default an emptyDir.
  scratch: {}
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
