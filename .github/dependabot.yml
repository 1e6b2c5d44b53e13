# One pull request per ecosystem, because the Kubernetes modules have to be updated together.
version: 2
updates:
- package-ecosystem: gomod
  directories: [/, /cmd/notifier, /hack/tools/*] # pkg/idempotency keeps the oldest versions that it supports
  schedule: {interval: weekly}
  groups:
    gomod: {patterns: ["*"]}
- package-ecosystem: github-actions
  directories: [/]
  schedule: {interval: monthly}
  groups:
    github-actions: {patterns: ["*"]}
- package-ecosystem: npm
  directories: [/examples/*, /test/integration/web, /test/interop/*]
  schedule: {interval: monthly}
  groups:
    npm: {patterns: ["*"]}
- package-ecosystem: pip
  directories: [/examples/python]
  schedule: {interval: monthly}
  groups:
    pip: {patterns: ["*"]}
