# Two replicas of the proxy in front of the Service of an agent, on PostgreSQL.
# The URL of the database is in a Secret:
#
#   kubectl create secret generic dedup-proxy-store \
#     --from-literal=store='postgres://dedup:…@postgres/dedup?sslmode=verify-full'
#   kubectl apply -k examples/dedup-proxy/deployment
#
# Set the agent, the issuer and the public URL in an overlay.
resources:
- deployment.yaml
- service.yaml
- disruption.yaml
