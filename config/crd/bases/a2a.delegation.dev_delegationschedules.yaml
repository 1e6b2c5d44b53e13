---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: delegationschedules.a2a.delegation.dev
spec:
  group: a2a.delegation.dev
  names:
    categories:
    - a2a
    kind: DelegationSchedule
    listKind: DelegationScheduleList
    plural: delegationschedules
    shortNames:
    - dls
    singular: delegationschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.timeZone
      name: Time-Zone
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.lastScheduleTime
      name: Last
      type: date
    - jsonPath: .status.nextScheduleTime
      name: Next
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.template.spec.agentRef.name
      name: Agent
      priority: 1
      type: string
    - jsonPath: .status.active[*].name
      name: Active
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          DelegationSchedule makes a Delegation at each time of a cron schedule, as batch/v1 CronJob makes Jobs. The name and the
          messageId of each are derived from the schedule and the time, so that a firing which is repeated is the same message.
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
            description: DelegationScheduleSpec says when Delegations are made, and
              which.
            properties:
              concurrencyPolicy:
                default: Allow
                description: |-
                  ConcurrencyPolicy says what happens when a run is due while an earlier one is not finished. One that is Unknown is not
                  finished until its resolution is Abandon.
                enum:
                - Allow
                - Forbid
                - Replace
                type: string
              failedRunsHistoryLimit:
                default: 1
                description: |-
                  FailedRunsHistoryLimit is how many runs are kept that finished otherwise. The latest run is kept in any case, and one
                  that is Unknown until its resolution is Abandon.
                format: int32
                maximum: 1000
                minimum: 0
                type: integer
              messageIdQualifier:
                description: |-
                  MessageIDQualifier becomes part of the messageIds. The same schedule in two clusters sends the same messages: set it
                  where both send to one agent and each is to have its own. It never changes.
                maxLength: 48
                minLength: 1
                pattern: ^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$
                type: string
              schedule:
                description: |-
                  Schedule is when a Delegation is made, in cron's five fields (minute, hour, day of month, month, day of week) or as one
                  of @hourly, @daily, @weekly, @monthly and @yearly. There is no @every: its times depend on when it began, and a rebuilt
                  cluster would have others.
                maxLength: 256
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: schedule has to be five fields, such as 30 6 * * 1-5, or
                    one of @hourly, @daily, @weekly, @monthly and @yearly; the time
                    zone goes into timeZone, and there is no @every
                  rule: self.matches('^(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|[0-9A-Za-z*?/,-]+(
                    +[0-9A-Za-z*?/,-]+){4})$')
              startingDeadlineSeconds:
                description: |-
                  StartingDeadlineSeconds is how late, in seconds, a run may begin that could not begin in time. Past it that run is
                  missed. Of several that are late only the latest begins. Absent means that there is no such limit.
                format: int64
                maximum: 315360000
                minimum: 1
                type: integer
              successfulRunsHistoryLimit:
                default: 3
                description: SuccessfulRunsHistoryLimit is how many runs that are
                  Completed are kept. The latest run is kept in any case.
                format: int32
                maximum: 1000
                minimum: 0
                type: integer
              suspend:
                description: |-
                  Suspend holds back further runs, and has no effect on those that began. When it is taken back the latest of the times that
                  passed begins, unless it is more than startingDeadlineSeconds late.
                type: boolean
              template:
                description: Template is what each run is made from. A change counts
                  for the runs that begin after it.
                properties:
                  metadata:
                    description: Metadata of the runs, besides what the operator adds.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the runs. Those of a2a.delegation.dev
                          are the operator's own.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: annotations that begin with a2a.delegation.dev/
                            are the operator's
                          rule: self.all(k, !k.startsWith('a2a.delegation.dev/'))
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the runs.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: the label a2a.delegation.dev/schedule is the operator's
                          rule: '!(''a2a.delegation.dev/schedule'' in self)'
                    type: object
                  spec:
                    description: |-
                      Spec of the runs. What is about one message has no place in it: messageId, which is derived, continues, cancel,
                      resolution and notAfter.
                    properties:
                      acceptedOutputModes:
                        description: |-
                          AcceptedOutputModes are the media types that the agent may answer in (A2A 1.0,
                          SendMessageConfiguration.acceptedOutputModes). Empty means all that the agent has.
                        items:
                          maxLength: 128
                          minLength: 1
                          type: string
                        maxItems: 32
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                      activeDeadlineSeconds:
                        description: |-
                          ActiveDeadlineSeconds is how long, in seconds, the task may take from status.startTime. Past it the task is canceled
                          and the Delegation fails.
                        format: int64
                        maximum: 315360000
                        minimum: 1
                        type: integer
                      agentRef:
                        description: AgentRef names the RemoteAgent that the message
                          goes to.
                        properties:
                          name:
                            description: Name of the RemoteAgent.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                          namespace:
                            description: |-
                              Namespace of the RemoteAgent, the Delegation's own when absent. Another one's RemoteAgent has to allow the Delegation's
                              namespace in spec.allowedNamespaces. A messageId or contextId in the spec then begins with the Delegation's namespace
                              and a slash, such as books/m-71.
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - name
                        type: object
                      attempted:
                        description: |-
                          Attempted says that the message may have been sent. The operator sets it with the first attempt, and nothing takes it away:
                          a manifest that replaced the whole object would take the journal of the attempts with it. Leave it out of manifests.
                        type: boolean
                      author:
                        description: |-
                          Author is the Kubernetes user who wrote the message, as kubectl auth whoami shows it. An admission policy accepts
                          only the name of the user who creates the Delegation. It is immutable, and sent in the message's metadata.
                        maxLength: 512
                        minLength: 1
                        type: string
                      cancel:
                        description: Cancel asks the agent to cancel the task, or
                          keeps a message that was not sent from being sent. It can't
                          be undone.
                        type: boolean
                      contextId:
                        description: |-
                          ContextID names the conversation (A2A 1.0, Message.contextId). A task whose response was lost is looked up by it.
                          When absent the operator derives one from the messageId, or takes that of the task that is answered or refined, and writes
                          it here before the first attempt. Agents choose the form of theirs: printable ASCII without spaces.
                        maxLength: 256
                        minLength: 1
                        pattern: ^[!-~]+$
                        type: string
                      continues:
                        description: |-
                          Continues names the Delegation whose task waits for an answer; this message is that answer (A2A 1.0, section 3.4.3:
                          a message with the task's id). It waits for the task to ask. Of several answers to one question the oldest is sent.
                        properties:
                          digest:
                            description: |-
                              Digest is that of the question in status.questions. The operator reads the task before it sends the reply. If the
                              agent asks anything else by then, the reply is Rejected with the reason QuestionClosed.
                            maxLength: 71
                            pattern: ^sha256:[0-9a-f]{64}$
                            type: string
                          name:
                            description: Name of the Delegation whose task asks, in
                              the same namespace.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                            type: string
                          question:
                            description: |-
                              Question is the number that status.questions of the Delegation that made the task shows, from 1. It defaults to
                              the question that is open when the operator first sees the reply, or else to the next one.
                            format: int32
                            minimum: 1
                            type: integer
                        required:
                        - name
                        type: object
                      deletionPolicy:
                        default: Cancel
                        description: |-
                          DeletionPolicy says what the deletion of the Delegation means for its task: Cancel cancels it first, Orphan leaves it to
                          itself. Only the Delegation that made the task cancels it.
                        enum:
                        - Cancel
                        - Orphan
                        type: string
                      deliveryDeadline:
                        default: 72h
                        description: |-
                          DeliveryDeadline is how long, as a Go duration since the creation, delivery is tried. A message that certainly was
                          not accepted by then is Undelivered; one whose outcome is open is Unknown.
                        type: string
                        x-kubernetes-validations:
                        - message: deliveryDeadline must be at least 1s, in hours,
                            minutes and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('1s')
                      message:
                        description: Message is the content of the message.
                        properties:
                          extensions:
                            description: Extensions are the URIs of the protocol extensions
                              that the message uses.
                            items:
                              maxLength: 512
                              minLength: 1
                              type: string
                            maxItems: 16
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: atomic
                          metadata:
                            description: Metadata is sent as the message's metadata.
                              Its keys are best URIs.
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          parts:
                            description: Parts are the content, in order.
                            items:
                              description: Part is one piece of content (A2A 1.0,
                                section 4.1.6). Exactly one of text, data, url, raw
                                and valueFrom is set.
                              properties:
                                data:
                                  description: 'Data is structured content: a JSON
                                    object. Write numbers of more than 64 bits as
                                    strings.'
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                filename:
                                  description: Filename of the content.
                                  maxLength: 256
                                  minLength: 1
                                  type: string
                                mediaType:
                                  description: MediaType of the content, such as text/csv.
                                  maxLength: 128
                                  minLength: 1
                                  type: string
                                raw:
                                  description: Raw is binary content, in base64.
                                  format: byte
                                  maxLength: 393216
                                  minLength: 1
                                  type: string
                                text:
                                  description: Text is plain text.
                                  maxLength: 262144
                                  type: string
                                url:
                                  description: URL points at the content. The agent
                                    fetches it; the operator never does.
                                  maxLength: 4096
                                  pattern: '^[a-zA-Z][a-zA-Z0-9+.-]*:'
                                  type: string
                                valueFrom:
                                  description: |-
                                    ValueFrom takes the content from an object in the Delegation's namespace. UTF-8 is sent as text, unless mediaType names
                                    another format; everything else is sent as bytes. Its digest is fixed by the first attempt: when the object changes
                                    after that, the Delegation stops instead of sending another body.
                                  properties:
                                    configMapKeyRef:
                                      description: ConfigMapKeyRef takes one key of
                                        a ConfigMap.
                                      properties:
                                        key:
                                          description: Key in the object.
                                          maxLength: 253
                                          minLength: 1
                                          type: string
                                        name:
                                          description: Name of the object.
                                          maxLength: 253
                                          minLength: 1
                                          type: string
                                      required:
                                      - key
                                      - name
                                      type: object
                                    secretKeyRef:
                                      description: SecretKeyRef takes one key of a
                                        Secret.
                                      properties:
                                        key:
                                          description: Key in the object.
                                          maxLength: 253
                                          minLength: 1
                                          type: string
                                        name:
                                          description: Name of the object.
                                          maxLength: 253
                                          minLength: 1
                                          type: string
                                      required:
                                      - key
                                      - name
                                      type: object
                                  type: object
                                  x-kubernetes-validations:
                                  - message: exactly one of the fields in [configMapKeyRef
                                      secretKeyRef] must be set
                                    rule: (has(self.configMapKeyRef)?1:0)+(has(self.secretKeyRef)?1:0)
                                      == 1
                              type: object
                              x-kubernetes-validations:
                              - message: exactly one of the fields in [text data url
                                  raw valueFrom] must be set
                                rule: (has(self.text)?1:0)+(has(self.data)?1:0)+(has(self.url)?1:0)+(has(self.raw)?1:0)+(has(self.valueFrom)?1:0)
                                  == 1
                            maxItems: 64
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: atomic
                        required:
                        - parts
                        type: object
                      messageId:
                        description: |-
                          MessageID names the message to the agent (A2A 1.0, Message.messageId). Every attempt carries the same one, so that
                          an agent that deduplicates makes one task of them. Set it in manifests that are kept in Git: then a rebuilt cluster
                          finds its tasks again. When absent the operator writes one here before the agent sees anything. It never changes.
                        maxLength: 200
                        minLength: 1
                        pattern: ^[A-Za-z0-9]([A-Za-z0-9._:/-]*[A-Za-z0-9])?$
                        type: string
                      notAfter:
                        description: |-
                          NotAfter is a time past which there is no first attempt: the Delegation is Undelivered then. It keeps an old manifest
                          old when it is applied again. A messageId that the manifest brought is looked up at the agent all the same, and its
                          task bound.
                        format: date-time
                        type: string
                      onUnknown:
                        default: Escalate
                        description: |-
                          OnUnknown says what happens when nothing can be found out about an attempt: Escalate leaves it to a person, Resend sends
                          the message again, up to five times, and may make a further task each time.
                        enum:
                        - Escalate
                        - Resend
                        type: string
                      output:
                        default: {}
                        description: Output says where the task's artifacts are kept.
                        properties:
                          store:
                            default: ConfigMap
                            description: Store of the artifacts' content.
                            enum:
                            - Status
                            - ConfigMap
                            - None
                            type: string
                        type: object
                      refines:
                        description: |-
                          Refines names Delegations whose finished tasks this message follows up: a new task in the same context that refers
                          to theirs (A2A 1.0, Message.referenceTaskIds). It waits for them to finish.
                        items:
                          description: DelegationReference names a Delegation in the
                            same namespace.
                          properties:
                            name:
                              description: Name of the Delegation.
                              maxLength: 253
                              minLength: 1
                              pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                              type: string
                          required:
                          - name
                          type: object
                        maxItems: 16
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                        x-kubernetes-validations:
                        - message: refines names a Delegation twice
                          rule: self.all(a, self.exists_one(b, b.name == a.name))
                      resolution:
                        description: |-
                          Resolution is a person's answer to the phase Unknown. Resend also sends a message again that waits for a corrected
                          RemoteAgent. Once carried out it is on record in status.resolution.
                        properties:
                          action:
                            description: |-
                              Action is Adopt, which binds the task in taskId; Resend, which sends the message once more and may make a second task; or
                              Abandon, which leaves it Unknown and looks for it no more.
                            enum:
                            - Adopt
                            - Resend
                            - Abandon
                            type: string
                          attempt:
                            description: |-
                              Attempt is the number of the attempt that the decision is about. It makes a second Resend another decision than the
                              first; nothing happens where it is not the latest attempt.
                            format: int32
                            minimum: 1
                            type: integer
                          taskId:
                            description: TaskID is the task to adopt. Its history
                              must hold the messageId, where the agent shows a history.
                            maxLength: 512
                            minLength: 1
                            type: string
                        required:
                        - action
                        type: object
                        x-kubernetes-validations:
                        - message: taskId goes with action Adopt, and Adopt needs
                            it; for another action set taskId to null
                          rule: 'self.action == ''Adopt'' ? has(self.taskId) : !has(self.taskId)'
                      suspend:
                        description: Suspend holds back the first attempt. It has
                          no effect once there was one.
                        type: boolean
                      ttlSecondsAfterFinished:
                        description: |-
                          TTLSecondsAfterFinished is how long, in seconds, a finished Delegation is kept. Absent means for ever. An Unknown one
                          is not finished unless its resolution is Abandon.
                        format: int32
                        minimum: 0
                        type: integer
                    required:
                    - agentRef
                    - message
                    type: object
                    x-kubernetes-validations:
                    - fieldPath: .messageId
                      message: 'messageId is derived from the schedule and the time:
                        leave it out'
                      rule: '!has(self.messageId)'
                    - fieldPath: .attempted
                      message: 'attempted is the operator''s: leave it out'
                      rule: '!has(self.attempted)'
                    - fieldPath: .continues
                      message: an answer belongs to one question and can't be scheduled
                      rule: '!has(self.continues)'
                    - fieldPath: .cancel
                      message: 'cancel is about one run: set it there, or suspend
                        the schedule'
                      rule: '!has(self.cancel) || !self.cancel'
                    - fieldPath: .resolution
                      message: 'resolution is about one run: set it there'
                      rule: '!has(self.resolution)'
                    - fieldPath: .notAfter
                      message: notAfter is about one message; how late a run may begin
                        is in startingDeadlineSeconds, how long it is delivered in
                        deliveryDeadline
                      rule: '!has(self.notAfter)'
                    - fieldPath: .ttlSecondsAfterFinished
                      message: 'ttlSecondsAfterFinished must be at least 60: a run
                        has to outlive the note that it began'
                      rule: '!has(self.ttlSecondsAfterFinished) || self.ttlSecondsAfterFinished
                        >= 60'
                    - message: 'continues answers a task that waits and refines follows
                        up one that is done: set one of them'
                      rule: '!has(self.continues) || !has(self.refines)'
                required:
                - spec
                type: object
              timeZone:
                description: TimeZone is the IANA name of the time zone that the schedule
                  is in, such as Europe/Berlin. UTC when absent.
                maxLength: 64
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: timeZone has to be a name of the IANA database, such as
                    Europe/Berlin
                  rule: self.matches('^[A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*$')
                    && self.lowerAscii() != 'local'
            required:
            - schedule
            - template
            type: object
            x-kubernetes-validations:
            - fieldPath: .messageIdQualifier
              message: 'messageIdQualifier is immutable: with another one a firing
                that is evaluated again would be another message; create a new DelegationSchedule'
              rule: has(self.messageIdQualifier) == has(oldSelf.messageIdQualifier)
                && (!has(self.messageIdQualifier) || self.messageIdQualifier == oldSelf.messageIdQualifier)
          status:
            default:
              observedGeneration: -1
            description: DelegationScheduleStatus is what became of the schedule.
            properties:
              active:
                description: Active are the runs that are not finished, the oldest
                  first, at most 100 of them.
                items:
                  description: ActiveRun names a run that is not finished.
                  properties:
                    name:
                      description: Name of the Delegation.
                      type: string
                    uid:
                      description: UID of the Delegation.
                      type: string
                  required:
                  - name
                  - uid
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              conditions:
                description: |-
                  Conditions: Ready, Reconciling and Stalled, by the rules of kstatus. Ready says that runs begin as planned, and nothing
                  of how they end.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              lastMissedTime:
                description: LastMissedTime is the latest time of the schedule for
                  which no run began and none will.
                format: date-time
                type: string
              lastScheduleTime:
                description: LastScheduleTime is the time of the schedule for which
                  a run began last. No run begins for it, or an earlier one, again.
                format: date-time
                type: string
              lastSuccessfulTime:
                description: LastSuccessfulTime is when a run was Completed last.
                format: date-time
                type: string
              nextScheduleTime:
                description: NextScheduleTime is the next time of the schedule; absent
                  while there is none.
                format: date-time
                type: string
              observedGeneration:
                description: ObservedGeneration is the generation of the spec that
                  this status speaks of; -1 before the operator has seen any.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'the name must have at most 52 characters: the time is added to
            it for the name of each run'
          rule: self.metadata.name.size() <= 52
    served: true
    storage: true
    subresources:
      status: {}
