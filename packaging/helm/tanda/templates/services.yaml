apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "tanda.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "tanda.selector" . | nindent 4 }}
  {{- $affinity := ternary "None" "ClientIP" (eq .Values.service.type "LoadBalancer") }}
  sessionAffinity: {{ .Values.service.sessionAffinity | default $affinity }}
  {{- /* Kubernetes keeps the previous policy if an upgrade omits the field. */}}
  {{- $isDual := or (eq .Values.service.type "ClusterIP") (gt (len (.Values.service.ipFamilies | default list)) 1) }}
  ipFamilyPolicy: {{ .Values.service.ipFamilyPolicy | default (ternary "PreferDualStack" "SingleStack" $isDual) }}
  {{- with .Values.service.ipFamilies }}
  ipFamilies: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- /* An upgrade with --reuse-values can lack this value. */}}
  {{- $appProtocol := dig "httpAppProtocol" "tcp" .Values.service }}
  ports:
    {{- range $name, $port := include "tanda.clientPorts" . | fromYaml }}
    - name: {{ $name }}
      port: {{ $port }}
      {{- if and $appProtocol (hasPrefix "http" $name) }}
      appProtocol: {{ quote $appProtocol }}
      {{- end }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "tanda.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "tanda.selector" . | nindent 4 }}
  ports:
    - name: cluster
      port: 5560
