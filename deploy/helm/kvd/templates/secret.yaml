{{- if not .Values.auth.existingSecret }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace (include "kvd.name" .)).data | default dict }}
# The secrets are generated once. Pods with different peer secrets would reject each other in a rolling update.
apiVersion: v1
kind: Secret
metadata: {{- include "kvd.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- range list "password" "peer-secret" }}
  {{ . }}: {{ get $kept . | default (randAlphaNum 32 | b64enc) | quote }}
  {{- end }}
{{- end }}
