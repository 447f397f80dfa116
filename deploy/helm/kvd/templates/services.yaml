apiVersion: v1
kind: Service
metadata: {{- include "kvd.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "kvd.selector" . | nindent 4 }}
  ports:
    - { name: client, port: {{ .Values.port }}, targetPort: client }
    - { name: sentinel, port: {{ add .Values.port 19000 }}, targetPort: sentinel }
---
# Gives each pod a name. Addresses change with every restart, so the ring stores the names.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvd.name" . }}-peers
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvd.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # Nodes must find each other before they are ready, and while they drain.
  publishNotReadyAddresses: true
  selector: {{- include "kvd.selector" . | nindent 4 }}
  ports:
    - { name: client, port: {{ .Values.port }}, targetPort: client }
    - { name: peer, port: {{ add .Values.port 10000 }}, targetPort: peer }
    - { name: sentinel, port: {{ add .Values.port 19000 }}, targetPort: sentinel }
    - { name: admin, port: {{ add .Values.port 20000 }}, targetPort: admin }
