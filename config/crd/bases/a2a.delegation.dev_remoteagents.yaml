---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: remoteagents.a2a.delegation.dev
spec:
  group: a2a.delegation.dev
  names:
    categories:
    - a2a
    kind: RemoteAgent
    listKind: RemoteAgentList
    plural: remoteagents
    singular: remoteagent
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      priority: 1
      type: boolean
    - jsonPath: .status.lastContactTime
      name: Last-Contact
      priority: 1
      type: date
    - jsonPath: .status.deduplication.mode
      name: Deduplication
      priority: 1
      type: string
    - jsonPath: .status.endpoint.url
      name: URL
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: RemoteAgent specifies where an A2A agent is, how to authenticate
          to it, and what its owner guarantees.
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
            description: spec specifies where the agent is, how to authenticate to
              it, and what its owner guarantees.
            properties:
              allowedNamespaces:
                default: {}
                description: allowedNamespaces selects the other namespaces that may
                  use this RemoteAgent.
                properties:
                  from:
                    default: Same
                    description: from is Same, All or Selector. The RemoteAgent's
                      own namespace is always allowed.
                    enum:
                    - Same
                    - All
                    - Selector
                    type: string
                  selector:
                    description: selector matches the labels of namespaces. An empty
                      one matches all.
                    properties:
                      matchExpressions:
                        description: matchExpressions is a list of label selector
                          requirements. The requirements are ANDed.
                        items:
                          description: |-
                            A label selector requirement is a selector that contains values, a key, and an operator that
                            relates the key and values.
                          properties:
                            key:
                              description: key is the label key that the selector
                                applies to.
                              type: string
                            operator:
                              description: |-
                                operator represents a key's relationship to a set of values.
                                Valid operators are In, NotIn, Exists and DoesNotExist.
                              type: string
                            values:
                              description: |-
                                values is an array of string values. If the operator is In or NotIn,
                                the values array must be non-empty. If the operator is Exists or DoesNotExist,
                                the values array must be empty. This array is replaced during a strategic
                                merge patch.
                              items:
                                type: string
                              type: array
                              x-kubernetes-list-type: atomic
                          required:
                          - key
                          - operator
                          type: object
                        type: array
                        x-kubernetes-list-type: atomic
                      matchLabels:
                        additionalProperties:
                          type: string
                        description: |-
                          matchLabels is a map of {key,value} pairs. A single {key,value} in the matchLabels
                          map is equivalent to an element of matchExpressions, whose key field is "key", the
                          operator is "In", and the values array contains only "value". The requirements are ANDed.
                        type: object
                    type: object
                    x-kubernetes-map-type: atomic
                    x-kubernetes-validations:
                    - message: selector must have at most 64 matchLabels and 64 matchExpressions
                      rule: (!has(self.matchLabels) || size(self.matchLabels) <= 64)
                        && (!has(self.matchExpressions) || size(self.matchExpressions)
                        <= 64)
                type: object
                x-kubernetes-validations:
                - message: 'selector must be set if and only if from is Selector:
                    set both, or remove selector'
                  rule: (has(self.from) && self.from == 'Selector') == has(self.selector)
              authentication:
                description: authentication configures the credentials that the operator
                  sends to the agent.
                properties:
                  apiKey:
                    description: apiKey sends a key in a header.
                    properties:
                      header:
                        description: header is the HTTP header that carries the key.
                          It must not be a header that the protocol sets.
                        maxLength: 128
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: must be the name of an HTTP header, of letters,
                            digits, - and _, such as X-API-Key
                          rule: self.matches('^[A-Za-z0-9][A-Za-z0-9_-]*$')
                        - message: 'is a header that the protocol sets: name a header
                            that the agent expects, such as X-API-Key'
                          rule: '!self.lowerAscii().replace(''_'', ''-'').matches(''^(accept|accept-encoding|connection|content-.*|cookie|date|expect|forwarded|grpc-.*|host|http2-settings|(x-)?idempotency-key|keep-alive|proxy-.*|te|traceparent|tracestate|trailer|transfer-encoding|upgrade|user-agent|via|x-forwarded-.*|(x-)?a2a-.*)$'')'
                      secretRef:
                        description: secretRef names the API key. Surrounding whitespace
                          is ignored.
                        properties:
                          key:
                            description: key is the key in that object.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: name is the name of the ConfigMap or Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                    required:
                    - header
                    - secretRef
                    type: object
                  basic:
                    description: 'basic sends a user name and a password as Authorization:
                      Basic (RFC 7617).'
                    properties:
                      secretRef:
                        description: secretRef names a Secret with the keys username
                          and password.
                        properties:
                          name:
                            description: name is the name of the Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - secretRef
                    type: object
                  bearer:
                    description: 'bearer sends a token as Authorization: Bearer (RFC
                      6750).'
                    properties:
                      secretRef:
                        description: secretRef names the token. Surrounding whitespace
                          is ignored.
                        properties:
                          key:
                            description: key is the key in that object.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: name is the name of the ConfigMap or Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                    required:
                    - secretRef
                    type: object
                  oauth2:
                    description: 'oauth2 gets a token from an authorization server,
                      and sends it as Authorization: Bearer.'
                    properties:
                      clientAssertion:
                        description: |-
                          clientAssertion presents a ServiceAccount's token in place of a client secret (RFC 7523, section 2.2).
                          Microsoft Entra requires the audience api://AzureADTokenExchange.
                        properties:
                          audience:
                            description: |-
                              audience is the token's audience (the aud claim), as required by the agent or the token endpoint.
                              The operator never sends a token that the API server would accept.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          expiration:
                            default: 1h
                            description: expiration is the requested lifetime of a
                              token, from 10m to 24h. The API server may shorten it.
                            maxLength: 64
                            type: string
                            x-kubernetes-validations:
                            - message: expiration must be from 10m to 24h, in hours,
                                minutes and seconds such as 1h30m
                              rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                                && duration(self) >= duration('10m') && duration(self)
                                <= duration('24h')
                          serviceAccountName:
                            description: serviceAccountName names the ServiceAccount,
                              in the RemoteAgent's namespace.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: serviceAccountName must be the name of a ServiceAccount
                                in the RemoteAgent's namespace
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - audience
                        - serviceAccountName
                        type: object
                      clientAuthentication:
                        default: Basic
                        description: |-
                          clientAuthentication sends the client id and secret in the Authorization header (Basic) or in the body (Post).
                          It has no effect without clientSecretRef.
                        enum:
                        - Basic
                        - Post
                        type: string
                      clientId:
                        description: clientId identifies the operator to the authorization
                          server. It is optional with tokenExchange.
                        maxLength: 256
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: clientId must consist of printable ASCII characters
                            (RFC 6749, appendix A.1)
                          rule: self.matches('^[ -~]*$')
                      clientSecretRef:
                        description: clientSecretRef names the client secret for the
                          client credentials grant (RFC 6749, section 4.4).
                        properties:
                          key:
                            description: key is the key in that object.
                            maxLength: 253
                            minLength: 1
                            type: string
                          name:
                            description: name is the name of the ConfigMap or Secret.
                            maxLength: 253
                            minLength: 1
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      parameters:
                        additionalProperties:
                          description: ParameterValue is the value of a parameter
                            in a token request.
                          maxLength: 2048
                          type: string
                        description: |-
                          parameters are added to the body of the token request, such as audience or resource. They aren't confidential.
                          With tokenExchange they may replace subject_token_type and requested_token_type, by default jwt and access_token.
                        maxProperties: 16
                        type: object
                        x-kubernetes-validations:
                        - message: the name of a parameter must consist of at most
                            64 letters, digits, dots, - and _, such as audience
                          rule: self.all(k, k.matches('^[A-Za-z0-9._-]{1,64}$'))
                        - message: 'the operator sets grant_type, client_*, subject_token
                            and scope: remove the parameter, and use the other fields
                            of oauth2'
                          rule: self.all(k, !k.matches('(?i)^(grant_type|client_.*|subject_token|scope)$'))
                      scopes:
                        description: scopes are the scopes to request. If empty, the
                          authorization server's default applies.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: 'a scope must consist of printable ASCII characters
                              without space, double quote and backslash: list each
                              scope as a separate item'
                            rule: self.matches('^[!#-\\[\\]-~]*$')
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      tokenExchange:
                        description: |-
                          tokenExchange exchanges a ServiceAccount's token for an access token (RFC 8693).
                          Google also requires a scope, and the workload identity provider in parameters.audience.
                        properties:
                          audience:
                            description: |-
                              audience is the token's audience (the aud claim), as required by the agent or the token endpoint.
                              The operator never sends a token that the API server would accept.
                            maxLength: 1024
                            minLength: 1
                            type: string
                          expiration:
                            default: 1h
                            description: expiration is the requested lifetime of a
                              token, from 10m to 24h. The API server may shorten it.
                            maxLength: 64
                            type: string
                            x-kubernetes-validations:
                            - message: expiration must be from 10m to 24h, in hours,
                                minutes and seconds such as 1h30m
                              rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                                && duration(self) >= duration('10m') && duration(self)
                                <= duration('24h')
                          serviceAccountName:
                            description: serviceAccountName names the ServiceAccount,
                              in the RemoteAgent's namespace.
                            maxLength: 253
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: serviceAccountName must be the name of a ServiceAccount
                                in the RemoteAgent's namespace
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - audience
                        - serviceAccountName
                        type: object
                      tokenURL:
                        description: tokenURL is the token endpoint. Redirects aren't
                          followed.
                        maxLength: 2048
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: tokenURL must be an absolute http or https URL
                            without credentials and fragment, such as https://login.example.com/oauth2/token
                          rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                            && url(self).getHostname() != '' && !self.matches('^[a-z]+://[^/?#]*@')
                            && !self.contains('#')
                    required:
                    - tokenURL
                    type: object
                    x-kubernetes-validations:
                    - message: 'set clientId: only tokenExchange works without it'
                      rule: has(self.clientId) || has(self.tokenExchange)
                    - message: exactly one of the fields in [clientSecretRef clientAssertion
                        tokenExchange] must be set
                      rule: (has(self.clientSecretRef)?1:0)+(has(self.clientAssertion)?1:0)+(has(self.tokenExchange)?1:0)
                        == 1
                  serviceAccountToken:
                    description: 'serviceAccountToken sends a ServiceAccount''s token
                      as Authorization: Bearer.'
                    properties:
                      audience:
                        description: |-
                          audience is the token's audience (the aud claim), as required by the agent or the token endpoint.
                          The operator never sends a token that the API server would accept.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      expiration:
                        default: 1h
                        description: expiration is the requested lifetime of a token,
                          from 10m to 24h. The API server may shorten it.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: expiration must be from 10m to 24h, in hours, minutes
                            and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('10m') && duration(self)
                            <= duration('24h')
                      serviceAccountName:
                        description: serviceAccountName names the ServiceAccount,
                          in the RemoteAgent's namespace.
                        maxLength: 253
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: serviceAccountName must be the name of a ServiceAccount
                            in the RemoteAgent's namespace
                          rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                    required:
                    - audience
                    - serviceAccountName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: set exactly one of bearer, basic, apiKey, oauth2 and serviceAccountToken,
                    and remove the others; without authentication remove the whole
                    field
                  rule: '[has(self.bearer), has(self.basic), has(self.apiKey), has(self.oauth2),
                    has(self.serviceAccountToken)].filter(x, x).size() == 1'
              cardURL:
                description: |-
                  cardURL is the URL of the agent card, or a base URL below which the card is at /.well-known/agent-card.json or
                  /.well-known/agent.json. The operator reads the card every 10 minutes. It sends credentials and headers with that
                  request only after a 401 or a 403, and not if interfaces names an endpoint at another origin.
                  It uses the card's first supported interface, but A2A 0.3 last, and keeps status.endpoint while the card lists
                  it. Any 0.x version in a card means 0.3. A loopback or unspecified HTTP address in a card from another host means
                  the card's origin, if the result is under the card's base URL and verification isn't set.
                maxLength: 2048
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: cardURL must be an absolute http or https URL without credentials,
                    such as https://finance.example.com
                  rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                    && url(self).getHostname() != '' && !self.matches('^[a-z]+://[^/?#]*@')
              contract:
                default: {}
                description: |-
                  contract is what the agent's owner guarantees about repeated messages and about listing tasks. The operator
                  relies on it after a lost response, so a guarantee that the agent doesn't keep can cause duplicate tasks.
                properties:
                  contextId:
                    default: Client
                    description: |-
                      contextId specifies who chooses the contextId if a Delegation has none. With Client, the operator chooses it.
                      With Server, the agent chooses it, and the operator searches for a lost task by time instead of by context.
                    enum:
                    - Client
                    - Server
                    type: string
                  deduplication:
                    description: |-
                      deduplication specifies whether the agent recognizes repeated messages. If it is absent, the operator uses the
                      message-deduplication extension in the agent's card. If the card doesn't have that extension, the mode is None.
                    properties:
                      mode:
                        description: |-
                          mode is MessageID if the agent creates no second task for a messageId that it already has. After a lost response,
                          the operator then replays the message, which is safe. With None, it never replays.
                        enum:
                        - None
                        - MessageID
                        type: string
                      retention:
                        default: 72h
                        description: retention is how long the agent remembers a messageId,
                          counted from the first attempt.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: retention must be at least 1s, in hours, minutes
                            and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('1s')
                    required:
                    - mode
                    type: object
                  reportsAllWork:
                    description: |-
                      reportsAllWork declares that all of the agent's work happens in calls of tools, and that a task's history shows
                      each call before it runs. A failed task with no calls but read-only ones has then done nothing, so spec.retry
                      repeats it.
                      That isn't true of a workflow's functions, a graph's plain nodes, or a sub-agent whose calls are hidden.
                      If the field is absent, the operator uses the reported-work extension in the agent's card.
                    type: boolean
                  taskLookup:
                    default: {}
                    description: |-
                      taskLookup specifies whether the operator may search the agent's tasks (ListTasks) after a lost response, and how
                      reliable that search is. It requires A2A 1.x, and tasks that include their history.
                    properties:
                      consistencyDelay:
                        default: 60s
                        description: |-
                          consistencyDelay is the longest time that a new task may take to appear in ListTasks, measured from
                          the attempt's deadline. It is measured from an error response instead if that arrives within ten seconds, unless
                          the operator would send the message again automatically.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: consistencyDelay must not be negative, in hours,
                            minutes and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('0s')
                      mode:
                        default: BestEffort
                        description: |-
                          mode specifies what the operator concludes if it finds no task. With Authoritative, the message never arrived,
                          and the operator sends it again. With BestEffort, the result is inconclusive, and the Delegation becomes Unknown.
                          With None, the operator doesn't search.
                        enum:
                        - None
                        - BestEffort
                        - Authoritative
                        type: string
                      retention:
                        default: 72h
                        description: retention is how long the agent lists a task,
                          counted from the attempt. After that a missing task proves
                          nothing.
                        maxLength: 64
                        type: string
                        x-kubernetes-validations:
                        - message: retention must be at least 1s, in hours, minutes
                            and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('1s')
                    type: object
                type: object
              delivery:
                description: |-
                  delivery configures how messages are sent, and limits the calls to the agent and the tasks that run there.
                  Its defaults aren't stored in the object, so an unset field follows the installed version of the operator.
                properties:
                  attemptTimeout:
                    description: |-
                      attemptTimeout limits one attempt, including the response. It must be from 100ms to 1h.
                      If it is unset, an attempt has 5m. But if the agent doesn't deduplicate, a message that was sent completely in that
                      time waits up to 1h for its response, or until the Delegation's deliveryDeadline.
                      If you set it and the agent responds only when the work is done, it has to cover the longest task.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - message: attemptTimeout must be from 100ms to 1h, in hours,
                        minutes and seconds such as 1h30m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                        && duration(self) >= duration('100ms') && duration(self) <=
                        duration('1h')
                  maxActiveTasks:
                    description: |-
                      maxActiveTasks limits the number of running tasks, counted across all namespaces. By default there is no limit.
                      Additional jobs are Queued. Namespaces are served round-robin, and within a namespace the oldest job normally goes
                      first. A message counts as a running task while it awaits the agent's response, even if its job is Stalled, and for
                      a minute after a call that left it in doubt. A job doesn't count while it asks for input, is Unknown, or is Stalled
                      by errors of its own rather than of the whole agent. Neither replies nor jobs that recover are queued, so their
                      tasks can exceed the limit. The limit holds across a rollout of the manager.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                    x-kubernetes-validations:
                    - message: must be a whole number
                      rule: self >= 1
                  maxInFlight:
                    description: |-
                      maxInFlight limits the jobs that await the agent's response to their message. Additional jobs are Queued, as for
                      maxActiveTasks. A canceled or overdue job still counts while it awaits that response, unless a user abandons it.
                      Replies have a separate limit of the same size.
                      The default is 4, or 16 if the agent deduplicates. Under the default, a namespace without an open message may
                      always send one, and a reply may exceed the limit in the last minute before its job's inputTimeout.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                    x-kubernetes-validations:
                    - message: must be a whole number
                      rule: self >= 1
                  requestsPerMinute:
                    description: |-
                      requestsPerMinute is the agent's rate limit. Every request counts, including pings, polls and each page of a
                      listing. The operator uses at most 90% of the limit. Up to a limit of 600 it spaces the requests evenly, and above
                      that it allows bursts of one second's worth. Cancellations and replies go before new jobs and polls.
                      If other clients or RemoteAgents share the agent's limit, specify only this RemoteAgent's share.
                      By default there is no limit.
                    format: int32
                    maximum: 6000000
                    minimum: 1
                    type: integer
                    x-kubernetes-validations:
                    - message: must be a whole number
                      rule: self >= 1
                  returnImmediately:
                    description: |-
                      returnImmediately specifies whether the agent is asked to respond to a message as soon as it has a task.
                      If false, it is asked to hold its response until the task ends or asks a question, so the result needs no poll.
                      Use false if the agent's replicas share no tasks. contract.taskLookup.mode then can't be Authoritative.
                      A change applies from the next attempt. The default is true.
                    type: boolean
                type: object
              headers:
                description: |-
                  headers are sent with every call to the agent, in addition to any authentication.
                  The operator treats a value from a Secret as a credential. It sends the value only to the origin of the endpoint in
                  interfaces, or else to that of cardURL, and removes the value from responses.
                items:
                  description: Header is an HTTP header with its value.
                  properties:
                    name:
                      description: name is the name of the header.
                      maxLength: 128
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: must be the name of an HTTP header, of letters, digits,
                          - and _, such as X-API-Key
                        rule: self.matches('^[A-Za-z0-9][A-Za-z0-9_-]*$')
                      - message: 'is a header that the protocol sets: name a header
                          that the agent expects, such as X-API-Key'
                        rule: '!self.lowerAscii().replace(''_'', ''-'').matches(''^(accept|accept-encoding|connection|content-.*|cookie|date|expect|forwarded|grpc-.*|host|http2-settings|(x-)?idempotency-key|keep-alive|proxy-.*|te|traceparent|tracestate|trailer|transfer-encoding|upgrade|user-agent|via|x-forwarded-.*|(x-)?a2a-.*)$'')'
                    secretRef:
                      description: secretRef names a confidential value. Surrounding
                        whitespace is ignored.
                      properties:
                        key:
                          description: key is the key in that object.
                          maxLength: 253
                          minLength: 1
                          type: string
                        name:
                          description: name is the name of the ConfigMap or Secret.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - key
                      - name
                      type: object
                    value:
                      description: value is the header's value. It is visible to anyone
                        who can read the RemoteAgent.
                      maxLength: 1024
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: value must consist of printable ASCII characters
                        rule: self.matches('^[ -~]*$')
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: exactly one of the fields in [value secretRef] must be
                      set
                    rule: (has(self.value)?1:0)+(has(self.secretRef)?1:0) == 1
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: 'two headers have the same name, apart from case or _ for
                    -: remove one'
                  rule: self.all(a, self.exists_one(b, a.name.lowerAscii().replace('_',
                    '-') == b.name.lowerAscii().replace('_', '-')))
              interfaces:
                description: |-
                  interfaces holds one endpoint, which replaces those in the agent's card. It is a list, like the interfaces of a
                  card. If cardURL is also set, the card still supplies skills, capabilities and extensions, and an unusable card
                  blocks nothing. The card's promise to deduplicate then counts only for an endpoint under the card's base URL.
                items:
                  description: AgentInterface is one endpoint of an agent (A2A 1.0,
                    AgentInterface).
                  properties:
                    protocolBinding:
                      default: JSONRPC
                      description: protocolBinding is JSONRPC, HTTP+JSON or GRPC.
                        GRPC requires HTTP/2, also for http URLs.
                      enum:
                      - JSONRPC
                      - HTTP+JSON
                      - GRPC
                      type: string
                    protocolVersion:
                      default: "1.0"
                      description: |-
                        protocolVersion is the A2A version: 1.x, or 0.3 with the JSONRPC binding. Version 0.3 can't list tasks, has no
                        tenants, and has filenames and media types only for binary parts and links.
                      maxLength: 16
                      pattern: ^(1(\.[0-9]+){0,2}|0\.3(\.[0-9]+)?)$
                      type: string
                    tenant:
                      description: tenant is sent with every request. Set it if the
                        agent serves several tenants.
                      maxLength: 256
                      type: string
                    url:
                      description: url is the address of the endpoint.
                      maxLength: 2048
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: url must be an absolute http or https URL without
                          credentials, such as https://finance.example.com/a2a
                        rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                          && url(self).getHostname() != '' && !self.matches('^[a-z]+://[^/?#]*@')
                  required:
                  - url
                  type: object
                  x-kubernetes-validations:
                  - message: 'the operator supports A2A 0.3 only over JSONRPC: set
                      protocolBinding to JSONRPC, or protocolVersion to the 1.x that
                      the agent speaks over this binding'
                    rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                      || !has(self.protocolBinding) || self.protocolBinding == ''JSONRPC'''
                  - message: 'A2A 0.3 has no tenants: remove tenant, or set protocolVersion
                      to 1.x'
                    rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                      || !has(self.tenant) || size(self.tenant) == 0'
                maxItems: 1
                type: array
                x-kubernetes-list-type: atomic
              preventSelfApproval:
                description: |-
                  preventSelfApproval keeps the author of a job from replying to its questions. The operator rejects a reply unless
                  the reply and its job both have a spec.author, and the two differ. A job without an author isn't sent, because
                  nobody could answer it.
                type: boolean
              sessionHeader:
                description: |-
                  sessionHeader is the name of an HTTP header that the agent's platform uses to route all calls of a conversation
                  to the same instance. The operator sets the header to a UUID.
                  The UUID is the same for a job, its replies, its refinements, and other jobs with the same spec.contextId. It
                  doesn't change after a restart of the manager, a restore from a backup or a rebuild from Git.
                maxLength: 128
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: must be the name of an HTTP header, of letters, digits,
                    - and _, such as X-API-Key
                  rule: self.matches('^[A-Za-z0-9][A-Za-z0-9_-]*$')
                - message: 'is a header that the protocol sets: name a header that
                    the agent expects, such as X-API-Key'
                  rule: '!self.lowerAscii().replace(''_'', ''-'').matches(''^(accept|accept-encoding|connection|content-.*|cookie|date|expect|forwarded|grpc-.*|host|http2-settings|(x-)?idempotency-key|keep-alive|proxy-.*|te|traceparent|tracestate|trailer|transfer-encoding|upgrade|user-agent|via|x-forwarded-.*|(x-)?a2a-.*)$'')'
              suspend:
                description: |-
                  suspend prevents the operator from sending jobs to this agent, including retries and replays. It still tracks
                  running tasks and sends replies. The deliveryDeadline of unsent jobs stops meanwhile.
                type: boolean
              tls:
                description: tls configures the trusted CAs and the client certificate.
                  It requires https URLs.
                minProperties: 1
                properties:
                  caConfigMapRef:
                    description: caConfigMapRef is like caSecretRef, but names a ConfigMap,
                      such as kube-root-ca.crt.
                    properties:
                      key:
                        description: key is the key in that object.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: name is the name of the ConfigMap or Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  caSecretRef:
                    description: |-
                      caSecretRef names CA certificates in PEM. For the agent, the operator trusts only these CAs. For tokenURL and
                      jwksURL, it also trusts the system's CAs. It skips unreadable certificates, and names them in the message of the
                      Ready condition.
                    properties:
                      key:
                        description: key is the key in that object.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: name is the name of the ConfigMap or Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - key
                    - name
                    type: object
                  clientCertSecretRef:
                    description: clientCertSecretRef names a Secret with tls.crt and
                      tls.key. The certificate is also used to read the card.
                    properties:
                      name:
                        description: name is the name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  serverName:
                    description: serverName is the name to verify in the agent's certificate.
                      It defaults to the host of the URL.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: serverName must be a host name without port, such as
                        finance.example.com
                      rule: self.matches('^[A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?$')
                type: object
                x-kubernetes-validations:
                - message: 'set one of caSecretRef and caConfigMapRef: a bundle may
                    hold several certificates'
                  rule: '!(has(self.caSecretRef) && has(self.caConfigMapRef))'
              updates:
                description: |-
                  updates configures how the operator learns that tasks changed.
                  Its defaults aren't stored in the object, so an unset field follows the installed version of the operator.
                properties:
                  maxPollInterval:
                    description: |-
                      maxPollInterval is the longest time between polls. It is also the interval while a stream reports on the task.
                      The interval grows to it while a task waits for a user, and for ten minutes after a poll got an error response.
                      It stretches toward it if the agent's running tasks would need more than 10 polls a second, or more than a
                      quarter of spec.delivery.requestsPerMinute.
                      The default is 60s.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - message: maxPollInterval must be at least 100ms, in hours, minutes
                        and seconds such as 1h30m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                        && duration(self) >= duration('100ms')
                  mode:
                    description: |-
                      mode specifies how the operator learns about a change before the next regular poll.
                      Auto uses streams and push notifications if the card offers them. It uses no streams if the endpoint or the
                      card's first interface has A2A 0.3, because they corrupt the tasks of some such agents.
                      Subscribe always uses streams. Push uses push notifications, even without a card. Poll uses neither.
                      The default is Auto.
                    enum:
                    - Auto
                    - Poll
                    - Subscribe
                    - Push
                    type: string
                  pollInterval:
                    description: |-
                      pollInterval is the initial time between polls of a task. The interval grows while nothing changes, but for a
                      running task normally only to 5s. A longer pollInterval is respected.
                      The default is 2s. Only if the field is unset, running tasks are also polled about twice a second while they are
                      few and young. That needs a declared requestsPerMinute, or an agent at a Service of the cluster or on loopback,
                      and stops if the agent streams or has recently responded with an error.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - message: pollInterval must be at least 100ms, in hours, minutes
                        and seconds such as 1h30m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                        && duration(self) >= duration('100ms')
                type: object
              verification:
                description: verification names the keys that may sign the agent's
                  card. If absent, signatures aren't checked.
                properties:
                  jwksURL:
                    description: |-
                      jwksURL is the HTTPS URL of a JWK set of at most 256 KiB.
                      The operator caches it for 10 minutes, or until a card fails verification. Key URLs in the card are ignored.
                    maxLength: 2048
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: jwksURL must be an absolute https URL without credentials,
                        such as https://finance.example.com/.well-known/jwks.json
                      rule: isURL(self) && url(self).getScheme() == 'https' && url(self).getHostname()
                        != '' && !self.matches('^[a-z]+://[^/?#]*@')
                  secretRef:
                    description: 'secretRef names public keys, as a JWK set or in
                      PEM: RSA of 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519.'
                    properties:
                      key:
                        description: key is the key in that object.
                        maxLength: 253
                        minLength: 1
                        type: string
                      name:
                        description: name is the name of the ConfigMap or Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - key
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'set exactly one of secretRef and jwksURL: secretRef for
                    keys that you hold, or jwksURL for keys that the agent''s owner
                    publishes'
                  rule: has(self.secretRef) != has(self.jwksURL)
            type: object
            x-kubernetes-validations:
            - message: set cardURL to the address of the agent's card, or interfaces
                to the agent's endpoint
              rule: has(self.cardURL) || (has(self.interfaces) && self.interfaces.size()
                > 0)
            - message: 'delivery.returnImmediately: false is for replicas that share
                no tasks, where a lookup can miss a task: set contract.taskLookup.mode
                to BestEffort or None, or remove returnImmediately'
              rule: self.?delivery.?returnImmediately.orValue(true) || self.?contract.?taskLookup.?mode.orValue('BestEffort')
                != 'Authoritative'
            - message: 'tls has no effect on http: use https URLs in cardURL and interfaces,
                or remove tls'
              rule: '!has(self.tls) || ((!has(self.cardURL) || self.cardURL.startsWith(''https:''))
                && (!has(self.interfaces) || self.interfaces.all(i, i.url.startsWith(''https:''))))'
            - message: 'verification checks the agent''s card, but interfaces overrides
                the endpoint in the card: set cardURL and remove interfaces, or remove
                verification'
              rule: '!has(self.verification) || (has(self.cardURL) && (!has(self.interfaces)
                || self.interfaces.size() == 0))'
            - message: 'headers contains the header that authentication sets, which
                is apiKey.header or else Authorization: remove it from headers'
              rule: '!has(self.headers) || !has(self.authentication) || !self.headers.exists(h,
                (has(self.authentication.apiKey) ? self.authentication.apiKey.header.lowerAscii().replace(''_'',
                ''-'') == h.name.lowerAscii().replace(''_'', ''-'') : h.name.lowerAscii()
                == ''authorization''))'
            - message: 'headers contains the header that sessionHeader names, whose
                value the operator chooses: remove it from headers'
              rule: '!has(self.headers) || !has(self.sessionHeader) || !self.headers.exists(h,
                h.name.lowerAscii().replace(''_'', ''-'') == self.sessionHeader.lowerAscii().replace(''_'',
                ''-''))'
            - message: 'sessionHeader names a header for credentials, which is Authorization
                or apiKey.header: name another header'
              rule: '!has(self.sessionHeader) || !(self.sessionHeader.lowerAscii()
                == ''authorization'' || (has(self.authentication) && has(self.authentication.apiKey)
                && self.authentication.apiKey.header.lowerAscii().replace(''_'', ''-'')
                == self.sessionHeader.lowerAscii().replace(''_'', ''-'')))'
          status:
            default:
              observedGeneration: -1
            description: status is what the operator has learned about the agent.
            properties:
              card:
                description: |-
                  card summarizes the agent's card.
                  Informational.
                properties:
                  interfaces:
                    description: interfaces are the endpoints that the card offers,
                      in its order.
                    items:
                      description: CardInterface is an interface that the card declares,
                        whether or not it is usable.
                      properties:
                        protocolBinding:
                          description: protocolBinding is the binding declared in
                            the card.
                          maxLength: 1024
                          type: string
                        protocolVersion:
                          description: protocolVersion is the version declared in
                            the card.
                          maxLength: 1024
                          type: string
                        url:
                          description: url is the address declared in the card.
                          maxLength: 2048
                          type: string
                      required:
                      - url
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  internal:
                    description: internal is the operator's own state. It isn't part
                      of the stable API, and may change in any release.
                    properties:
                      activeExtensions:
                        description: activeExtensions are URIs of the card's extensions
                          for structured questions. The operator activates them.
                        items:
                          maxLength: 2048
                          type: string
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      singleTextPart:
                        description: |-
                          singleTextPart is true if the card is that of LangGraph's Agent Server, which keeps only the last text part of a
                          message. The operator then joins the texts.
                        type: boolean
                    type: object
                  name:
                    description: name is the name of the agent.
                    maxLength: 1024
                    type: string
                  pushNotifications:
                    description: pushNotifications is true if the agent sends push
                      notifications.
                    type: boolean
                  reportsAllWork:
                    description: reportsAllWork is true if the card has the reported-work
                      extension, and describes the endpoint in use.
                    type: boolean
                  requiredExtensions:
                    description: |-
                      requiredExtensions are URIs of protocol extensions that the agent requires and the operator doesn't implement.
                      A message is sent only if its Delegation lists them in spec.message.extensions.
                    items:
                      maxLength: 2048
                      type: string
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  signature:
                    description: signature identifies the key that signed the card.
                      It is absent without spec.verification.
                    properties:
                      algorithm:
                        description: algorithm is the algorithm of the signature (RFC
                          7518), such as ES256.
                        maxLength: 64
                        type: string
                      keyId:
                        description: keyId is the key's kid. It is empty for keys
                          that have none, such as PEM keys.
                        maxLength: 2048
                        type: string
                      thumbprint:
                        description: thumbprint identifies the key (RFC 7638), in
                          SHA-256 and base64url.
                        maxLength: 128
                        type: string
                    required:
                    - algorithm
                    - thumbprint
                    type: object
                  skills:
                    description: skills are the abilities that the card lists, limited
                      to the first 64 and to 64 KiB.
                    items:
                      description: Skill is an ability that the card lists (A2A 1.0,
                        AgentSkill).
                      properties:
                        description:
                          description: description explains what the skill does, in
                            at most 1 KiB.
                          maxLength: 4096
                          type: string
                        examples:
                          description: examples are sample messages.
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: atomic
                        id:
                          description: id is the id of the skill.
                          maxLength: 1024
                          type: string
                        inputModes:
                          description: 'inputModes are the media types that the skill
                            accepts: its own, or else the card''s default.'
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: atomic
                        name:
                          description: name is the name of the skill.
                          maxLength: 1024
                          type: string
                        outputModes:
                          description: 'outputModes are the media types that the skill
                            returns: its own, or else the card''s default.'
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: atomic
                        tags:
                          description: tags are keywords for the skill.
                          items:
                            maxLength: 1024
                            type: string
                          maxItems: 64
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - id
                      type: object
                    maxItems: 128
                    type: array
                    x-kubernetes-list-type: atomic
                  storeId:
                    description: |-
                      storeId is the id that the card's deduplication extension gives the agent's store of messages. If it changes while
                      a message is in doubt, the operator doesn't replay that message, and a lookup no longer proves its absence.
                    maxLength: 1024
                    type: string
                  streaming:
                    description: streaming is true if the agent streams task updates.
                    type: boolean
                  url:
                    description: url is where the card was read from, without its
                      query.
                    maxLength: 32768
                    type: string
                  version:
                    description: version is the version of the agent.
                    maxLength: 1024
                    type: string
                type: object
              conditions:
                description: |-
                  conditions describe the configuration and the latest calls.
                  Configured is True if the operator has an endpoint and credentials.
                  Reachable and Authenticated reflect the latest calls.
                  Ready summarizes these three, and means that jobs can be sent.
                  Otherwise, Stalled is True if a user has to act, and Reconciling if not, as in an outage.
                  ContractHonored is False if an agent that should deduplicate has created duplicate tasks.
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
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              deduplication:
                description: |-
                  deduplication is the effective guarantee, from the spec or the card.
                  Informational.
                properties:
                  mode:
                    description: mode is MessageID or None.
                    enum:
                    - None
                    - MessageID
                    type: string
                  retention:
                    description: retention is how long the agent remembers a messageId.
                    maxLength: 64
                    type: string
                    x-kubernetes-validations:
                    - message: retention must be a duration such as 1h30m
                      rule: duration(self) >= duration('0s')
                  source:
                    description: source is Declared if the mode comes from spec.contract.deduplication.
                      Otherwise it is AgentCard.
                    enum:
                    - Declared
                    - AgentCard
                    type: string
                required:
                - mode
                - source
                type: object
              endpoint:
                description: |-
                  endpoint is the interface in use.
                  Informational.
                properties:
                  protocolBinding:
                    default: JSONRPC
                    description: protocolBinding is JSONRPC, HTTP+JSON or GRPC. GRPC
                      requires HTTP/2, also for http URLs.
                    enum:
                    - JSONRPC
                    - HTTP+JSON
                    - GRPC
                    type: string
                  protocolVersion:
                    default: "1.0"
                    description: |-
                      protocolVersion is the A2A version: 1.x, or 0.3 with the JSONRPC binding. Version 0.3 can't list tasks, has no
                      tenants, and has filenames and media types only for binary parts and links.
                    maxLength: 16
                    pattern: ^(1(\.[0-9]+){0,2}|0\.3(\.[0-9]+)?)$
                    type: string
                  tenant:
                    description: tenant is sent with every request. Set it if the
                      agent serves several tenants.
                    maxLength: 256
                    type: string
                  url:
                    description: url is the address of the endpoint.
                    maxLength: 2048
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: url must be an absolute http or https URL without credentials,
                        such as https://finance.example.com/a2a
                      rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                        && url(self).getHostname() != '' && !self.matches('^[a-z]+://[^/?#]*@')
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: 'the operator supports A2A 0.3 only over JSONRPC: set protocolBinding
                    to JSONRPC, or protocolVersion to the 1.x that the agent speaks
                    over this binding'
                  rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                    || !has(self.protocolBinding) || self.protocolBinding == ''JSONRPC'''
                - message: 'A2A 0.3 has no tenants: remove tenant, or set protocolVersion
                    to 1.x'
                  rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                    || !has(self.tenant) || size(self.tenant) == 0'
              internal:
                description: internal is the operator's own state. It isn't part of
                  the stable API, and may change in any release.
                properties:
                  problemSummary:
                    description: problemSummary says in a few words why Configured
                      is False. It becomes the summary of the jobs that wait.
                    maxLength: 1024
                    type: string
                type: object
              lastContactTime:
                description: lastContactTime is when the agent last responded to a
                  call. It may be a minute behind.
                format: date-time
                type: string
              limitations:
                description: |-
                  limitations are the features that the agent is known to lack at this endpoint.
                  Informational.
                items:
                  description: Limitation is a feature that an agent lacks.
                  properties:
                    message:
                      description: message gives the cause, the consequence and any
                        remedy.
                      maxLength: 32768
                      type: string
                    reason:
                      description: reason names the limitation. New values may be
                        added.
                      maxLength: 64
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - reason
                x-kubernetes-list-type: map
              missingAccess:
                description: |-
                  missingAccess is set while the manager isn't allowed to read a Secret that the RemoteAgent references.
                  Informational.
                properties:
                  secretName:
                    description: secretName is the Secret, in the RemoteAgent's namespace,
                      on which that user needs the get verb.
                    maxLength: 253
                    type: string
                  user:
                    description: user is the manager's user name, as the API server
                      reports it.
                    maxLength: 1024
                    type: string
                type: object
              observedGeneration:
                description: observedGeneration is the generation that this status
                  describes. It is -1 until the operator writes the status.
                format: int64
                maximum: 9007199254740991
                minimum: -1
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
