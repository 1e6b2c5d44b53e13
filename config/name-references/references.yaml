nameReference:
# The path is the whole reference, so that Kustomize leaves a reference to another namespace's agent alone.
- kind: RemoteAgent
  group: a2a.delegation.dev
  fieldSpecs:
  - kind: Delegation
    path: spec/agentRef
  - kind: DelegationSchedule
    path: spec/template/spec/agentRef
- kind: Delegation
  group: a2a.delegation.dev
  fieldSpecs:
  - kind: Delegation
    path: spec/continues/name
  - kind: Delegation
    path: spec/refines/name
  - kind: DelegationSchedule
    path: spec/template/spec/refines/name
  - kind: Delegation
    path: spec/message/parts/valueFrom/artifactRef/delegation
  - kind: DelegationSchedule
    path: spec/template/spec/message/parts/valueFrom/artifactRef/delegation
  - kind: Delegation
    path: spec/message/parts/valueFrom/resultsOf/delegations
  - kind: DelegationSchedule
    path: spec/template/spec/message/parts/valueFrom/resultsOf/delegations
- kind: ConfigMap
  version: v1
  fieldSpecs:
  - kind: Delegation
    path: spec/message/parts/valueFrom/configMapKeyRef/name
  - kind: DelegationSchedule
    path: spec/template/spec/message/parts/valueFrom/configMapKeyRef/name
  - kind: RemoteAgent
    path: spec/tls/caConfigMapRef/name
- kind: Secret
  version: v1
  fieldSpecs:
  - kind: Delegation
    path: spec/message/parts/valueFrom/secretKeyRef/name
  - kind: DelegationSchedule
    path: spec/template/spec/message/parts/valueFrom/secretKeyRef/name
  - kind: RemoteAgent
    path: spec/authentication/apiKey/secretRef/name
  - kind: RemoteAgent
    path: spec/authentication/basic/secretRef/name
  - kind: RemoteAgent
    path: spec/authentication/bearer/secretRef/name
  - kind: RemoteAgent
    path: spec/authentication/oauth2/clientSecretRef/name
  - kind: RemoteAgent
    path: spec/headers/secretRef/name
  - kind: RemoteAgent
    path: spec/tls/caSecretRef/name
  - kind: RemoteAgent
    path: spec/tls/clientCertSecretRef/name
  - kind: RemoteAgent
    path: spec/verification/secretRef/name
- kind: ServiceAccount
  version: v1
  fieldSpecs:
  - kind: RemoteAgent
    path: spec/authentication/oauth2/clientAssertion/serviceAccountName
  - kind: RemoteAgent
    path: spec/authentication/oauth2/tokenExchange/serviceAccountName
  - kind: RemoteAgent
    path: spec/authentication/serviceAccountToken/serviceAccountName
