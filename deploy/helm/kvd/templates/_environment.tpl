{{/* The container's variables. None depends on replicaCount, so scaling restarts no pod. */}}
{{- define "kvd.environment" -}}
{{- $name := include "kvd.name" . -}}
{{- $domain := include "kvd.peerDomain" . -}}
- name: KVD_ID
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
# A subdirectory, because a node that leaves the cluster renames it.
- { name: KVD_DATA, value: /var/lib/kvd/data }
- { name: KVD_HOST, value: {{ .Values.listenAddress | quote }} }
- { name: KVD_ADMIN_HOST, value: {{ .Values.listenAddress | quote }} }
- { name: KVD_PORT, value: {{ .Values.port | quote }} }
- { name: KVD_SENTINEL_PORT, value: {{ add .Values.port 19000 | quote }} }
- { name: KVD_CORES, value: {{ .Values.cores | quote }} }
- { name: KVD_REPLICAS, value: {{ .Values.replicationFactor | quote }} }
# The key is absent until the cluster has formed. The kubelet reads it at each start of the container.
- name: KVD_CLUSTER_STATE
  valueFrom: { configMapKeyRef: { name: {{ $name }}-state, key: cluster-state, optional: true } }
{{- range $variable, $key := dict "KVD_REQUIREPASS" "password" "KVCTL_PASSWORD" "password" "KVD_PEER_SECRET" "peer-secret" }}
- name: {{ $variable }}
  valueFrom: { secretKeyRef: { name: {{ include "kvd.secretName" $ }}, key: {{ $key }} } }
{{- end }}
# The certificate has this name, and need not have localhost.
- { name: KVCTL_HOST, value: "$(KVD_ID).{{ $domain }}" }
{{ include "kvd.kvctlEnvironment" . }}
{{- if .Values.tls.secretName }}
- { name: KVD_TLS_CERT_FILE, value: /etc/kvd/tls/tls.crt }
- { name: KVD_TLS_KEY_FILE, value: /etc/kvd/tls/tls.key }
- { name: KVD_TLS_CA_FILE, value: /etc/kvd/tls/ca.crt }
- { name: KVD_TLS_CLIENTS, value: {{ .Values.tls.clients }} }
- { name: KVD_TLS_PEERS, value: {{ .Values.tls.peers }} }
{{- end }}
{{- $managed := "^(id|data|host|port|peer-port|sentinel-port|admin-.*|cores|replicas|initial-members|join|advertise|cluster-state.*|zone|datacenter|weight|requirepass.*|peer-secret.*|tls-.*)$" }}
{{- range $setting, $value := .Values.settings }}
{{- if regexMatch $managed $setting }}{{ fail (printf "settings.%s cannot be set: the chart manages it" $setting) }}{{ end }}
{{- /* Helm reads a large number as a float, and would print it as 1e+06. */}}
- name: KVD_{{ $setting | upper | replace "-" "_" }}
  value: {{ if kindIs "float64" $value }}{{ int64 $value | quote }}{{ else }}{{ quote $value }}{{ end }}
{{- end }}
# For the scripts.
- { name: PEER_DOMAIN, value: {{ $domain }} }
- { name: POD_NAMESPACE, value: {{ .Release.Namespace | quote }} }
- { name: SERVICE_ACCOUNT_DIRECTORY, value: /var/run/secrets/kubernetes.io/serviceaccount }
- { name: DRAIN_TIMEOUT_SECONDS, value: {{ int .Values.drainTimeoutSeconds | quote }} }
- { name: SAFE_TO_STOP_TIMEOUT_SECONDS, value: {{ int .Values.safeToStopTimeoutSeconds | quote }} }
{{- end -}}

{{/* The variables of kvctl that the nodes and the backup job share. */}}
{{- define "kvd.kvctlEnvironment" -}}
- { name: KVCTL_PORT, value: {{ .Values.port | quote }} }
{{- /* While a cluster switches to TLS, some pods have no certificate yet. */}}
{{- if and .Values.tls.secretName (or (ne .Values.tls.clients "allow") (ne .Values.tls.peers "allow")) }}
- { name: KVCTL_CACERT, value: /etc/kvd/tls/ca.crt }
- { name: KVCTL_CERT, value: /etc/kvd/tls/tls.crt }
- { name: KVCTL_KEY, value: /etc/kvd/tls/tls.key }
{{- end }}
{{- end -}}
