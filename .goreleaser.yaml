# The plugin's archives and its krew manifest. hack/release.sh runs this as a snapshot, since it signs all files together.
version: 2
project_name: kubectl-delegation
dist: dist/plugin
snapshot:
  version_template: "{{ .Env.VERSION }}"
release:
  github: {owner: delegation-dev, name: delegation-operator}
builds:
- main: ./cmd/kubectl-delegation
  env: [CGO_ENABLED=0]
  ldflags: -s -w -X github.com/delegation-dev/delegation-operator/internal/version.release=v{{ .Version }}
  targets: [linux_amd64, linux_arm64, darwin_amd64, darwin_arm64, windows_amd64]
archives:
- name_template: "{{ .ProjectName }}_{{ .Os }}_{{ .Arch }}"
  files: [LICENSE]
krews:
- name: delegation
  repository: {owner: kubernetes-sigs, name: krew-index}
  skip_upload: true
  url_template: https://github.com/delegation-dev/delegation-operator/releases/download/v{{ .Version }}/{{ .ArtifactName }}
  homepage: https://github.com/delegation-dev/delegation-operator
  short_description: Delegate work to A2A agents
  description: |
    Creates Delegations, which the delegation operator sends to A2A agents.
    Shows their progress, replies to the agents' questions and saves results.
  caveats: The cluster needs the delegation operator.
