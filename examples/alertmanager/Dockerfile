# The operator's image has no shell, so the receiver copies the plugin from it.
ARG OPERATOR_IMAGE
FROM $OPERATOR_IMAGE AS operator

FROM docker.io/library/debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends jq webhook && rm -rf /var/lib/apt/lists/*
COPY --from=operator /kubectl-delegation /usr/local/bin/
USER 65532:65532
ENTRYPOINT ["webhook"]
