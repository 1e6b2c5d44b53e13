// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command dedup-proxy is a reverse proxy that makes an A2A agent safe to retry: a duplicate message returns the result
// of the original.
package main

import (
	"context"
	"crypto/tls"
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
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/client_golang/prometheus"
	sqlitedriver "modernc.org/sqlite"
)

func main() {
	// The ballast takes no physical memory. Without it, the heap is so small that Go collects garbage every few
	// messages. A higher GOGC would also multiply the memory that large messages take.
	ballast := make([]byte, 16<<20)
	defer runtime.KeepAlive(ballast)
	_, _ = memlimit.Set() // fails outside a container

	// fdatasync is as durable as fsync and faster. The call fails on systems that only have fsync.
	_, _ = sqlitedriver.Fdatasync(true)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	err := run(ctx, os.Args[1:], os.Stderr)
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "dedup-proxy:", err)
		os.Exit(1)
	}
}

// run serves until ctx is canceled. It returns nil after a graceful shutdown.
func run(ctx context.Context, args []string, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	slog.SetDefault(slog.New(slog.NewJSONHandler(stderr, &slog.HandlerOptions{Level: o.logLevel})))

	o.Namespaces, err = o.servedNamespaces(os.Getenv, os.DirFS("/"))
	if err != nil {
		return err
	}
	if o.Namespaces != nil {
		slog.Info("Serving only the RemoteAgents of some namespaces", "namespaces", o.Namespaces)
	}

	o.Principal, err = o.newPrincipalFunc(ctx)
	if err != nil {
		return err
	}

	o.Transport, err = o.newTransport()
	if err != nil {
		return err
	}

	store, closeStore, err := o.openStore(ctx)
	if err != nil {
		return fmt.Errorf("--store, --store-file: %w", err)
	}
	defer closeStore()

	o.Table.Store = store
	o.Table.Logger = slog.Default()
	go o.Table.Sweep(ctx)

	registry := prometheus.NewRegistry()
	o.Registry = registry

	return o.serve(ctx, registry, stderr)
}

// newTransport returns the transport to the agent. It ignores HTTP_PROXY and leaves compression to client and agent.
func (o *options) newTransport() (*http.Transport, error) {
	roots, err := loadCAs(o.upstreamCA)
	if err != nil {
		return nil, fmt.Errorf("--upstream-ca: %w", err)
	}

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
	}, nil
}
