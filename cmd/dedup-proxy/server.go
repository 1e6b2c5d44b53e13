// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
	"github.com/delegation-dev/delegation-operator/internal/httpserver"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// None of these timeouts includes the time spent waiting for the agent, so blocking sends and streams are unaffected.
const (
	readHeaderTimeout = 10 * time.Second
	// readTimeout covers a whole request, including the time that a large body waits for memory.
	readTimeout = time.Minute
	// writeTimeout applies to each write, and disconnects a client that has stopped reading.
	writeTimeout = 30 * time.Second
	idleTimeout  = 2 * time.Minute
)

const (
	readinessTimeout = 2 * time.Second
	// disabledAddress is the bind address that turns off metrics or probes, as in controller-runtime.
	disabledAddress = "0"
)

// clientLimits keeps worst-case headers to about half of the 512 MiB that the sample manifests allow.
var clientLimits = httpserver.Limits{Connections: 512, HeaderBytes: 16 << 10}

// serve runs the proxy and the admin endpoints until ctx is canceled or a server fails.
func (o *options) serve(ctx context.Context, registry prometheus.Gatherer, stderr io.Writer) error {
	// The proxy outlives ctx while the agent's tasks drain.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	admin := o.adminHandlers(registry, preStopHook{terminating: ctx.Done(), drained: running.Done()})
	failed := make(chan error, len(admin)+1)
	for address, mux := range admin {
		server, _, err := startServer(ctx, address, mux, nil, httpserver.ProbeLimits, failed)
		if err != nil {
			return fmt.Errorf("--metrics-bind-address, --health-probe-bind-address: %w", err)
		}
		defer stopAdminServer(ctx, server)
	}

	tlsConfig, err := o.newServerTLS()
	if err != nil {
		return err
	}

	proxy := dedupproxy.New(running, o.Config)
	server, url, err := startServer(ctx, o.listenAddress, proxy, tlsConfig, clientLimits, failed)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	defer func() { _ = server.Close() }()

	if err := httpserver.Announce(url, o.addressFile, stderr); err != nil {
		return err
	}

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		o.drainTasks(proxy)
		stop()
		o.drainCalls(ctx, server, proxy)
		return nil
	}
}

// startServer returns a running server and its URL. When the server stops, it sends the error to failed.
func startServer(
	ctx context.Context, address string, handler http.Handler, config *tls.Config, limits httpserver.Limits,
	failed chan<- error,
) (*http.Server, string, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, "", err
	}

	server := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          slog.NewLogLogger(slog.Default().Handler(), slog.LevelDebug),
	}
	listener = httpserver.Limit(server, listener, limits)
	listener = httpserver.WithWriteTimeout(listener, writeTimeout)

	scheme := "http://"
	if config != nil {
		scheme = "https://"
		listener = tls.NewListener(listener, config)
	}

	go func() { failed <- server.Serve(listener) }()
	return server, scheme + listener.Addr().String(), nil
}

// adminHandlers returns the metrics and probe handlers by bind address. The two may share an address.
func (o *options) adminHandlers(registry prometheus.Gatherer, hook preStopHook) map[string]*http.ServeMux {
	muxes := map[string]*http.ServeMux{o.metricsAddress: {}, o.probeAddress: {}}

	gatherers := prometheus.Gatherers{registry, prometheus.DefaultGatherer}
	muxes[o.metricsAddress].Handle("GET /metrics", promhttp.HandlerFor(gatherers, promhttp.HandlerOpts{}))
	muxes[o.probeAddress].HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	muxes[o.probeAddress].HandleFunc("GET /readyz", o.serveReadiness)
	muxes[o.probeAddress].Handle("GET /drained", hook)

	delete(muxes, disabledAddress)
	return muxes
}

// serveReadiness checks that the table is writable, with a delete that matches no row.
func (o *options) serveReadiness(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readinessTimeout)
	defer cancel()

	if err := o.Table.Store.Delete(ctx, dedup.Key{}, "readiness"); err != nil {
		slog.Warn("Not ready", "error", err)
		http.Error(w, "the deduplication table is unavailable", http.StatusServiceUnavailable)
	}
}
