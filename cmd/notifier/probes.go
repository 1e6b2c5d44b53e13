// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

const probeTimeout = 10 * time.Second

// serveProbes serves /readyz until the process exits. It does nothing if the address is "0".
func serveProbes(ctx context.Context, address string, ready func() bool) error {
	if address == "0" {
		return nil
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("--health-probe-bind-address: %w", err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !ready() {
			http.Error(w, "the notifier hasn't listed the Delegations yet", http.StatusServiceUnavailable)
		}
	})

	server := &http.Server{Handler: mux, ReadTimeout: probeTimeout, WriteTimeout: probeTimeout}
	listener = httpserver.Limit(server, listener, httpserver.ProbeLimits)
	go func() { _ = server.Serve(listener) }() // after an error the readiness probe fails

	return nil
}
