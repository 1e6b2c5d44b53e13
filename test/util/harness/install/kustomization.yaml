# What tests install: the operator with the Secrets of all namespaces, since each test creates its own namespace, and
# with the rights that push needs.
resources:
- ../../../../config/default
- credentials.yaml
- push.yaml
