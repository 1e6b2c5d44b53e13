# A component for kustomizations that contain Delegations, schedules or RemoteAgents. When namePrefix, nameSuffix or a
# generator renames an object, Kustomize then also rewrites the references to it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
- references.yaml
