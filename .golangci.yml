version: "2"

run:
  allow-parallel-runners: true

linters:
  default: none
  enable:
  - bodyclose
  - copyloopvar
  - cyclop
  - depguard
  - errcheck
  - errorlint
  - forbidigo
  - govet
  - ineffassign
  - lll
  - misspell
  - nilerr
  - noctx
  - nolintlint
  - revive
  - staticcheck
  - unconvert
  - unparam
  - unused
  settings:
    cyclop:
      # A switch that is a table, such as what a response proves, reads best in one piece.
      max-complexity: 30
    errorlint:
      # Wrapping is checked where it matters, by errors.Is and errors.As.
      errorf-multi: true
    forbidigo:
      analyze-types: true
      forbid:
      - pattern: ^time\.(Now|Since|Until|Sleep|After|AfterFunc|NewTimer|NewTicker|Tick)$
        msg: the decision is pure; the time is an argument
    govet:
      enable-all: true
      disable:
      # The order of fields serves the reader.
      - fieldalignment
      # A short-lived err in an inner scope is idiomatic.
      - shadow
    lll:
      line-length: 120
    misspell:
      # German, in the demo's ledgers.
      ignore-rules: [immobilien]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
      - name: blank-imports
      - name: bare-return
      - name: context-as-argument
      - name: context-keys-type
      - name: dot-imports
      - name: empty-block
      - name: error-naming
      - name: error-return
      - name: error-strings
      - name: errorf
      - name: exported
      - name: import-shadowing
        disabled: true
      - name: increment-decrement
      - name: indent-error-flow
      - name: package-comments
      - name: range
      - name: receiver-naming
      - name: redefines-builtin-id
      - name: superfluous-else
      - name: time-naming
      - name: unexported-return
      - name: unreachable-code
      - name: unused-parameter
      - name: var-declaration
      - name: var-naming
    # Imports run one way: controllers -> outbox, agentpool -> agentclient, auth -> record, decode -> wire, egress -> api.
    depguard:
      rules:
        outbox-is-pure:
          list-mode: original
          files:
          - "**/internal/outbox/**"
          - "**/internal/record/**"
          - "!**/internal/outbox/caller/**"
          - "!$test"
          allow:
          - $gostd
          - k8s.io/apimachinery
          - github.com/delegation-dev/delegation-operator/api
          - github.com/delegation-dev/delegation-operator/internal/a2a/wire
          - github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff
          - github.com/delegation-dev/delegation-operator/internal/kube/conditions
          - github.com/delegation-dev/delegation-operator/internal/outbox/text
          - github.com/delegation-dev/delegation-operator/internal/record
          - github.com/delegation-dev/delegation-operator/internal/textutil
          deny:
          - {pkg: net/http, desc: the decision does no I/O}
          - {pkg: os, desc: the decision does no I/O}
          - {pkg: math/rand, desc: the decision is the same for the same input}
          - {pkg: crypto/rand, desc: the decision is the same for the same input}
          - {pkg: sigs.k8s.io/controller-runtime, desc: the decision knows no client}
          - {pkg: k8s.io/client-go, desc: the decision knows no client}
        only-controllers-decide:
          list-mode: lax
          files:
          - $all
          - "!**/controllers/delegation/*.go"
          - "!**/internal/outbox/**"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal/outbox, desc: other packages use internal/record}
        internal-below-controllers:
          list-mode: lax
          files:
          - "**/internal/**"
          - "!**/controllers/internal/**"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/controllers, desc: controllers import internal packages and not the reverse}
          - {pkg: github.com/delegation-dev/delegation-operator/cmd, desc: programs import internal packages and not the reverse}
        client-knows-no-pool:
          list-mode: lax
          files:
          - "**/internal/a2a/agentclient/*.go"
          - "**/internal/a2a/auth/*.go"
          - "!$test"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal/agentpool, desc: the pool imports the client and not the reverse}
        plugin-parts-know-no-commands:
          list-mode: lax
          files:
          - "**/internal/cli/probe/*.go"
          - "**/internal/cli/portforward/*.go"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal/cli, desc: the commands import these packages and not the reverse}
          - {pkg: github.com/spf13/cobra, desc: commands and flags stay in internal/cli}
        decode-knows-no-client:
          list-mode: lax
          files:
          - "**/internal/a2a/decode/*.go"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal/a2a/agentclient, desc: the client imports decode and not the reverse}
          - {pkg: github.com/delegation-dev/delegation-operator/internal/agentpool, desc: decode reads a response and knows nothing else about the agent}
        only-the-list-imports-a-framework:
          list-mode: lax
          files:
          - $all
          - "!**/internal/a2a/frameworks/*.go"
          - "!**/internal/a2a/dialect/**"
          - "!$test"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal/a2a/dialect/, desc: ask internal/a2a/frameworks}
        the-verdict-knows-no-framework:
          list-mode: lax
          files:
          - "**/internal/expect/*.go"
          - "**/internal/outbox/**"
          - "!$test"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal/a2a/dialect, desc: read the normalized types of wire}
          - {pkg: github.com/delegation-dev/delegation-operator/internal/a2a/frameworks, desc: read the normalized types of wire}
          - {pkg: github.com/delegation-dev/delegation-operator/internal/a2a/decode, desc: read the normalized types of wire}
        leaves-import-only-the-api:
          list-mode: lax
          files:
          - "**/internal/a2a/wire/*.go"
          - "**/internal/a2a/egress/*.go"
          - "!$test"
          allow:
          - github.com/delegation-dev/delegation-operator/internal/textutil
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal, desc: wire and egress import only the API and textutil}
        caller-expect-and-schedule-are-pure:
          list-mode: lax
          files:
          - "**/internal/outbox/caller/*.go"
          - "**/internal/expect/*.go"
          - "**/internal/schedule/*.go"
          - "!$test"
          deny:
          - {pkg: net/http, desc: the plan does no I/O}
          - {pkg: os, desc: the plan does no I/O}
          - {pkg: sigs.k8s.io/controller-runtime, desc: the plan knows no client}
          - {pkg: k8s.io/client-go, desc: the plan knows no client}
        api-at-the-bottom:
          list-mode: lax
          files:
          - "**/api/v1alpha1/**"
          deny:
          - {pkg: github.com/delegation-dev/delegation-operator/internal, desc: the API imports nothing of this module}
          - {pkg: github.com/delegation-dev/delegation-operator/controllers, desc: the API imports nothing of this module}
          - {pkg: sigs.k8s.io/controller-runtime, desc: users of the API types must not have to depend on it}
  exclusions:
    generated: lax
    rules:
    - linters: [forbidigo]
      path-except: internal/(expect|outbox|record|schedule)/
    - linters: [forbidigo]
      path: _test\.go
    # Tests may use 140 columns, so that most table rows fit on one line.
    - linters: [lll]
      path: _test\.go
      source: '^.{0,140}$'
    # A test line may be longer if it holds only a string literal without spaces, such as a token.
    - linters: [lll]
      path: _test\.go
      source: '^\s*("[^"\s]+"|`[^`\s]+`)[,)]*$'
    # make rename can lengthen a line with the API group, plain or in a regular expression, or with the repository.
    - linters: [lll]
      source: 'a2a\.delegation\.dev|a2a\\\.|/delegation-dev/delegation-operator'
    # Kubebuilder markers can't be wrapped.
    - linters: [lll]
      source: ^\s*// \+
    - linters: [cyclop, noctx, unparam]
      path: _test\.go

formatters:
  enable:
  - gofmt
  - goimports
  settings:
    goimports:
      local-prefixes:
      - github.com/delegation-dev/delegation-operator
