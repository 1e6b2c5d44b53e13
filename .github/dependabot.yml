# One pull request per ecosystem, because the Kubernetes modules have to be updated together.
version: 2
updates:
- package-ecosystem: gomod
  directories: [/, /cmd/notifier, /hack/tools/*] # pkg/idempotency keeps the oldest versions that it supports
  schedule: {interval: weekly}
  groups:
    gomod: {patterns: ["*"]}
- package-ecosystem: github-actions
  directories: [/, /.github/actions/*]
  schedule: {interval: monthly}
  groups:
    github-actions: {patterns: ["*"]}
- package-ecosystem: npm
  directories: [/test/integration/web]
  schedule: {interval: monthly}
  groups:
    npm: {patterns: ["*"]}

# The tracked agents are the Python examples, ADK, LangGraph, Strands and kagent. The others keep their pinned versions.
# Each gets its own pull request, which the Frameworks workflow tests, so that one framework can't block the others.
- package-ecosystem: npm
  directory: /examples/adk
  schedule: {interval: monthly}
  groups: {adk: {patterns: ["*"]}}
- package-ecosystem: npm
  directory: /examples/strands
  schedule: {interval: monthly}
  groups: {strands: {patterns: ["*"]}}
# The Python examples get their frameworks through our package. Dependabot can't follow the path ./sdk/python in their
# requirements, so it updates only the package's ranges, and a maintainer then runs hack/lock-python.sh.
- package-ecosystem: uv
  directory: /sdk/python
  exclude-paths: [requirements.in, requirements.txt]
  schedule: {interval: monthly}
  groups:
    python-adk: {patterns: [google-adk]}
    python-langgraph: {patterns: ["lang*"]}
    python: {patterns: ["*"]}
- package-ecosystem: uv
  directory: /test/interop/python/adk-python
  schedule: {interval: monthly}
  groups: {adk-python: {patterns: ["*"]}}
- package-ecosystem: uv
  directory: /test/interop/python/kagent-adk
  schedule: {interval: monthly}
  groups: {kagent-adk: {patterns: ["*"]}}
- package-ecosystem: uv
  directory: /test/interop/python/kagent-langgraph
  schedule: {interval: monthly}
  groups: {kagent-langgraph: {patterns: ["*"]}}
- package-ecosystem: uv
  directory: /test/interop/python/langgraph
  schedule: {interval: monthly}
  groups: {langgraph: {patterns: ["*"]}}
- package-ecosystem: uv
  directory: /test/interop/python/strands-python
  schedule: {interval: monthly}
  groups: {strands-python: {patterns: ["*"]}}
