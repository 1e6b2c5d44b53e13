---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: delegationreceipts.a2a.delegation.dev
spec:
  group: a2a.delegation.dev
  names:
    kind: DelegationReceipt
    listKind: DelegationReceiptList
    plural: delegationreceipts
    singular: delegationreceipt
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.messageId
      name: Message-ID
      type: string
    - jsonPath: .spec.agentRef.name
      name: Agent
      type: string
    - jsonPath: .spec.phase
      name: Outcome
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.delegation
      name: Delegation
      priority: 1
      type: string
    - jsonPath: .spec.taskId
      name: Task
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          DelegationReceipt records that a deleted job has used a messageId at an agent. A later job with the same agentRef and
          messageId isn't sent: it follows the earlier task, or ends with the recorded outcome. A job with that messageId for
          another agent is rejected.

          Only the operator writes receipts. They contain no text from a message or a result. Deleting a receipt makes its
          messageId new again. Each namespace keeps its newest 10,000 receipts.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: spec describes the message, and what was known about it when
              its job was deleted.
            properties:
              agentRef:
                description: agentRef is the RemoteAgent that the message was sent
                  to.
                properties:
                  name:
                    description: name is the name of the RemoteAgent.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                  namespace:
                    description: |-
                      namespace is the namespace of the RemoteAgent. It defaults to the Delegation's namespace.
                      A RemoteAgent in another namespace must allow the Delegation's namespace in spec.allowedNamespaces.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - name
                type: object
              delegation:
                description: delegation is the name of the deleted job.
                maxLength: 253
                type: string
              expectationDigest:
                description: |-
                  expectationDigest is the SHA-256 of the job's spec.expect, and absent if it had none. If the task is gone, a later
                  job with a different expectation doesn't inherit the phase Completed, unless a user has marked the job as done.
                maxLength: 128
                type: string
              journal:
                description: |-
                  journal is the journal from which a later job continues, as JSON.
                  This field is internal to the operator and may change in any release.
                maxLength: 65536
                type: string
              messageDigest:
                description: |-
                  messageDigest is the SHA-256 of the job's spec.message and spec.requestMetadata. A later job with a different
                  digest is rejected.
                maxLength: 128
                type: string
              messageId:
                description: messageId is spec.messageId of the job.
                maxLength: 200
                type: string
              phase:
                description: |-
                  phase is the job's outcome. For a job that hadn't ended, it is Working if the job had a task, Unknown if its
                  message was in doubt, and Pending if a retry was yet to be sent.
                enum:
                - Pending
                - Sending
                - Submitted
                - Working
                - InputRequired
                - AuthRequired
                - Completed
                - Canceled
                - Failed
                - Rejected
                - Undelivered
                - Unknown
                type: string
              reason:
                description: reason is the reason for that outcome. It is absent if
                  the job hadn't ended.
                maxLength: 1024
                type: string
              taskId:
                description: taskId is the job's latest task. It is absent if the
                  job had none.
                maxLength: 1024
                type: string
            required:
            - agentRef
            - delegation
            - journal
            - messageDigest
            - messageId
            - phase
            type: object
        required:
        - spec
        type: object
    selectableFields:
    - jsonPath: .spec.messageId
    served: true
    storage: true
    subresources: {}
