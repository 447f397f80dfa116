{{- /* "helm upgrade --reuse-values" from a chart without these values does not apply the defaults of values.yaml. */}}
{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $name := include "kvd.name" . }}
{{- $claim := required "backup.existingClaim must name a PersistentVolumeClaim for the backups" $backup.existingClaim }}
{{- if ne (empty $backup.user) (empty $backup.existingSecret) }}
{{- fail "set both backup.user and backup.existingSecret, or neither" }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          # Not the labels of the nodes, which the services and the disruption budget select.
          labels:
            app.kubernetes.io/name: kvd-backup
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext: {{- toYaml .Values.podSecurityContext | nindent 12 }}
          containers:
            - name: backup
              image: {{ include "kvd.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              command:
                - sh
                - -c
                - |
                  for pod in {{- range until (int .Values.replicationFactor) }} {{ $name }}-{{ . }}{{ end }}; do
                    kvctl --host "$pod.{{ include "kvd.peerDomain" . }}" backup "$BACKUPS" &&
                      exec kvctl backup prune "$BACKUPS" --keep {{ $backup.keep | default 14 | int }}
                  done
                  exit 1
              env: {{- include "kvd.kvctlEnvironment" . | nindent 16 }}
                # A subdirectory, because the root of a volume may have lost+found.
                - { name: BACKUPS, value: /var/backups/kvd/{{ $name }} }
                # For a restore from a copy of this job.
                - { name: KVCTL_HOST, value: {{ $name }}-0.{{ include "kvd.peerDomain" . }} }
                - { name: KVCTL_USER, value: {{ $backup.user | default "default" | quote }} }
                - name: KVCTL_PASSWORD
                  valueFrom:
                    secretKeyRef: { name: {{ $backup.existingSecret | default (include "kvd.secretName" .) }}, key: password }
              resources: {{ $backup.resources | default dict | toJson }}
              securityContext: {{- include "kvd.containerSecurity" . | nindent 16 }}
              volumeMounts:
                - { name: backups, mountPath: /var/backups/kvd }
                - { name: tmp, mountPath: /tmp }
                {{- if .Values.tls.secretName }}
                - { name: tls, mountPath: /etc/kvd/tls, readOnly: true }
                {{- end }}
          volumes:
            - { name: backups, persistentVolumeClaim: { claimName: {{ quote $claim }} } }
            - { name: tmp, emptyDir: {} }
            {{- with .Values.tls.secretName }}
            - name: tls
              secret: { secretName: {{ . }}, defaultMode: 288 } # 0440
            {{- end }}
          nodeSelector: {{ toJson .Values.nodeSelector }}
          tolerations: {{ toJson .Values.tolerations }}
          imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
{{- end }}
