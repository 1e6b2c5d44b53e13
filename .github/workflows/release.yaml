name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  ci: # includes make audit
    uses: ./.github/workflows/ci.yaml
  release:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
      id-token: write # for keyless signatures
    env:
      TAG: ${{ github.ref_name }}
    steps:
    - uses: actions/checkout@v5
      with:
        persist-credentials: false
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@v2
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
