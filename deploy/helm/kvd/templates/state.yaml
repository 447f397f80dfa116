{{- $name := printf "%s-state" (include "kvd.name" .) }}
{{- $fixed := pick .Values "replicationFactor" "cores" "port" "clusterDomain" }}
{{- $stored := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- range $key, $value := dig "metadata" "annotations" "kvd/founded-with" "{}" $stored | fromJson }}
{{- if ne (toString $value) (toString (get $fixed $key)) }}
{{- fail (printf "%s cannot change: the cluster was founded with %v, as the ConfigMap %s records" $key $value $name) }}
{{- end }}
{{- end }}
# The pods add "cluster-state: existing" once the cluster has formed. Helm does not own that key, so upgrades and
# rollbacks leave it alone. Like the volumes, the object outlives the release.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    kvd/founded-with: {{ toJson $fixed | quote }}
