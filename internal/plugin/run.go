// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package plugin implements kubectl delegation. It reads and writes objects and leaves the sending to the operator.
// Only agent probe calls an agent.
//
// In its subpackages, state derives exit codes, screen formats output, compose builds manifests, save writes files,
// reply reads questions and creates replies, ui is the web page, and probe tests an agent.
package plugin

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
	"github.com/delegation-dev/delegation-operator/internal/version"
)

// Interrupted is the conventional exit code after SIGINT.
const Interrupted = 130

// Terminal is where the output goes.
type Terminal struct {
	// Is says that the output is a terminal.
	Is bool
	// Size returns columns and rows; false unless the output is a terminal that can rewrite lines.
	Size func() (columns, rows int, ok bool)
}

// plugin is what the commands share.
type plugin struct {
	genericiooptions.IOStreams
	flags    *genericclioptions.ConfigFlags
	terminal Terminal
	// called is how this program is called, such as kubectl delegation.
	called string
}

// Run executes a command line without the program's name, and returns the exit code.
func Run(ctx context.Context, called string, args []string, streams genericiooptions.IOStreams, terminal Terminal) int {
	root := command(called, streams, terminal)
	root.Version = version.String()
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	var e *exitError
	switch {
	case err == nil:
		return int(state.Done)
	case errors.As(err, &e):
		if e.err != nil {
			printError(streams, e.err)
		}
		return int(e.code)
	case ctx.Err() != nil:
		return Interrupted
	}
	printError(streams, err)
	return int(state.Error)
}

// printError prints an error without control characters, since it may quote an agent.
func printError(streams genericiooptions.IOStreams, err error) {
	_, _ = fmt.Fprintf(streams.ErrOut, "error: %s\n", agent.CleanText(err.Error()))
}

// exitError is an error with an exit code.
type exitError struct {
	code state.Code
	// err is printed unless it is nil.
	err error
}

func (e *exitError) Error() string { return fmt.Sprintf("exit code %d: %v", e.code, e.err) }

// exitWith returns the error for an exit code; nil for Done.
func exitWith(code state.Code) error {
	if code == state.Done {
		return nil
	}
	return &exitError{code: code}
}

// Called returns the command for a plugin's file: kubectl-dlg is "kubectl dlg".
func Called(path string) string {
	name := strings.TrimSuffix(filepath.Base(path), ".exe")
	if verb, ok := strings.CutPrefix(name, "kubectl-"); ok {
		return "kubectl " + strings.ReplaceAll(verb, "_", "-")
	}
	return name
}

const long = `Hand work to A2A agents, reply to their questions, and fetch their results.

A Delegation is one message to one agent. It is stored with its messageId before it is sent, so applying its
manifest again sends nothing.

Exit codes, of watch, of --wait and of get --exit-code:
  0    all completed
  1    the command failed
  2    a task failed, was rejected or canceled, or its message was not delivered
  3    an agent waits for a reply or for credentials
  4    the outcome is Unknown, and a person has to decide
  5    still in progress at the timeout
  6    blocked until a person corrects something, such as an agent's name, a token or a missing ConfigMap
  130  interrupted
If several apply, the first in the order 1, 2, 4, 6, 3, 5 counts.`

func command(called string, streams genericiooptions.IOStreams, terminal Terminal) *cobra.Command {
	p := &plugin{IOStreams: streams, flags: genericclioptions.NewConfigFlags(true), terminal: terminal, called: called}
	root := &cobra.Command{
		Use: "delegation", Short: "Hand work to A2A agents", Long: long,
		Annotations:  map[string]string{cobra.CommandDisplayNameAnnotation: called},
		SilenceUsage: true, SilenceErrors: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("there is no command %q: %s --help lists them", args[0], called)
			}
			return c.Help()
		},
		Args: cobra.ArbitraryArgs,
	}
	root.SetIn(streams.In)
	root.SetOut(streams.Out)
	root.SetErr(streams.ErrOut)
	p.flags.AddFlags(root.PersistentFlags())
	root.AddCommand(
		p.create(), p.reply(), p.refine(), p.cancel(), p.resolve(), p.retry(),
		p.get(), p.tree(), p.watch(), p.artifacts(), p.agent(), p.purge(), p.ui(),
	)
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w: %s --help lists the flags", err, c.CommandPath())
	})
	return root
}
