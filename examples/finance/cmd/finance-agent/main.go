// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command finance-agent is an A2A 1.0 agent that reconciles a month's ledger with the bank statement. The demo and the
// tests use it, so flags can make it misbehave.
package main

import (
	"context"
	"errors"
	"flag"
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
	"github.com/delegation-dev/delegation-operator/internal/version"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "finance-agent:", err)
		os.Exit(1)
	}
}

// run serves until ctx ends. It doesn't wait for open calls or tasks: clients retry, and the next process resumes.
func run(ctx context.Context) error {
	config, level := server.Defaults(), slog.LevelWarn
	flags := flag.NewFlagSet("finance-agent", flag.ExitOnError)
	address := flags.String("listen", "127.0.0.1:0", "address to listen on; port 0 takes a free port")
	addressFile := flags.String("address-file", "", "file to write the agent's URL to")
	flags.TextVar(&level, "log-level", level, "lowest level to log: debug, info, warn or error")
	bindFlags(flags, &config)
	version.AddFlag(flags)
	_ = flags.Parse(os.Args[1:]) // exits on errors
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: write flags as --name=value", flags.Arg(0))
	}
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", *address)
	if err != nil {
		return err
	}
	agent, err := server.New(ctx, config)
	if err != nil {
		return err
	}
	if err := httpserver.Announce("http://"+listener.Addr().String(), *addressFile, os.Stderr); err != nil {
		return err
	}
	httpServer := &http.Server{Handler: agent, ReadHeaderTimeout: 10 * time.Second}
	context.AfterFunc(ctx, func() { _ = httpServer.Close() })
	if err := httpServer.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return agent.Close()
}

func bindFlags(flags *flag.FlagSet, c *server.Config) {
	flags.StringVar(&c.DataDir, "data-dir", "", "directory for tasks, steps, messageIds and postings (default: memory)")
	flags.StringVar(&c.Token, "bearer-token", "", "token that callers must send (default: no authentication)")
	flags.BoolVar(&c.Dedup, "dedup", c.Dedup, "return the first copy's task for a repeated message")
	flags.DurationVar(&c.Retention, "retention", 0, "how long a messageId is remembered (default 72h)")
	flags.BoolVar(&c.History, "history", c.History, "show a task's messages in responses")
	flags.BoolVar(&c.Approval, "approval", c.Approval, "ask for approval of unusual adjustments")
	flags.BoolVar(&c.Push, "push", false, "send push notifications, also to private addresses")
	flags.DurationVar(&c.Delay, "delay", 0, "time from a message to the result or the question")

	f := &c.Faults
	flags.IntVar(&f.LoseResponses, "lose-responses", 0, "number of accepted messages whose response is lost")
	flags.IntVar(&f.FailAfterAccept, "fail-after-accept", 0, "number of accepted messages that get a 503")
	flags.DurationVar(&f.DelayResponse, "delay-response", 0, "time to hold back each response to SendMessage")
	flags.BoolVar(&f.DuplicateTasks, "duplicate-tasks", false, "promise deduplication in the card, but don't deduplicate")
	flags.IntVar(&f.CrashInStep, "crash-in-step", 0, "exit between this step's posting and its record; 5 or later")
	flags.Func("status-for", "HTTP error for a method's first N calls, or all with -1: `METHOD:CODE:N[:RETRY_AFTER]`",
		f.AddStatus)
	flags.Func("reject-first-with", "HTTP error for the first N messages: `CODE:N[:RETRY_AFTER]`",
		func(value string) error { return f.AddStatus("SendMessage:" + value) })
}
