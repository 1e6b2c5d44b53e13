// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
)

// output prints objects as -o says.
type output struct {
	*genericclioptions.PrintFlags
	dryRun string
}

// newOutput returns the output flags of a command. done is the word printed after a name, such as "created".
func newOutput(done string) *output {
	return &output{PrintFlags: genericclioptions.NewPrintFlags(done).WithTypeSetter(scheme())}
}

func (o *output) bind(c *cobra.Command, dryRun bool) {
	o.AddFlags(c)
	if dryRun {
		c.Flags().StringVar(&o.dryRun, "dry-run", "none",
			"none, client or server: with client nothing is sent to the cluster, with server nothing is stored")
		completeFlag(c, "dry-run", completeValues("none", "client", "server"))
	}
	completeFlag(c, "output", completeValues("json", "yaml", "name"))
}

// isForProgram reports whether the output is for a program.
func (o *output) isForProgram() bool { return *o.OutputFormat != "" }

// check refuses a dry run or an output that does not exist, before anything is done.
func (o *output) check() error {
	switch o.dryRun {
	case "", "none", "client", "server":
		_, err := o.ToPrinter()
		return err
	}
	return &compose.Error{Field: "--dry-run", Problem: fmt.Sprintf("there is no %q", o.dryRun),
		Remedy: "give none, client or server"}
}

func (o *output) isClientDryRun() bool { return o.dryRun == "client" }

// create returns the options of a create request.
func (o *output) create() []client.CreateOption {
	if o.dryRun == "server" {
		return []client.CreateOption{client.DryRunAll}
	}
	return nil
}

func (o *output) patch() []client.PatchOption {
	if o.dryRun == "server" {
		return []client.PatchOption{client.DryRunAll}
	}
	return nil
}

// printObject prints an object in the chosen format.
func (p *plugin) printObject(o *output, object runtime.Object) error {
	switch o.dryRun {
	case "client":
		_ = o.Complete("%s (dry run)") // sets a suffix, and always returns nil
	case "server":
		_ = o.Complete("%s (server dry run)") // as above
	}
	printer, err := o.ToPrinter()
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := printer.PrintObj(object, &text); err != nil {
		return err
	}
	out := p.cleanForTerminal(text.String())
	if *o.OutputFormat == "json" {
		out = escapeControls(text.String())
	}
	_, err = p.Out.Write([]byte(out))
	return err
}

// cleanForTerminal removes control characters if the output is a terminal. A pipe gets the text unchanged.
func (p *plugin) cleanForTerminal(text string) string {
	if !p.terminal.Is {
		return text
	}
	return agent.CleanText(text)
}

// escapeControls escapes the characters of a JSON text that a terminal would interpret.
func escapeControls(text string) string {
	var out strings.Builder
	for _, r := range text {
		if r > 0x7e && (unicode.IsControl(r) || unicode.Is(unicode.Cf, r)) && r <= 0xffff {
			fmt.Fprintf(&out, `\u%04x`, r)
			continue
		}
		out.WriteRune(r)
	}
	return out.String()
}

func (p *plugin) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(p.Out, format, args...)
}

// note prints a line to standard error.
func (p *plugin) note(format string, args ...any) {
	_, _ = fmt.Fprintf(p.ErrOut, format+"\n", args...)
}

// askConfirmation asks the user for permission to send, unless --yes was given.
func (p *plugin) askConfirmation(ctx context.Context, prompt string, yes bool) error {
	if yes {
		return nil
	}
	_, _ = fmt.Fprint(p.ErrOut, prompt+" [y/N] ")
	done := make(chan error, 1)
	go func() { // an interrupt doesn't end the read
		line, err := bufio.NewReader(p.In).ReadString('\n')
		switch answer := strings.ToLower(strings.TrimSpace(line)); {
		case answer == "y" || answer == "yes":
			done <- nil
		case err != nil:
			done <- errors.New("nothing was sent: there is no input to confirm it; --yes skips the confirmation")
		default:
			done <- errors.New("nothing was sent")
		}
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
