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
  annotations: {}

# Further options, such as TANDA_LOG_FORMAT: json.
env: {}

podAnnotations: {}
nodeSelector: {}
tolerations: []
# False lets several nodes run on one machine, whose failure then stops the cluster.
separateMachines: true
