apiVersion: v1
kind: Namespace
metadata:
  name: delegation-operator-system
---
apiVersion: v1
kind: Namespace
metadata:
  name: books
