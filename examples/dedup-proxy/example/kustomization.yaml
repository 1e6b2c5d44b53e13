# The finance agent with the proxy as its sidecar.
resources:
- finance.yaml
components:
- ../sidecar
