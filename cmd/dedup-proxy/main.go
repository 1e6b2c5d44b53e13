// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command dedup-proxy is a reverse proxy that makes an A2A agent safe to retry: a repeated message returns the
// result of its first copy.
package main

import (
	"context"
	"crypto/tls"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	sqlitedriver "modernc.org/sqlite"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
	"github.com/delegation-dev/delegation-operator/internal/httpserver"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/postgres"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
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

// clientLimits keeps worst-case headers to about half of the 512 MiB that the sample manifests allow.
var clientLimits = httpserver.Limits{Connections: 512, HeaderBytes: 16 << 10}

func main() {
	// This ballast takes no physical memory. Without it the heap is so small that Go collects garbage every few
	// messages. A higher GOGC would also multiply the heap of large messages.
	defer runtime.KeepAlive(make([]byte, 16<<20))
	_, _ = memlimit.Set() // it fails outside a container
	// fdatasync is as durable as fsync and faster. The call fails on systems that only have fsync.
	_, _ = sqlitedriver.Fdatasync(true)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stderr); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "dedup-proxy:", err)
		os.Exit(1)
	}
}

// run serves until ctx ends. It returns nil after an orderly shutdown.
func run(ctx context.Context, args []string, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	slog.SetDefault(slog.New(slog.NewJSONHandler(stderr, &slog.HandlerOptions{Level: o.logLevel})))
	o.Table.Logger = slog.Default()
	if o.Principal, err = o.newPrincipalFunc(ctx); err != nil {
		return err
	}
	if o.Transport, err = o.newTransport(); err != nil {
		return err
	}
	db, err := o.openDatabase(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("--store, --store-file: %w", err)
	case db == nil:
		slog.Warn("With --store=memory a restart forgets all messages")
		o.Table.Store = dedup.NewMemory()
	default:
		defer func() { _ = db.Close() }() // every write is committed
		if o.Table.Store, err = dedup.NewSQL(ctx, db); err != nil {
			return fmt.Errorf("--store: %w", err)
		}
	}
	go o.Table.Sweep(ctx)
	registry := prometheus.NewRegistry()
	o.Registry = registry

	admin := map[string]*http.ServeMux{o.metrics: {}, o.probes: {}} // one entry if they share the address
	admin[o.metrics].Handle("GET /metrics",
		promhttp.HandlerFor(prometheus.Gatherers{registry, prometheus.DefaultGatherer}, promhttp.HandlerOpts{}))
	admin[o.probes].HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	admin[o.probes].HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
		defer cancel()
		if err := o.Table.Store.Delete(ctx, dedup.Key{}, "readiness"); err != nil { // a write that matches no row
			slog.Warn("Not ready", "error", err)
			http.Error(w, "the deduplication table is unavailable", http.StatusServiceUnavailable)
		}
	})
	delete(admin, "0")
	return o.serve(ctx, admin, stderr)
}

// serve runs the proxy and the admin pages. At the end it waits for forwarded messages, to record their outcomes.
func (o *options) serve(ctx context.Context, admin map[string]*http.ServeMux, stderr io.Writer) error {
	failed := make(chan error, len(admin)+1)
	for address, mux := range admin {
		server, _, err := startServer(ctx, address, mux, nil, httpserver.ProbeLimits, failed)
		if err != nil {
			return fmt.Errorf("--metrics-bind-address, --health-probe-bind-address: %w", err)
		}
		defer func() { _ = server.Close() }()
	}
	config, err := o.newServerTLS()
	if err != nil {
		return err
	}
	proxy := dedupproxy.New(ctx, o.Config)
	server, url, err := startServer(ctx, o.listen, proxy, config, clientLimits, failed)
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
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.drainTimeout)
	defer cancel()
	if err := server.Shutdown(drain); err != nil {
		slog.Warn("The shutdown interrupts messages; their next copies cause lookups", "error", err)
	}
	proxy.Wait()
	return nil
}

// startServer returns a running server and its URL.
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
		scheme, listener = "https://", tls.NewListener(listener, config)
	}
	go func() { failed <- server.Serve(listener) }()
	return server, scheme + listener.Addr().String(), nil
}

// newTransport returns the transport to the agent. It ignores HTTP_PROXY and leaves compression to client and agent.
func (o *options) newTransport() (*http.Transport, error) {
	roots, err := loadCAs("--upstream-ca", o.upstreamCA)
	return &http.Transport{
		DialContext:         (&net.Dialer{Timeout: o.connectTimeout}).DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: roots},
		TLSHandshakeTimeout: o.connectTimeout,
		MaxIdleConnsPerHost: 256,
		// Some servers close idle connections after 5 seconds, which fails a request written at that moment.
		IdleConnTimeout:        3 * time.Second,
		MaxResponseHeaderBytes: 256 << 10,
		ForceAttemptHTTP2:      true,
		DisableCompression:     true,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: 15 * time.Second},
	}, err
}

// openDatabase returns nil for --store=memory. Errors omit the location, which may hold a password.
func (o *options) openDatabase(ctx context.Context) (*sql.DB, error) {
	location := o.store
	if o.storeFile != "" {
		data, err := os.ReadFile(o.storeFile)
		if err != nil {
			return nil, err
		}
		location = strings.TrimSpace(string(data))
	}
	switch kind, path, _ := strings.Cut(location, ":"); {
	case kind == "sqlite" && path != "":
		return sqlite.Open(ctx, strings.TrimPrefix(path, "//"))
	case kind == "postgres", kind == "postgresql":
		return postgres.Open(location)
	case location == "memory":
		return nil, nil
	}
	return nil, errors.New("the value must be sqlite:PATH, postgres://… or memory")
}
