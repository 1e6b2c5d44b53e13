# One image contains all programs. It runs the manager, unless the container sets another command.
# make audit and make release read their Go version from the next line.
ARG BUILDER_IMAGE=docker.io/library/golang:1.27.5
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

# Only make test-cluster uses this image. It isn't released.
FROM source AS build-test-agent
RUN --mount=type=cache,target=/root/.cache go build -ldflags="$LDFLAGS" -o /out/test-agent ./test/e2e/agent
FROM base AS test-agent
COPY --from=build-test-agent /out/test-agent /
ENTRYPOINT ["/test-agent"]

FROM source AS build
RUN --mount=type=cache,target=/root/.cache \
    go build -ldflags="$LDFLAGS" -o /out/ \
        ./cmd/manager ./cmd/kubectl-delegation ./cmd/dedup-proxy ./examples/finance/cmd/finance-agent && \
    go -C cmd/notifier build -ldflags="$LDFLAGS" -o /out/ .

# The last stage is the default target.
FROM base AS manager
COPY --from=build /out/ /
ENTRYPOINT ["/manager"]
