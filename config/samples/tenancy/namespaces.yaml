apiVersion: v1
kind: Namespace
metadata:
  name: platform
---
apiVersion: v1
kind: Namespace
metadata:
  name: books
  labels:
    # This label grants access to the RemoteAgent. Tenants must not be able to set it.
    agents.example.com/finance: "yes"
