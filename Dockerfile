# Build one image with --target manager, ui, notifier, dedup-proxy or finance-agent.
# make audit and make release read their Go version from the next line.
ARG BUILDER_IMAGE=docker.io/library/golang:1.26.12
ARG BASE_IMAGE=gcr.io/distroless/static:nonroot

# Go cross-compiles, so no stage needs emulation.
FROM --platform=$BUILDPLATFORM $BUILDER_IMAGE AS source
WORKDIR /workspace
COPY go.mod go.sum ./
COPY pkg/idempotency/go.mod pkg/idempotency/
RUN go mod download
COPY . .
ARG TARGETARCH
ARG VERSION=dev
ENV CGO_ENABLED=0 GOARCH=$TARGETARCH \
    LDFLAGS="-s -w -X github.com/delegation-dev/delegation-operator/internal/version.release=$VERSION"

# Without --platform, buildah 1.28 keeps the platform of the previous stage.
FROM --platform=$TARGETPLATFORM $BASE_IMAGE AS base
ARG VERSION=dev
ARG REVISION=unknown
LABEL org.opencontainers.image.source=https://github.com/delegation-dev/delegation-operator \
      org.opencontainers.image.licenses=Apache-2.0 \
      org.opencontainers.image.version=$VERSION \
      org.opencontainers.image.revision=$REVISION
COPY LICENSE /LICENSE
USER 65532:65532

FROM source AS build-finance-agent
RUN --mount=type=cache,target=/root/.cache go build -ldflags="$LDFLAGS" -o /out/ ./examples/finance/cmd/finance-agent
FROM base AS finance-agent
COPY --from=build-finance-agent /out/finance-agent /
ENTRYPOINT ["/finance-agent"]

# Only make test-cluster uses this image. It isn't released.
FROM source AS build-test-agent
RUN --mount=type=cache,target=/root/.cache go build -ldflags="$LDFLAGS" -o /out/test-agent ./test/e2e/agent
FROM base AS test-agent
COPY --from=build-test-agent /out/test-agent /
ENTRYPOINT ["/test-agent"]

FROM source AS build-dedup-proxy
RUN --mount=type=cache,target=/root/.cache go build -ldflags="$LDFLAGS" -o /out/ ./cmd/dedup-proxy
FROM base AS dedup-proxy
COPY --from=build-dedup-proxy /out/dedup-proxy /
ENTRYPOINT ["/dedup-proxy"]

FROM source AS build-notifier
RUN --mount=type=cache,target=/root/.cache go -C cmd/notifier build -ldflags="$LDFLAGS" -o /out/ .
FROM base AS notifier
COPY --from=build-notifier /out/notifier /
ENTRYPOINT ["/notifier"]

FROM source AS build-ui
RUN --mount=type=cache,target=/root/.cache go build -ldflags="$LDFLAGS" -o /out/ ./cmd/kubectl-delegation
FROM base AS ui
COPY --from=build-ui /out/kubectl-delegation /
ENTRYPOINT ["/kubectl-delegation", "ui"]

# The last stage is the default target.
FROM source AS build-manager
RUN --mount=type=cache,target=/root/.cache go build -ldflags="$LDFLAGS" -o /out/ ./cmd/manager
FROM base AS manager
COPY --from=build-manager /out/manager /
ENTRYPOINT ["/manager"]
