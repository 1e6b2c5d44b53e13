// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command finance-agent is an A2A 1.0 agent that reconciles a month's ledger with the bank statement. The demo and the
// tests use it, so flags can make it misbehave.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "finance-agent:", err)
		os.Exit(1)
	}
}

// run serves until ctx is done. It doesn't drain: clients retry their calls, and the next process resumes the tasks.
func run(ctx context.Context) error {
	opts, err := parseOptions(os.Args[1:])
	if err != nil {
		return err
	}

	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: opts.logLevel})))

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", opts.address)
	if err != nil {
		return err
	}

	agent, err := server.New(ctx, opts.agent)
	if err != nil {
		return err
	}

	if err := httpserver.Announce("http://"+listener.Addr().String(), opts.addressFile, os.Stderr); err != nil {
		return err
	}

	httpServer := &http.Server{Handler: agent, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { _ = httpServer.Close() })
	if err := httpServer.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}

	return agent.Close()
}
