{{- $name := include "kvd.name" . }}
{{- if and (gt (int .Values.replicaCount) 0) (lt (int .Values.replicaCount) (int .Values.replicationFactor)) }}
{{- fail (printf "replicaCount must be 0, or at least replicationFactor (%d)" (int .Values.replicationFactor)) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "kvd.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ $name }}-peers
  # A pod without data waits for the others before it becomes ready, so they must not wait for it.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "kvd.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kvd.selector" . | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: kvd
        checksum/scripts: {{ include "kvd.scripts" . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ $name }}
      # Kubernetes would describe a service named kvd-… in variables that begin with KVD_.
      enableServiceLinks: false
      # Process 1 ignores a SIGTERM that arrives before its handler is installed, and has to reap orphans. This leaves
      # that role to the pod's pause process.
      shareProcessNamespace: true
      # A year. With Parallel, a rolling update deletes a pod even while another one is down, and the preStop hook can
      # keep the node running only within this period. The hook applies the timeouts itself.
      terminationGracePeriodSeconds: 31536000
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      containers:
        - name: kvd
          image: {{ include "kvd.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [node, /opt/kvd/scripts/start.mjs]
          lifecycle:
            preStop:
              exec: { command: [node, /opt/kvd/scripts/pre-stop.mjs] }
          env: {{- include "kvd.environment" . | nindent 12 }}
          ports:
            - { name: client, containerPort: {{ .Values.port }} }
            - { name: peer, containerPort: {{ add .Values.port 10000 }} }
            - { name: sentinel, containerPort: {{ add .Values.port 19000 }} }
            - { name: admin, containerPort: {{ add .Values.port 20000 }} }
          startupProbe:
            httpGet: { path: /healthz, port: admin }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          # Not /readyz: a node that is rebuilding, or waiting to join, is not ready and must keep running.
          livenessProbe:
            httpGet: { path: /healthz, port: admin }
            timeoutSeconds: 5
            failureThreshold: 6
            # A hung node cannot drain, so do not wait as long as a drain may take.
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "kvd.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvd }
            - { name: tmp, mountPath: /tmp }
            - { name: scripts, mountPath: /opt/kvd/scripts, readOnly: true }
            {{- if .Values.tls.secretName }}
            # Without subPath, the kubelet updates the files when the certificate is renewed.
            - { name: tls, mountPath: /etc/kvd/tls, readOnly: true }
            {{- end }}
      volumes:
        # For the temporary files of kvctl, such as the snapshot of import --follow.
        - { name: tmp, emptyDir: {} }
        - name: scripts
          configMap: { name: {{ $name }}-scripts }
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: { secretName: {{ . }}, defaultMode: 288 } # 0440
        {{- end }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "kvd.selector" . | fromYaml)) }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
          {{- end }}
        {{- end }}
      {{- range $field, $value := pick .Values "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- if $value }}
      {{ $field }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
  # The claims outlive their pods: a pod that was removed without a drain still holds replicas.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size | quote }} }
