// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

const (
	// maxSignalDelay is how much later than the agent's preStop hook the proxy may get its SIGTERM.
	maxSignalDelay = 10 * time.Second
	// adminShutdownTimeout is how long the response to that hook may take.
	adminShutdownTimeout = time.Second
)

// preStopHook serves the agent's preStop hook, which delays the agent's SIGTERM until its tasks have drained.
// It only waits, because anyone can call it.
type preStopHook struct {
	terminating <-chan struct{}
	drained     <-chan struct{}
}

// ServeHTTP implements http.Handler.
func (h preStopHook) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	select {
	case <-h.terminating:
	case <-r.Context().Done():
		return
	case <-time.After(maxSignalDelay):
		return // the kubelet is restarting only the agent's container, as after a failed liveness probe
	}

	select {
	case <-h.drained:
	case <-r.Context().Done():
	}
}

// drainTasks waits until clients have fetched the results of the agent's tasks.
func (o *options) drainTasks(proxy *dedupproxy.Proxy) {
	if o.DrainTasks == 0 {
		return
	}

	slog.Info("Refusing new tasks, and waiting for the open ones", "limit", o.DrainTasks.String())
	finished := proxy.Drain()
	if !finished {
		slog.Warn("Shutting down with open tasks; increase --drain-tasks")
	}
}

// drainCalls waits for in-flight messages, so that their outcomes are recorded.
func (o *options) drainCalls(ctx context.Context, server *http.Server, proxy *dedupproxy.Proxy) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.drainTimeout)
	defer cancel()

	if err := server.Shutdown(ctx); err != nil {
		slog.Warn("Shutting down with messages in flight; retries will cause lookups", "error", err)
	}
	proxy.Wait()
}

// stopAdminServer closes a server after the preStop hook has received its response.
func stopAdminServer(ctx context.Context, server *http.Server) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminShutdownTimeout)
	defer cancel()

	_ = server.Shutdown(ctx)
	_ = server.Close()
}
