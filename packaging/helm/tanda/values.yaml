image:
  # Required. Build the image from the Dockerfile, and push it to your registry.
  repository: ""
  # Empty: the chart's appVersion.
  tag: ""
  pullSecrets: []

# Three nodes tolerate one failure, and five tolerate two. Further nodes do not vote.
replicas: 3

# How long a terminating pod waits for the other replicas of its groups before it is killed.
terminationGracePeriodSeconds: 3600

# The Secret with the keys cluster-secret, username and password. Empty: the release's name.
secretName: ""

tls:
  # A Secret with the keys tls.crt and tls.key. It adds the TLS ports.
  secretName: ""
  # A Secret with the key ca.crt. Clients of the TLS ports then need a certificate from that CA.
  clientCaSecretName: ""
  # True closes the ports without TLS.
  only: false

definitions:
  # A Secret with the key definitions.json, which each node imports when it starts.
  secretName: ""

# Names of further Secrets. Each key becomes the file /etc/tanda/secrets/NAME/KEY.
secretFiles: []

# Further volumes of the pod, and their mounts in the broker's container.
extraVolumes: []
extraVolumeMounts: []

storage:
  size: 10Gi
  # Empty: the default storage class.
  className: ""

# The broker uses 60% of the memory limit for messages.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

service:
  type: ClusterIP
  # ClientIP or None. Empty: None for a LoadBalancer, because AWS refuses ClientIP, else ClientIP.
  sessionAffinity: ""
  # Empty: PreferDualStack for a ClusterIP or two ipFamilies, else SingleStack.
  ipFamilyPolicy: ""
  # IPv4, IPv6 or both. Empty: the cluster's families, in its order.
  ipFamilies: []
  # The appProtocol of the HTTP ports. Without tcp, Istio refuses the upgrade that named jobs use.
  # Empty omits the field, which Traefik needs for an HTTPRoute.
  httpAppProtocol: tcp
  annotations: {}

# Further options, such as TANDA_LOG_FORMAT: json. A value may also come from a Secret:
# TANDA_AUTH_BOOTSTRAP_APIKEY: {secretKeyRef: {name: keys, key: bootstrap}}
env: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
# False lets several nodes run on one machine, whose failure then stops the cluster.
separateMachines: true
