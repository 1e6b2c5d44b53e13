# These targets can find something new without a commit: the simulations get new seeds, and audit new advisories.
name: Nightly
on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  suites:
    strategy:
      fail-fast: false
      matrix:
        target:
        - test-simulation
        - audit
    uses: ./.github/workflows/make.yaml
    with:
      target: ${{ matrix.target }}
