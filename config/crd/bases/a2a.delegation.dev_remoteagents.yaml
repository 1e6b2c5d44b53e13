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
    shortNames:
    - ra
    singular: remoteagent
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.conditions[?(@.type=="Reachable")].status
      name: Reachable
      type: string
    - jsonPath: .status.conditions[?(@.type=="Authenticated")].status
      name: Authenticated
      type: string
    - jsonPath: .status.lastContactTime
      name: Last-Contact
      type: date
    - jsonPath: .status.deduplication.mode
      name: Deduplication
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.endpoint.url
      name: URL
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: RemoteAgent says where an A2A agent is, who we are to it, and
          what its owner promised.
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
            description: RemoteAgentSpec describes an agent.
            properties:
              allowedNamespaces:
                default: {}
                description: AllowedNamespaces are those whose Delegations may name
                  this RemoteAgent. Its own namespace always may.
                properties:
                  from:
                    default: Same
                    description: |-
                      From says which: Same is the RemoteAgent's own namespace, All is every one, Selector is the own one and those whose
                      labels match the selector.
                    enum:
                    - Same
                    - All
                    - Selector
                    type: string
                  selector:
                    description: Selector matches the labels of namespaces. An empty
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
                type: object
                x-kubernetes-validations:
                - message: 'selector goes with from: Selector, and only with it: set
                    both, or remove selector'
                  rule: (has(self.from) && self.from == 'Selector') == has(self.selector)
              authentication:
                description: Authentication is who the operator is to the agent.
                properties:
                  apiKey:
                    description: APIKey sends a key in a header of its own (A2A 1.0,
                      APIKeySecurityScheme with location header).
                    properties:
                      header:
                        description: Header that carries the key. Headers that the
                          protocol sets can't be it.
                        maxLength: 128
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: header must be the name of an HTTP header, of letters,
                            digits, - and _, such as X-API-Key
                          rule: self.matches('^[A-Za-z0-9][A-Za-z0-9_-]*$')
                        - message: 'header is one that the protocol sets: name the
                            header that the agent expects its key in, such as X-API-Key'
                          rule: '!self.matches(''(?i)^(accept|accept-encoding|connection|content-.*|cookie|date|expect|forwarded|grpc-.*|host|idempotency-key|keep-alive|proxy-.*|te|trailer|transfer-encoding|upgrade|user-agent|via|x-forwarded-.*|(x-)?a2a-.*)$'')'
                      secretRef:
                        description: SecretRef names the Secret, in the RemoteAgent's
                          namespace, and the key that holds the API key.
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
                    required:
                    - header
                    - secretRef
                    type: object
                  basic:
                    description: 'Basic sends a user name and a password as Authorization:
                      Basic (RFC 7617).'
                    properties:
                      secretRef:
                        description: |-
                          SecretRef names the Secret, in the RemoteAgent's namespace, with the keys username and password, as those of the type
                          kubernetes.io/basic-auth have.
                        properties:
                          name:
                            description: Name of the Secret.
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
                    description: 'Bearer sends a token as Authorization: Bearer (RFC
                      6750).'
                    properties:
                      secretRef:
                        description: SecretRef names the Secret, in the RemoteAgent's
                          namespace, and the key that holds the token.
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
                    required:
                    - secretRef
                    type: object
                  oauth2:
                    description: 'OAuth2 gets a token by the client credentials grant
                      (RFC 6749, section 4.4) and sends it as Authorization: Bearer.'
                    properties:
                      clientAuthentication:
                        default: Basic
                        description: ClientAuthentication says how the client id and
                          secret are sent.
                        enum:
                        - Basic
                        - Post
                        type: string
                      clientID:
                        description: ClientID that the authorization server knows
                          the operator by.
                        maxLength: 256
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: clientID must be of printable ASCII characters
                            (RFC 6749, appendix A.1)
                          rule: self.matches('^[ -~]*$')
                      clientSecretRef:
                        description: ClientSecretRef names the Secret, in the RemoteAgent's
                          namespace, and the key that holds the client secret.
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
                      scopes:
                        description: Scopes that are asked for; the authorization
                          server's default without any.
                        items:
                          maxLength: 256
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: 'a scope must be of printable ASCII characters
                              without space, double quote and backslash: give several
                              scopes as several items'
                            rule: self.matches('^[!#-\\[\\]-~]*$')
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      tokenURL:
                        description: |-
                          TokenURL is the authorization server's token endpoint. The client secret goes to its origin only, and redirects are
                          not followed.
                        maxLength: 2048
                        type: string
                        x-kubernetes-validations:
                        - message: tokenURL must be an absolute http or https URL
                            without credentials and fragment, such as https://login.example.com/oauth2/token
                          rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                            && url(self).getHostname() != '' && !self.matches('^[a-z]+://[^/?#]*@')
                            && !self.contains('#')
                    required:
                    - clientID
                    - clientSecretRef
                    - tokenURL
                    type: object
                  serviceAccountToken:
                    description: |-
                      ServiceAccountToken sends a token of a ServiceAccount for one audience as Authorization: Bearer. The agent verifies it
                      with the cluster's keys.
                    properties:
                      audience:
                        description: |-
                          Audience that the token is for: what the agent requires in aud. A token that the API server itself would accept is
                          never sent.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      expiration:
                        default: 1h
                        description: |-
                          Expiration is how long a token is asked for, as a Go duration; the API server may shorten it. It is replaced after
                          four fifths of its life.
                        type: string
                        x-kubernetes-validations:
                        - message: expiration must be from 10m, the least that Kubernetes
                            gives, to 24h, in hours, minutes and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('10m') && duration(self)
                            <= duration('24h')
                      serviceAccountName:
                        description: ServiceAccountName names the ServiceAccount,
                          in the RemoteAgent's namespace.
                        maxLength: 253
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
                  CardURL is the agent's base URL or the URL of its agent card. A base URL is completed with
                  /.well-known/agent-card.json (A2A 1.0, section 8.2); where that is not found, with /.well-known/agent.json, the place
                  of older agents.
                maxLength: 2048
                type: string
                x-kubernetes-validations:
                - message: cardURL must be an absolute http or https URL without credentials,
                    such as https://finance.example.com
                  rule: isURL(self) && url(self).getScheme() in ['http', 'https']
                    && url(self).getHostname() != '' && !self.matches('^[a-z]+://[^/?#]*@')
              contract:
                default: {}
                description: Contract is what the agent's owner promised. No field
                  of the agent card carries it.
                properties:
                  contextId:
                    default: Client
                    description: |-
                      ContextID says who names the conversation. With Client the operator names it where a Delegation does not; with Server
                      it leaves that to the agent, and lost tasks are looked up by time.
                    enum:
                    - Client
                    - Server
                    type: string
                  deduplication:
                    description: Deduplication of messages by messageId.
                    properties:
                      mode:
                        description: |-
                          Mode is MessageID where a message that is sent twice, with the same messageId and body, is one task. The operator then sends it
                          again after a lost answer: at an agent that does not keep this promise that makes a second task. None promises nothing.
                        enum:
                        - None
                        - MessageID
                        type: string
                      retention:
                        default: 72h
                        description: Retention is how long the agent remembers a messageId,
                          as a Go duration. After it the message is not sent again.
                        type: string
                        x-kubernetes-validations:
                        - message: retention must be at least 1s, in hours, minutes
                            and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('1s')
                    required:
                    - mode
                    type: object
                  taskLookup:
                    default: {}
                    description: TaskLookup is what ListTasks proves. Over A2A 0.3,
                      which has no ListTasks, its mode counts as None.
                    properties:
                      mode:
                        default: BestEffort
                        description: |-
                          Mode says what it proves that no task is found: with Authoritative that the message was never accepted, so that it is sent
                          again; with BestEffort nothing. With None the agent is not asked.
                        enum:
                        - None
                        - BestEffort
                        - Authoritative
                        type: string
                      settle:
                        default: 60s
                        description: Settle is how long after an attempt's deadline
                          a task may still appear in ListTasks, as a Go duration.
                        type: string
                        x-kubernetes-validations:
                        - message: settle must not be negative, in hours, minutes
                            and seconds such as 1h30m
                          rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                            && duration(self) >= duration('0s')
                    type: object
                  whileWorking:
                    default: Wait
                    description: |-
                      WhileWorking says whether a message that continues a task may be sent while the agent works on it, or waits until the
                      agent asks.
                    enum:
                    - Wait
                    - Send
                    type: string
                type: object
              delivery:
                default: {}
                description: Delivery limits what is sent to the agent.
                properties:
                  attemptTimeout:
                    default: 30s
                    description: AttemptTimeout bounds one attempt, from just before
                      the first byte to the answer, as a Go duration.
                    type: string
                    x-kubernetes-validations:
                    - message: attemptTimeout must be from 100ms to 1h, in hours,
                        minutes and seconds such as 1h30m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                        && duration(self) >= duration('100ms') && duration(self) <=
                        duration('1h')
                  maxInFlight:
                    default: 16
                    description: MaxInFlight bounds the calls that are out to the
                      agent at once, and apart from these the streams that are open.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  requestsPerSecond:
                    default: 50
                    description: RequestsPerSecond bounds the rate of calls to the
                      agent.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                type: object
              fourEyes:
                description: |-
                  FourEyes requires that the reply to a question comes from another person than the work. Every Delegation to this
                  agent then needs spec.author.
                type: boolean
              interfaces:
                description: Interfaces are the agent's endpoints, best first. They
                  win over the card's; with them no card is needed.
                items:
                  description: AgentInterface is one endpoint of an agent (A2A 1.0,
                    AgentInterface).
                  properties:
                    protocolBinding:
                      default: JSONRPC
                      description: ProtocolBinding of the endpoint.
                      enum:
                      - JSONRPC
                      - HTTP+JSON
                      - GRPC
                      type: string
                    protocolVersion:
                      default: "1.0"
                      description: 'ProtocolVersion of the endpoint: 1.x, or 0.3 over
                        JSONRPC.'
                      maxLength: 16
                      pattern: ^(1(\.[0-9]+){0,2}|0\.3(\.[0-9]+)?)$
                      type: string
                    tenant:
                      description: Tenant is sent with every request, where the agent
                        serves several.
                      maxLength: 256
                      type: string
                    url:
                      description: URL of the endpoint.
                      maxLength: 2048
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
                  - message: 'A2A 0.3 is spoken over JSONRPC only: set protocolBinding
                      to JSONRPC, or protocolVersion to the 1.x that the agent speaks
                      over this binding'
                    rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                      || !has(self.protocolBinding) || self.protocolBinding == ''JSONRPC'''
                  - message: 'A2A 0.3 knows no tenant: remove tenant, or set protocolVersion
                      to 1.x'
                    rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                      || !has(self.tenant) || size(self.tenant) == 0'
                maxItems: 8
                type: array
                x-kubernetes-list-type: atomic
              tls:
                description: TLS says whom the operator trusts to be the agent, and
                  who it is by certificate. It needs https URLs.
                minProperties: 1
                properties:
                  caConfigMapRef:
                    description: CAConfigMapRef is the same in a ConfigMap, such as
                      kube-root-ca.crt.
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
                  caSecretRef:
                    description: |-
                      CASecretRef names the Secret, in the RemoteAgent's namespace, and the key that holds the certificates in PEM of the
                      authorities that the agent's certificate may be from. They take the place of the system's.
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
                  clientCertSecretRef:
                    description: |-
                      ClientCertSecretRef names the Secret, in the RemoteAgent's namespace, with the keys tls.crt and tls.key in PEM, as
                      those of the type kubernetes.io/tls have. The agent's card is read with it too.
                    properties:
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  serverName:
                    description: ServerName is what the agent's certificate has to
                      be for; by default the host of the URL.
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
                default: {}
                description: Updates says how the tasks are followed.
                properties:
                  maxPollInterval:
                    default: 60s
                    description: |-
                      MaxPollInterval is what it grows to, as a Go duration. At an agent that lists which tasks changed, looks at single
                      tasks may be rarer still.
                    type: string
                    x-kubernetes-validations:
                    - message: maxPollInterval must be at least 100ms, in hours, minutes
                        and seconds such as 1h30m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                        && duration(self) >= duration('100ms')
                  mode:
                    default: Auto
                    description: |-
                      Mode says how changes are heard of. With Auto tasks are subscribed to where the agent card says streaming, and the
                      agent is asked for push notifications where its card says pushNotifications and the operator has a URL for them
                      (--push-url). With Subscribe only streams are used, whatever the card says. With Push only push notifications are,
                      where the card says pushNotifications or there is no card, as for an endpoint that is given by hand. With Poll there
                      is neither. Tasks are looked at in any case, since a change may not be told. At most
                      delivery.maxInFlight streams are open to the agent at once, next to its calls; the tasks beyond are polled.
                    enum:
                    - Auto
                    - Poll
                    - Subscribe
                    - Push
                    type: string
                  pollInterval:
                    default: 2s
                    description: |-
                      PollInterval is the shortest time between two looks at one task that nothing was heard of, as a Go duration. It grows
                      while nothing changes, and is maxPollInterval while the task has a stream.
                    type: string
                    x-kubernetes-validations:
                    - message: pollInterval must be at least 100ms, in hours, minutes
                        and seconds such as 1h30m
                      rule: self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$')
                        && duration(self) >= duration('100ms')
                type: object
              verification:
                description: Verification says which keys the agent's card has to
                  be signed by. Without it a card is believed as it comes.
                properties:
                  jwksURL:
                    description: |-
                      JWKSURL is where the agent's owner publishes the public keys as a JWK set (RFC 7517). They are fetched by HTTPS, at most
                      256 KiB, without redirects and without the RemoteAgent's credentials, and used for 10 minutes. A card that they don't
                      verify has them fetched again, once in 10 seconds at most. What a card itself says about where its keys are is not
                      followed.
                    maxLength: 2048
                    type: string
                    x-kubernetes-validations:
                    - message: jwksURL must be an absolute https URL without credentials,
                        such as https://finance.example.com/.well-known/jwks.json
                      rule: isURL(self) && url(self).getScheme() == 'https' && url(self).getHostname()
                        != '' && !self.matches('^[a-z]+://[^/?#]*@')
                  secretRef:
                    description: |-
                      SecretRef names the Secret, in the RemoteAgent's namespace, and the key that holds the public keys: a JWK set (RFC
                      7517), or public keys in PEM.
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
                - message: set exactly one of secretRef, keys that you hold, and jwksURL,
                    keys that the agent's owner publishes
                  rule: has(self.secretRef) != has(self.jwksURL)
            type: object
            x-kubernetes-validations:
            - message: set cardURL, the address of the agent's card, or interfaces,
                the endpoints by hand
              rule: has(self.cardURL) || (has(self.interfaces) && self.interfaces.size()
                > 0)
            - message: 'tls has no meaning for http: give https URLs in cardURL and
                interfaces, or remove tls'
              rule: '!has(self.tls) || ((!has(self.cardURL) || self.cardURL.startsWith(''https:''))
                && (!has(self.interfaces) || self.interfaces.all(i, i.url.startsWith(''https:''))))'
            - message: 'verification is of the agent''s card, and with interfaces
                no card is read: set cardURL and remove interfaces, or remove verification'
              rule: '!has(self.verification) || (has(self.cardURL) && (!has(self.interfaces)
                || self.interfaces.size() == 0))'
          status:
            default:
              observedGeneration: -1
            description: RemoteAgentStatus is what is known of an agent.
            properties:
              card:
                description: Card is what the agent's card says.
                properties:
                  interfaces:
                    description: Interfaces that the card offers, in its order.
                    items:
                      description: CardInterface is one interface as the card gives
                        it, usable or not.
                      properties:
                        protocolBinding:
                          description: ProtocolBinding as it stands in the card.
                          type: string
                        protocolVersion:
                          description: ProtocolVersion as it stands in the card.
                          type: string
                        url:
                          description: URL as it stands in the card.
                          type: string
                      required:
                      - url
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  name:
                    description: Name of the agent.
                    type: string
                  pushNotifications:
                    description: PushNotifications says that the agent sends push
                      notifications.
                    type: boolean
                  requiredExtensions:
                    description: |-
                      RequiredExtensions are URIs of protocol extensions that the agent requires and the operator doesn't implement. A message is
                      sent only if its Delegation lists them in spec.message.extensions.
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  signature:
                    description: Signature that the card was verified by; absent without
                      spec.verification.
                    properties:
                      algorithm:
                        description: Algorithm of the signature (RFC 7518), such as
                          ES256.
                        type: string
                      keyID:
                        description: KeyID is the key's kid; empty for a key without
                          one, as in PEM.
                        type: string
                      thumbprint:
                        description: Thumbprint of the key by RFC 7638, in SHA-256
                          and base64url.
                        type: string
                    required:
                    - algorithm
                    - thumbprint
                    type: object
                  skills:
                    description: 'Skills of the agent: the first 64, as far as they
                      fit into 64 KiB.'
                    items:
                      description: Skill is something that the agent can do, in its
                        own words (A2A 1.0, AgentSkill).
                      properties:
                        description:
                          description: Description of the skill; at most 1 KiB.
                          type: string
                        examples:
                          description: Examples are messages that the skill is for.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                        id:
                          description: ID of the skill.
                          type: string
                        inputModes:
                          description: 'InputModes are the media types that the skill
                            accepts: its own, or else the card''s default.'
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                        name:
                          description: Name of the skill.
                          type: string
                        outputModes:
                          description: 'OutputModes are the media types that the skill
                            returns: its own, or else the card''s default.'
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                        tags:
                          description: Tags of the skill.
                          items:
                            type: string
                          type: array
                          x-kubernetes-list-type: atomic
                      required:
                      - id
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  streaming:
                    description: Streaming says that the agent takes subscriptions
                      to its tasks.
                    type: boolean
                  url:
                    description: URL that the card was read from, without its query.
                    type: string
                  version:
                    description: Version of the agent.
                    type: string
                type: object
              conditions:
                description: |-
                  Conditions: Ready, Reconciling and Stalled are about the configuration, and follow kstatus. Reachable and
                  Authenticated say what the latest calls showed; they are absent before the first call.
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
              deduplication:
                description: Deduplication in force.
                properties:
                  mode:
                    description: Mode in force.
                    enum:
                    - None
                    - MessageID
                    type: string
                  retention:
                    description: Retention in force.
                    type: string
                  source:
                    description: Source of the mode.
                    enum:
                    - Declared
                    - AgentCard
                    type: string
                required:
                - mode
                - source
                type: object
              endpoint:
                description: Endpoint is the interface in use.
                properties:
                  protocolBinding:
                    default: JSONRPC
                    description: ProtocolBinding of the endpoint.
                    enum:
                    - JSONRPC
                    - HTTP+JSON
                    - GRPC
                    type: string
                  protocolVersion:
                    default: "1.0"
                    description: 'ProtocolVersion of the endpoint: 1.x, or 0.3 over
                      JSONRPC.'
                    maxLength: 16
                    pattern: ^(1(\.[0-9]+){0,2}|0\.3(\.[0-9]+)?)$
                    type: string
                  tenant:
                    description: Tenant is sent with every request, where the agent
                      serves several.
                    maxLength: 256
                    type: string
                  url:
                    description: URL of the endpoint.
                    maxLength: 2048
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
                - message: 'A2A 0.3 is spoken over JSONRPC only: set protocolBinding
                    to JSONRPC, or protocolVersion to the 1.x that the agent speaks
                    over this binding'
                  rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                    || !has(self.protocolBinding) || self.protocolBinding == ''JSONRPC'''
                - message: 'A2A 0.3 knows no tenant: remove tenant, or set protocolVersion
                    to 1.x'
                  rule: '!has(self.protocolVersion) || !self.protocolVersion.startsWith(''0'')
                    || !has(self.tenant) || size(self.tenant) == 0'
              lastContactTime:
                description: LastContactTime is when the agent last responded to a
                  call. It may be a minute behind.
                format: date-time
                type: string
              limitations:
                description: |-
                  Limitations are what can't be done with the agent at this endpoint. Whatever is not listed here can, as far as it is
                  known.
                items:
                  description: Limitation is something that can't be done with an
                    agent.
                  properties:
                    message:
                      description: Message says where it comes from, what follows
                        from it, and what to do about it if there is something.
                      type: string
                    reason:
                      description: Reason names it.
                      enum:
                      - ExtensionRequired
                      - NoTaskListing
                      - NoStreaming
                      - NoPushNotifications
                      - RoundedNumbers
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - reason
                x-kubernetes-list-type: map
              observedGeneration:
                description: ObservedGeneration is the generation of the spec that
                  this status speaks of; -1 before the operator has seen any.
                format: int64
                type: integer
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
