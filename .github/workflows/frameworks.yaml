# Runs the agents whose directories a pull request changes, or all of them if it changes a file that they share.
name: Frameworks
on:
  pull_request:
    paths:
    - examples/**
    - sdk/python/**
    - test/interop/python/**
permissions:
  contents: read
jobs:
  changed:
    strategy:
      fail-fast: false
      matrix:
        include:
        - {target: interop-frameworks, manifest: package.json}
        - {target: interop-python, manifest: requirements.in}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --init --privileged # interop-python creates a network namespace
    env:
      CI: "true" # a test fails if its tools are missing
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
        fetch-depth: 2 # the merge commit, and the base as its first parent
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - run: git config --global --add safe.directory "$PWD"
    - shell: bash
      run: |
        shared=(examples/scripted_model.py test/interop/python/shop.py)
        changed=()
        for directory in examples/* test/interop/python/*; do
          [[ -f "$directory/${{ matrix.manifest }}" ]] || continue
          sources=("$directory" "${shared[@]}")
          if grep -qF ./sdk/python "$directory/${{ matrix.manifest }}"; then
            sources+=(sdk/python)
          fi
          if ! git diff --quiet HEAD^ HEAD -- "${sources[@]}"; then
            changed+=("${directory##*/}")
          fi
        done
        echo "FRAMEWORKS=${changed[*]}" | tee -a "$GITHUB_ENV"
    # After a change of the package's ranges, the tests would otherwise pass with the old versions.
    - if: matrix.target == 'interop-python'
      run: hack/lock-python.sh && git diff --exit-code --ignore-matching-lines='^ *#'
    - if: env.FRAMEWORKS != ''
      uses: ./.github/actions/go-cache
      with:
        name: ${{ matrix.target }}
    - if: env.FRAMEWORKS != ''
      run: |
        apt-get update -qq && apt-get install -y -qq --no-install-recommends iproute2
        make ${{ matrix.target }}
