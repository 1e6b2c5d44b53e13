# A job that signs a release must not use this action: whoever can write to the cache could change what is signed.
name: Go build cache
description: Restores Go's build cache, and saves it after the job if Go or a dependency has changed.
inputs:
  name:
    description: Identifies what the job builds. A job without a cache of its own starts from that of .ci/run.
    default: ci
runs:
  using: composite
  steps:
  - id: go
    shell: bash
    run: echo "version=$(go env GOVERSION)" >>"$GITHUB_OUTPUT"
  - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
    with:
      path: ~/.cache/go-build
      key: ${{ steps.go.outputs.version }}/${{ inputs.name }}/${{ hashFiles('**/go.sum') }}
      restore-keys: |
        ${{ steps.go.outputs.version }}/${{ inputs.name }}/
        ${{ steps.go.outputs.version }}/ci/
