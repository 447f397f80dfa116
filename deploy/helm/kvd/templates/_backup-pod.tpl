{{/* The pod that takes backups: without end if backup.every is set, and otherwise once. */}}
{{- define "kvd.backupPod" -}}
{{- $backup := .Values.backup }}
{{- $name := include "kvd.name" . }}
{{- $keep := printf "--keep %d" ($backup.keep | default 14 | int) -}}
metadata:
  # Not the labels of the nodes, which the services and the disruption budget select.
  labels:
    app.kubernetes.io/name: kvd-backup
    app.kubernetes.io/instance: {{ .Release.Name | quote }}
spec:
  restartPolicy: {{ if $backup.every }}Always{{ else }}Never{{ end }}
  {{- with $backup.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: backup
      image: {{ include "kvd.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      command:
        - sh
        - -c
        - |
          for pod in {{- range until (int .Values.replicationFactor) }} {{ $name }}-{{ . }}{{ end }}; do
            export KVCTL_HOST="$pod.{{ include "kvd.peerDomain" . }}"
            {{- if $backup.every }}
            kvctl members > /dev/null &&
              exec kvctl backup "$BACKUPS" ${KEY_FILE:+--key-file "$KEY_FILE"} --every {{ squote $backup.every }} {{ $keep }} \
                --keep-hourly {{ dig "keepHourly" 24 $backup | int }} --keep-daily {{ dig "keepDaily" 14 $backup | int }}
            {{- else }}
            kvctl backup "$BACKUPS" ${KEY_FILE:+--key-file "$KEY_FILE"} &&
              exec kvctl backup prune "$BACKUPS" ${KEY_FILE:+--key-file "$KEY_FILE"} {{ $keep }}
            {{- end }}
          done
          exit 1
      {{- with $backup.s3Secret }}
      envFrom: [{ secretRef: { name: {{ quote . }} } }]
      {{- end }}
      env: {{- include "kvd.kvctlEnvironment" . | nindent 8 }}
        # A subdirectory, because the root of a volume may have lost+found.
        - { name: BACKUPS, value: {{ $backup.location | default (printf "/var/backups/kvd/%s" $name) | quote }} }
        {{- if $backup.keySecret }}
        - { name: KEY_FILE, value: /etc/kvd/backup-key/key }
        {{- end }}
        # For a restore from this pod.
        - { name: KVCTL_HOST, value: {{ $name }}-0.{{ include "kvd.peerDomain" . }} }
        - { name: KVCTL_USER, value: {{ $backup.user | default "default" | quote }} }
        - name: KVCTL_PASSWORD
          valueFrom:
            secretKeyRef: { name: {{ $backup.existingSecret | default (include "kvd.secretName" .) }}, key: password }
      resources: {{ $backup.resources | default dict | toJson }}
      securityContext: {{- include "kvd.containerSecurity" . | nindent 8 }}
      volumeMounts:
        {{- if $backup.existingClaim }}
        - { name: backups, mountPath: /var/backups/kvd }
        {{- end }}
        {{- if $backup.keySecret }}
        - { name: key, mountPath: /etc/kvd/backup-key, readOnly: true }
        {{- end }}
        - { name: tmp, mountPath: /tmp }
        {{- if .Values.tls.secretName }}
        - { name: tls, mountPath: /etc/kvd/tls, readOnly: true }
        {{- end }}
  volumes:
    {{- with $backup.existingClaim }}
    - { name: backups, persistentVolumeClaim: { claimName: {{ quote . }} } }
    {{- end }}
    {{- with $backup.keySecret }}
    - name: key
      secret: { secretName: {{ quote . }}, defaultMode: 288 } # 0440
    {{- end }}
    - { name: tmp, emptyDir: {} }
    {{- with .Values.tls.secretName }}
    - name: tls
      secret: { secretName: {{ . }}, defaultMode: 288 } # 0440
    {{- end }}
  nodeSelector: {{ toJson .Values.nodeSelector }}
  tolerations: {{ toJson .Values.tolerations }}
  imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
{{- end -}}
