# These targets can find something new without a commit: the simulations get new seeds, audit new advisories,
# and the Python package new releases of its frameworks.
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
        - test-python-latest
    uses: ./.github/workflows/make.yaml
    with:
      target: ${{ matrix.target }}
