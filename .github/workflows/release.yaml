name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  ci: # includes make audit
    uses: ./.github/workflows/ci.yaml
  weekly: # with all agents
    uses: ./.github/workflows/weekly.yaml
  release:
    needs: [ci, weekly]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
      id-token: write # for keyless signatures
    env:
      TAG: ${{ github.ref_name }}
    steps:
    - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
      with:
        persist-credentials: false
    - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
      with:
        go-version: "1.27"
        cache: false # what is signed is built from source
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    # buildah, helm, cosign and syft all read Docker's credentials.
    - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      env:
        GH_TOKEN: ${{ github.token }}
    - run: make release
      env:
        REGISTRY: ghcr.io/delegation-dev
        GOFLAGS: -trimpath
    - run: gh release create "$TAG" --verify-tag --notes-file dist/notes.md --prerelease="$PRERELEASE" dist/release/*
      env:
        GH_TOKEN: ${{ github.token }}
        PRERELEASE: ${{ contains(github.ref_name, '-') }}
    # Go finds the versions of a module in a subdirectory through tags with its path as the prefix.
    - run: gh api "repos/$GITHUB_REPOSITORY/git/refs" -f ref="refs/tags/pkg/idempotency/$TAG" -f sha="$(git rev-parse HEAD)"
      env:
        GH_TOKEN: ${{ github.token }}
