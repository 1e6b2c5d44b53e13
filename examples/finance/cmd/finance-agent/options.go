// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"fmt"
	"log/slog"

	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/internal/version"
)

// options are the parsed command-line flags.
type options struct {
	address     string
	addressFile string
	logLevel    slog.Level
	agent       server.Config
}

func parseOptions(args []string) (*options, error) {
	o := &options{agent: server.Defaults()}

	flags := flag.NewFlagSet("finance-agent", flag.ExitOnError)
	flags.StringVar(&o.address, "listen", "127.0.0.1:0", "address to listen on; port 0 takes a free port")
	flags.StringVar(&o.addressFile, "address-file", "", "file to write the agent's URL to")
	flags.TextVar(&o.logLevel, "log-level", slog.LevelWarn, "lowest level to log: debug, info, warn or error")
	bindAgentFlags(flags, &o.agent)
	bindFaultFlags(flags, &o.agent.Faults)
	version.AddFlag(flags)

	_ = flags.Parse(args) // exits on errors
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q: write flags as --name=value", flags.Arg(0))
	}

	return o, nil
}

func bindAgentFlags(flags *flag.FlagSet, c *server.Config) {
	flags.StringVar(&c.DataDir, "data-dir", "", "directory for tasks, steps, messageIds and postings (default: memory)")
	flags.StringVar(&c.Token, "bearer-token", "", "token that callers must send (default: no authentication)")
	flags.BoolVar(&c.Dedup, "dedup", c.Dedup, "return the first copy's task for a repeated message")
	flags.DurationVar(&c.Retention, "retention", 0, "how long a messageId is remembered (default 72h)")
	flags.BoolVar(&c.History, "history", c.History, "show a task's messages in responses")
	flags.BoolVar(&c.Approval, "approval", c.Approval, "ask for approval of unusual adjustments")
	flags.BoolVar(&c.Push, "push", false, "send push notifications, also to private addresses")
	flags.DurationVar(&c.Delay, "delay", 0, "time from a message to the result or the question")
	flags.DurationVar(&c.ResumeDelay, "resume-delay", c.ResumeDelay, "time to cancel an interrupted task after a restart")
}

func bindFaultFlags(flags *flag.FlagSet, f *server.Faults) {
	flags.IntVar(&f.LoseResponses, "lose-responses", 0, "number of accepted messages whose response is lost")
	flags.IntVar(&f.FailAfterAccept, "fail-after-accept", 0, "number of accepted messages that get a 503")
	flags.DurationVar(&f.DelayResponse, "delay-response", 0, "time to hold back each response to SendMessage")
	flags.BoolVar(&f.DuplicateTasks, "duplicate-tasks", false, "promise deduplication in the card, but don't deduplicate")
	flags.IntVar(&f.CrashInStep, "crash-in-step", 0, "exit between this step's posting and its record; 5 or later")
	flags.BoolVar(&f.ClaimPayments, "claim-payments", false, `answer "Pay invoice N" with success, and pay nothing`)
	flags.Func("status-for", "HTTP error for a method's first N calls, or all with -1: `METHOD:CODE:N[:RETRY_AFTER]`",
		f.AddStatus)
	flags.Func("reject-first-with", "HTTP error for the first N messages: `CODE:N[:RETRY_AFTER]`",
		func(value string) error { return f.AddStatus("SendMessage:" + value) })
}
