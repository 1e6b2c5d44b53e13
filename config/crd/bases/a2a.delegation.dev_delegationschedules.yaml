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
    - jsonPath: .status.nextLocalTime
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
          DelegationSchedule creates Delegations on a cron schedule, as a CronJob creates Jobs. Each run's name and messageId
          derive from the schedule and the time, so a run that is created twice is the same message.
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
            description: DelegationScheduleSpec says when to create Delegations, and
              from which template.
            properties:
              concurrencyPolicy:
                default: Allow
                description: |-
                  ConcurrencyPolicy says what happens when a run is due while an earlier one is not finished. An Unknown run counts as
                  finished only if its resolution is Abandon.
                enum:
                - Allow
                - Forbid
                - Replace
                type: string
              failedRunsHistoryLimit:
                default: 1
                description: |-
                  FailedRunsHistoryLimit is how many runs are kept that finished in another phase than Completed. The latest run is
                  always kept. An Unknown run is kept until its resolution is Abandon.
                format: int32
                maximum: 1000
                minimum: 0
                type: integer
              messageIdQualifier:
                description: |-
                  MessageIDQualifier becomes part of the messageIds, which are otherwise the same in every cluster. Set it if two
                  clusters run this schedule at one agent and each needs its own tasks. It is immutable.
                maxLength: 48
                minLength: 1
                pattern: ^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$
                type: string
              schedule:
                description: |-
                  Schedule has cron's five fields (minute, hour, day of month, month, day of week), or is @hourly, @daily, @weekly,
                  @monthly or @yearly. @every isn't supported: its times would differ in a rebuilt cluster.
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
                  StartingDeadlineSeconds is how many seconds late a run may start; no limit if absent. After that the run is missed.
                  If several runs are late, only the latest starts.
                format: int64
                maximum: 315360000
                minimum: 1
                type: integer
              successfulRunsHistoryLimit:
                default: 3
                description: SuccessfulRunsHistoryLimit is how many Completed runs
                  are kept. The latest run is always kept.
                format: int32
                maximum: 1000
                minimum: 0
                type: integer
              suspend:
                description: |-
                  Suspend stops new runs; it doesn't affect runs that have started. When it is unset, the latest run that was due
                  starts, unless it is more than startingDeadlineSeconds late.
                type: boolean
              template:
                description: |-
                  Template describes the runs. A change applies to later runs only. In text and data parts,
                  `{{ .ScheduledTime }}` and `{{ .ScheduledTime.Format "2006-01-02" }}` become the run's time in timeZone.
                properties:
                  metadata:
                    description: Metadata of the runs. The operator adds its own.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the runs. The prefix a2a.delegation.dev
                          is reserved for the operator.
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
                    description: Spec of the runs. It must not set messageId, which
                      is derived, nor continues, cancel, resolution or notAfter.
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
                              Namespace of the RemoteAgent; by default the Delegation's. A RemoteAgent in another namespace must allow this one in
                              spec.allowedNamespaces. A messageId or contextId in the spec must then begin with the Delegation's namespace and a
                              slash, such as books/m-71.
                            maxLength: 63
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                            type: string
                        required:
                        - name
                        type: object
                      attempted:
                        description: |-
                          Attempted says that the message may have been sent. Leave it out of manifests: the operator sets it with the first
                          attempt. It can't be unset, so replacing the object can't erase the record of attempts.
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
                          ContextID names the conversation (A2A 1.0, Message.contextId), in printable ASCII without spaces. The operator uses
                          it to look up a task after a lost response. If absent, the operator sets it before the first attempt: to that of the
                          continued or refined task, or to one derived from the messageId.
                        maxLength: 256
                        minLength: 1
                        pattern: ^[!-~]+$
                        type: string
                      continues:
                        description: |-
                          Continues names the Delegation whose question this message replies to (A2A 1.0, section 3.4.3). The message waits
                          until the task asks. If a question has several replies, the operator sends only the oldest.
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
                          DeletionPolicy says what happens to the task when the Delegation is deleted: Cancel cancels it first, Orphan lets it
                          run. Only the Delegation that created the task cancels it.
                        enum:
                        - Cancel
                        - Orphan
                        type: string
                      deliveryDeadline:
                        default: 72h
                        description: |-
                          DeliveryDeadline is how long after creation the operator tries to deliver, as a Go duration. After that the
                          Delegation is Undelivered if the agent certainly didn't accept the message, and Unknown if it may have.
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
                              Prefer URIs as keys.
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
                                metadata:
                                  description: Metadata is sent as the part's metadata.
                                    Protocol extensions use it to mark their parts.
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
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
                                    ValueFrom takes the content from an object in the Delegation's namespace. UTF-8 is sent as text, unless mediaType
                                    names another format; everything else is sent as bytes. If the content changes after the first attempt, the
                                    Delegation stops instead of sending another body.
                                  properties:
                                    artifactRef:
                                      description: |-
                                        ArtifactRef takes a result of another Delegation, with its media type and its name as the filename. The message
                                        waits for that Delegation and its retries. If they fail, it is Rejected with the reason InputFailed.
                                      properties:
                                        delegation:
                                          description: Delegation that produces the
                                            result.
                                          maxLength: 253
                                          minLength: 1
                                          pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                                          type: string
                                        name:
                                          description: Name of the result, as status.artifacts
                                            has it.
                                          maxLength: 253
                                          minLength: 1
                                          type: string
                                      required:
                                      - delegation
                                      - name
                                      type: object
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
                                      secretKeyRef artifactRef] must be set
                                    rule: (has(self.configMapKeyRef)?1:0)+(has(self.secretKeyRef)?1:0)+(has(self.artifactRef)?1:0)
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
                          NotAfter is the latest time for the first attempt; after it the Delegation is Undelivered. It keeps an old manifest
                          from starting work when applied again. If the manifest sets a messageId, the operator still looks it up and binds
                          its task.
                        format: date-time
                        type: string
                      onUnknown:
                        default: Escalate
                        description: |-
                          OnUnknown says what happens if an attempt's outcome can't be determined. Escalate waits for a person. Resend sends
                          the message again, up to five times; each time may create another task.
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
                          Resolution is a person's decision about the phase Unknown. Resend also applies to a message that waits for a
                          corrected RemoteAgent. The operator records what it carried out in status.resolution.
                        properties:
                          action:
                            description: |-
                              Action is Adopt, Resend or Abandon. Adopt binds the task in taskId. Resend sends the message once more, which may
                              create a second task. Abandon leaves the Delegation Unknown and stops the lookups.
                            enum:
                            - Adopt
                            - Resend
                            - Abandon
                            type: string
                          attempt:
                            description: |-
                              Attempt is the number of the attempt that the decision is about. The operator ignores a decision about any but the
                              latest attempt. Update it to request another Resend.
                            format: int32
                            minimum: 1
                            type: integer
                          taskId:
                            description: TaskID is the task to adopt. If the agent
                              shows its history, that must contain the messageId.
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
                      retry:
                        description: Retry runs failed work again. Each try is a Delegation
                          NAME-retry-N with the same message and a new messageId.
                        properties:
                          backoff:
                            default: 30s
                            description: Backoff is the pause before each retry, as
                              a Go duration.
                            type: string
                            x-kubernetes-validations:
                            - message: backoff must be at least 1s, in hours, minutes
                                and seconds such as 1h30m
                              rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                                && duration(self) >= duration('1s')
                          limit:
                            description: Limit is the number of retries after which
                              the operator stops. Manual retries count too.
                            format: int32
                            maximum: 100
                            minimum: 0
                            type: integer
                          when:
                            description: |-
                              When lists what is retried; both if absent. Failed: the agent reported the task as failed. Undelivered: the agent
                              never accepted the message.
                            items:
                              enum:
                              - Failed
                              - Undelivered
                              type: string
                            minItems: 1
                            type: array
                            x-kubernetes-list-type: set
                        required:
                        - limit
                        type: object
                      suspend:
                        description: Suspend delays the first attempt. It has no effect
                          after that attempt.
                        type: boolean
                      ttlSecondsAfterFinished:
                        description: |-
                          TTLSecondsAfterFinished is how many seconds a finished Delegation is kept; forever if absent. An Unknown Delegation
                          counts as finished only if its resolution is Abandon.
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
                    - fieldPath: .retry
                      message: 'a reply belongs to one question and can''t be retried:
                        set retry on the Delegation that asks'
                      rule: '!has(self.continues) || !has(self.retry)'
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
            description: DelegationScheduleStatus is the observed state of a schedule.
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
                description: Conditions are kstatus's Ready, Reconciling and Stalled.
                  Ready means that runs start, not that they succeed.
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
                description: LastMissedTime is the latest scheduled time whose run
                  was skipped.
                format: date-time
                type: string
              lastScheduleTime:
                description: LastScheduleTime is the scheduled time of the latest
                  run. No further run starts for this or an earlier time.
                format: date-time
                type: string
              lastSuccessfulTime:
                description: LastSuccessfulTime is when a run was Completed last.
                format: date-time
                type: string
              nextLocalTime:
                description: NextLocalTime is nextScheduleTime in the schedule's time
                  zone, such as 2026-12-24T02:30:00+01:00.
                type: string
              nextScheduleTime:
                description: NextScheduleTime is the next time of the schedule; absent
                  while there is none.
                format: date-time
                type: string
              observedGeneration:
                description: ObservedGeneration is the generation of the spec that
                  this status describes; -1 until the operator has seen one.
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
