{{- /* "helm upgrade --reuse-values" from a chart without these values does not apply the defaults of values.yaml. */}}
{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $name := include "kvd.name" . }}
{{- if not (or $backup.existingClaim $backup.location) }}
{{- fail "backup.existingClaim must name a PersistentVolumeClaim for the backups, or backup.location an s3://bucket/prefix" }}
{{- end }}
{{- if ne (empty $backup.user) (empty $backup.existingSecret) }}
{{- fail "set both backup.user and backup.existingSecret, or neither" }}
{{- end }}
{{- if $backup.every }}
apiVersion: apps/v1
kind: Deployment
{{- else }}
apiVersion: batch/v1
kind: CronJob
{{- end }}
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  {{- if $backup.every }}
  replicas: 1
  # Only one machine at a time may be able to mount the volume.
  strategy: { type: Recreate }
  selector:
    matchLabels:
      app.kubernetes.io/name: kvd-backup
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
  template: {{- include "kvd.backupPod" . | nindent 4 }}
  {{- else }}
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template: {{- include "kvd.backupPod" . | nindent 8 }}
  {{- end }}
{{- end }}
