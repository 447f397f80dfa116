apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvd.name" . }}-scripts
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
data: {{- include "kvd.scripts" . | nindent 2 }}
