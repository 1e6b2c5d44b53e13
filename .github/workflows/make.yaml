# Runs one target of the Makefile for another workflow, with the Debian packages that the target needs.
name: Make
on:
  workflow_call:
    inputs:
      target:
        description: The target, followed by any variables.
        type: string
        required: true
permissions:
  contents: read
jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm
      options: --init --privileged # several targets create a network namespace, and test-release a container
    env:
      CI: "true" # a test fails if its tools are missing
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
        fetch-depth: ${{ startsWith(inputs.target, 'test-upgrade') && '0' || '1' }} # it builds earlier commits
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - run: git config --global --add safe.directory "$PWD"
    - uses: ./.github/actions/go-cache
      with:
        name: ${{ inputs.target }}
    - if: inputs.target == 'model'
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends spin
    - if: inputs.target == 'test-argocd' || startsWith(inputs.target, 'interop-python')
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends iproute2
    - if: inputs.target == 'test-browser'
      uses: actions/setup-node@a0853c24544627f65ddf259abe73b1d18a591444 # v5.0.0
      with:
        node-version: 26
    - if: inputs.target == 'test-browser'
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends chromium
    - if: inputs.target == 'test-release'
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends buildah docker-registry jq
    - if: inputs.target == 'test-faults'
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends jq prometheus-alertmanager webhook
    - if: inputs.target == 'interop-isolated'
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends iproute2 nginx
    - if: startsWith(inputs.target, 'test-kubernetes')
      run: apt-get update -qq && apt-get install -y -qq --no-install-recommends jq tinyproxy-bin
    # The date with six zeros leaves room for a night's seeds, so that no seed is played twice.
    - if: inputs.target == 'test-simulation'
      run: echo "SIMULATION_SEED=$(date -u +%Y%m%d)000000" | tee -a "$GITHUB_ENV"
    - run: make ${{ inputs.target }}
    # go test writes an input that breaks a fuzz target into the package.
    - if: failure() && inputs.target == 'fuzz'
      uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
      with:
        name: fuzz-inputs
        path: "**/testdata/fuzz"
