{{- define "tanda.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "tanda.labels" -}}
{{ include "tanda.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* A pod's host name is its name in this domain. */}}
{{- define "tanda.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "tanda.peers" -}}
{{- range $number := until (int .Values.replicas) -}}
{{ if $number }},{{ end }}{{ $.Release.Name }}-{{ $number }}.{{ include "tanda.domain" $ }}:5560
{{- end }}
{{- end }}

{{- define "tanda.clientPorts" -}}
fila: 5555
amqp: 5672
firemq: 5673
amaquet: 7272
http: 15672
{{- end }}
