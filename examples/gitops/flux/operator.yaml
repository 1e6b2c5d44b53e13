# Installs the operator from its repository. For the image, see docs/install.md#get-the-image.
# If you delete this Kustomization, the CRDs and all Delegations stay.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: delegation-operator
  namespace: flux-system
spec:
  url: https://github.com/delegation-dev/delegation-operator
  ref:
    tag: v0.1.0 # if you build the image yourself, replace this with commit: SHA
  interval: 1h
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: delegation-operator
  namespace: flux-system
spec:
  sourceRef:
    kind: GitRepository
    name: delegation-operator
  path: ./config/default
  # If you build the image yourself, add:
  # images:
  # - name: ghcr.io/delegation-dev/delegation-operator/manager
  #   newName: IMAGE
  #   newTag: VERSION
  interval: 10m
  prune: true
