# What tests install: the operator with the credentials of all namespaces, since
# each test makes a namespace of its own.
resources:
- ../../../config/default
- credentials.yaml
