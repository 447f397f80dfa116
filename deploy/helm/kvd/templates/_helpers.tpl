{{/* A pod's name is its node id, which has at most 32 characters with the ordinal and the number of a core. */}}
{{- define "kvd.name" -}}
{{- $name := contains "kvd" .Release.Name | ternary .Release.Name (printf "%s-kvd" .Release.Name) -}}
{{- if gt (len $name) 25 -}}
{{- fail (printf "%s is longer than 25 characters: choose a shorter release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "kvd.selector" -}}
app.kubernetes.io/name: kvd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "kvd.labels" -}}
{{ include "kvd.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The name and the labels of an object that is named after the release. */}}
{{- define "kvd.metadata" -}}
name: {{ include "kvd.name" . }}
namespace: {{ .Release.Namespace }}
labels: {{- include "kvd.labels" . | nindent 2 }}
{{- end -}}

{{- define "kvd.peerDomain" -}}
{{ include "kvd.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "kvd.secretName" -}}
{{ .Values.auth.existingSecret | default (include "kvd.name" .) }}
{{- end -}}

{{/* The scrape job. The dashboard and the alerts tell clusters apart by it. */}}
{{- define "kvd.job" -}}
kvd/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end -}}

{{- define "kvd.scripts" -}}
{{ (.Files.Glob "scripts/*.mjs").AsConfig }}
{{- end -}}

{{- define "kvd.image" -}}
{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- end -}}

{{- define "kvd.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end -}}
