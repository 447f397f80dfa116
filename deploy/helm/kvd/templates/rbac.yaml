{{- $name := include "kvd.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "kvd.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "kvd.metadata" . | nindent 2 }}
rules:
  # Only the replica count tells a scale-down from a restart.
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}]
    verbs: [get]
  # Pods that are deleted at the same time stop one after the other.
  - apiGroups: ['']
    resources: [pods]
    verbs: [list]
  # To record that the cluster has formed.
  - apiGroups: ['']
    resources: [configmaps]
    resourceNames: [{{ $name }}-state]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "kvd.metadata" . | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace }} }
