# What depends on `replicas` is kept out of the pod template. A change there would start a rollout,
# which would stop a second pod during a shrink.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "tanda.labels" . | nindent 4 }}
data:
  TANDA_CLUSTER_JOIN: {{ include "tanda.peers" . }}
  TANDA_CLUSTER_REPLICATION: {{ ternary "5" "3" (ge (int .Values.replicas) 5) | quote }}
