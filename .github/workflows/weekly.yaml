# The release workflow runs this one too.
name: Weekly
on:
  schedule:
  - cron: "17 3 * * 1"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  suites:
    strategy:
      fail-fast: false
      matrix:
        target:
        - test-faults
        - test-bucket
        - test-library
        - test-argocd
        - test-browser
        - test-release
        - test-upgrade CI=false # from all formats
        - test-defects
        - model
        - fuzz
        - test-kubernetes K8S=1.30 SUITES=manager
        - test-kubernetes K8S=1.37 # built from hack/localcluster, with a current etcd
    uses: ./.github/workflows/make.yaml
    with:
      target: ${{ matrix.target }}
  # These are the agents that Dependabot updates.
  tracked-agents:
    if: github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        target:
        - interop-frameworks INTEROP_FLAGS= FRAMEWORKS="adk strands"
        - interop-python INTEROP_FLAGS= FRAMEWORKS="python python-adk python-langgraph python-service"
        - interop-python INTEROP_FLAGS= FRAMEWORKS="adk-python langgraph strands-python kagent-adk kagent-langgraph"
    uses: ./.github/workflows/make.yaml
    with:
      target: ${{ matrix.target }}
  # A release and a manual run include the pinned agents.
  all-agents:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        target:
        - interop-frameworks INTEROP_FLAGS=
        - interop-isolated
        - interop-python INTEROP_FLAGS=
    uses: ./.github/workflows/make.yaml
    with:
      target: ${{ matrix.target }}
  # The example's base image and packages can break without a commit here.
  python-image:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - run: docker build --file examples/python-adk/Dockerfile --tag clerk .
    - run: docker run --detach --name clerk --network host --read-only --tmpfs /tmp --env DATA=/tmp --env OPENAI_API_KEY=unused clerk
    - run: curl --fail --retry 60 --retry-delay 1 --retry-connrefused http://127.0.0.1:8000/.well-known/agent-card.json
    - if: failure()
      run: docker logs clerk
