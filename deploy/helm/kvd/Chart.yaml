apiVersion: v2
name: kvd
description: A distributed key-value store that speaks the Redis protocol
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.25.0-0"
maintainers:
  - name: kvd developers
    email: kvd@example.com
