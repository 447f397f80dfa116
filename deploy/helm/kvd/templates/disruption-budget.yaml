{{- if .Values.disruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "kvd.metadata" . | nindent 2 }}
spec:
  # Any two nodes share some keys, however large the cluster is.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kvd.selector" . | nindent 6 }}
{{- end }}
