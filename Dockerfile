# Build one program's image with --target manager, --target ui, --target dedup-proxy or --target finance-agent.
FROM golang:1.26 AS builder
ARG TARGETOS
ARG TARGETARCH
WORKDIR /workspace

# Dependencies change less often than the code: a layer of their own.
COPY go.mod go.sum ./
RUN go mod download

COPY api/ api/
COPY cmd/ cmd/
COPY controllers/ controllers/
COPY internal/ internal/
# The paths here are the same in every build, so that it needs no -trimpath. test/install runs this line, and looks at what
# comes of it.
RUN mkdir /out && CGO_ENABLED=0 GOOS=${TARGETOS:-linux} GOARCH=${TARGETARCH} \
    go build -ldflags="-s -w" -o /out/ ./cmd/...

FROM gcr.io/distroless/static:nonroot AS finance-agent
COPY --from=builder /out/finance-agent /finance-agent
USER 65532:65532
ENTRYPOINT ["/finance-agent"]

FROM gcr.io/distroless/static:nonroot AS ui
COPY --from=builder /out/kubectl-delegation /kubectl-delegation
USER 65532:65532
ENTRYPOINT ["/kubectl-delegation", "ui"]

# --target notifier: a module of its own, whose dependencies no other target needs.
FROM builder AS notifier-builder
ARG TARGETOS
ARG TARGETARCH
COPY notifier/ notifier/
RUN CGO_ENABLED=0 GOOS=${TARGETOS:-linux} GOARCH=${TARGETARCH} go -C notifier build -ldflags="-s -w" -o /out/ .

FROM gcr.io/distroless/static:nonroot AS notifier
COPY --from=notifier-builder /out/notifier /notifier
USER 65532:65532
ENTRYPOINT ["/notifier"]

# /var/lib/dedup-proxy is for a volume that the user may write, such as one for SQLite.
FROM gcr.io/distroless/static:nonroot AS dedup-proxy
COPY --from=builder /out/dedup-proxy /dedup-proxy
USER 65532:65532
ENTRYPOINT ["/dedup-proxy"]

# The last stage is what a build without --target makes.
FROM gcr.io/distroless/static:nonroot AS manager
COPY --from=builder /out/manager /manager
USER 65532:65532
ENTRYPOINT ["/manager"]
