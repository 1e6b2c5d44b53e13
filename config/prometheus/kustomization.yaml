# Alerts for the Prometheus operator (monitoring.coreos.com). Add it to an overlay:
#
#   resources: [../prometheus]
#
# Scrape with honorLabels: true. The namespace label is that of the job or the RemoteAgent, not the pod's.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

namespace: delegation-operator-system

resources:
- rules.yaml
