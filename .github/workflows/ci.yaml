name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  # .ci/run covers these checks too, but takes much longer to report.
  quick:
    strategy:
      fail-fast: false
      matrix:
        target:
        - verify
        - lint
        - test CI=false # the short run, as on a contributor's machine
    uses: ./.github/workflows/make.yaml
    with:
      target: ${{ matrix.target }}
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # .ci/run installs Debian packages.
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size=1g --privileged # make interop-python creates a network namespace
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
        fetch-depth: 0 # make test-upgrade builds an earlier commit
    - uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - run: git config --global --add safe.directory "$PWD"
    - uses: ./.github/actions/go-cache
    - run: .ci/run
    - run: make audit
    - run: make cross-compile
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - run: make docker-build IMG=manager
    - run: |
        for program in manager kubectl-delegation notifier dedup-proxy finance-agent; do
          docker run --rm --entrypoint "/$program" manager --version
        done
  cluster:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version: "1.27"
        cache: true
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: helm/kind-action@ef37e7f390d99f746eb8b610417061a60e82a6cc # v1.14.0
      with:
        cluster_name: kind
    - run: |
        for target in manager test-agent; do
          docker build --target "$target" --tag "localhost/delegation-operator/$target:test" .
          kind load docker-image "localhost/delegation-operator/$target:test"
        done
        docker build --file examples/python-adk/Dockerfile --tag localhost/delegation-operator/python-adk:test .
        kind load docker-image localhost/delegation-operator/python-adk:test
    - run: KUBECONFIG=$HOME/.kube/config make test-cluster
