// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package cli implements kubectl delegation. It reads and writes objects and leaves the sending to the operator.
//
// It builds on the packages in internal/view: state derives exit codes and next steps, screen formats output, and
// compose builds jobs, replies and decisions. Its own subpackages don't depend on commands or flags: probe tests an
// agent, and portforward reaches a Service from outside the cluster.
package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/version"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// plugin holds the state that all commands share. A process runs one command, so common flags have one field each.
type plugin struct {
	genericiooptions.IOStreams
	// prompt builds every command that the plugin suggests. It is set by connect.
	prompt state.Prompt
	// hasReadStdin is true once a "-" argument has consumed standard input.
	hasReadStdin bool
	// listings holds the lists that the command has read, by their field selector or under selectionKey.
	listings map[string]listing

	flags  *genericclioptions.ConfigFlags
	output *genericclioptions.PrintFlags
	// wide is true for -o wide, which the object printers don't support.
	wide          bool
	noHeaders     bool
	dryRun        string
	selection     selection
	allNamespaces bool
	yes           bool
	// wait and timeout are --wait and --timeout.
	wait    bool
	timeout time.Duration

	// The remaining fields are set by connect.
	client client.WithWatch
	// tables reads Delegations as a table, which the client can't.
	tables rest.Interface
	// writer is the client, as a dry run if the user asked for one.
	writer           client.Client
	namespace        string
	hasNamespaceFlag bool
	// inCluster is true if the plugin runs in a pod of the cluster that it talks to.
	inCluster bool
}

// Run executes a command line without the program's name, and returns the exit code. flags receives kubectl's global
// flags, and connects to the cluster.
func Run(
	ctx context.Context, args []string, flags *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams,
) int {
	p := newPlugin(flags, streams)
	root := p.command(args)

	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}

	if code, ok := errors.AsType[exitError](err); ok {
		return int(code)
	}
	if ctx.Err() != nil {
		return int(state.Interrupted)
	}

	root.PrintErrln("error:", textutil.Clean(p.explain(err).Error())) // it may quote an agent
	return int(state.Error)
}

func newPlugin(flags *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *plugin {
	output := genericclioptions.NewPrintFlags("").WithTypeSetter(getScheme())
	return &plugin{IOStreams: streams, flags: flags, output: output, listings: map[string]listing{}}
}

func (p *plugin) command(commandLine []string) *cobra.Command {
	root := &cobra.Command{
		Use:               "delegation",
		Short:             "Delegate work to A2A agents",
		Long:              rootHelp,
		Example:           rootExample,
		Version:           version.String(),
		Annotations:       map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl delegation"},
		SilenceUsage:      true,
		SilenceErrors:     true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}

	root.PersistentPreRunE = func(c *cobra.Command, args []string) error { return p.checkInput(c, args, commandLine) }

	root.SetArgs(commandLine)
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(p.In)
	root.SetOut(p.Out)
	root.SetErr(p.ErrOut)
	addGlobalFlags(root, p.flags)

	addGroup(root, "Get started:", p.agent(), p.create(), p.check())
	addGroup(root, "Follow jobs:", p.get(), p.watch(), p.describe(), p.logs(), p.result(), p.artifacts(), p.ui())
	addGroup(root, "Act on jobs:", p.reply(), p.refine(), p.retry(), p.cancel(), p.resolve(), p.prune())
	root.AddCommand(
		p.removeFinalizers(),
		&cobra.Command{
			Use:   "version",
			Short: "Print the version of the plugin",
			Args:  cobra.NoArgs,
			Run:   func(*cobra.Command, []string) { p.printf("%s\n", root.Version) },
		},
		&cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: exitCodesHelp},
		&cobra.Command{Use: "completion", Short: "How to set up shell completion", Long: completionHelp},
	)

	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see '%s --help'", err, c.CommandPath())
	})
	return root
}

func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, c := range commands {
		c.GroupID = title
		root.AddCommand(c)
	}
}

// addGlobalFlags adds kubectl's global flags. Like kubectl, the plugin lists them only in the help topic "options".
func addGlobalFlags(root *cobra.Command, config *genericclioptions.ConfigFlags) {
	config.AddFlags(root.PersistentFlags())
	root.AddCommand(&cobra.Command{
		Use:   "options",
		Short: "The global flags of kubectl, such as -n and --context",
		Long:  "Every command takes these flags of kubectl:\n\n" + root.PersistentFlags().FlagUsages(),
	})

	usage := strings.NewReplacer(
		globalFlagsHelp, `"kubectl delegation options" lists the global flags, such as -n and --context.`,
		".LocalFlags.", ".LocalNonPersistentFlags.")
	root.SetUsageTemplate(usage.Replace(root.UsageTemplate()))
}

// action returns a command's RunE. It checks the number of arguments and -o, and connects. A negative most means no
// limit.
func (p *plugin) action(
	least, most int, run func(context.Context, []string) error,
) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if err := p.validateArgs(c, args, least, most); err != nil {
			return err
		}

		if err := p.parseOutput(c); err != nil {
			return err
		}
		if err := p.connect(); err != nil {
			return err
		}
		return run(c.Context(), args)
	}
}

func (p *plugin) validateArgs(c *cobra.Command, args []string, least, most int) error {
	switch {
	case len(args) == 0 && least > 0:
		return fmt.Errorf("the name is missing: %s", c.UseLine())
	case len(args) < least:
		return fmt.Errorf("an argument is missing: %s", c.UseLine())
	case most >= 0 && len(args) > most:
		return fmt.Errorf("unexpected argument %q; quote texts that contain spaces, and see --help: %s",
			args[most], c.UseLine())
	case len(args) > 0 && p.selectsWithoutNames():
		return errors.New("names can't be combined with -l, -A or --all")
	}
	return nil
}

func (p *plugin) selectsWithoutNames() bool {
	return p.selection.labels != "" || p.selection.all || p.allNamespaces
}

// bindChoice adds a flag that takes one of the given values.
func bindChoice(c *cobra.Command, to *string, name, short, usage string, values ...string) {
	c.Flags().FuncP(name, short, usage+": "+strings.Join(values, ", "), func(given string) (err error) {
		*to, err = parseChoice(given, values)
		return err
	})
	utilruntime.Must(c.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(values, noFiles)))
}

// parseChoice returns the value that matches, ignoring case.
func parseChoice(given string, values []string) (string, error) {
	for _, value := range values {
		if strings.EqualFold(given, value) {
			return value, nil
		}
	}
	return "", errors.New("use one of " + strings.Join(values, ", "))
}

// bindWrite adds the flags of a command that writes objects.
func (p *plugin) bindWrite(c *cobra.Command) {
	p.output.AddFlags(c)
	bindChoice(c, &p.dryRun, "dry-run", "", "only show what would be written", "none", "client", "server")
}

// bindWait adds --wait and --timeout.
func (p *plugin) bindWait(c *cobra.Command, usage string) {
	c.Flags().BoolVar(&p.wait, "wait", false, usage)
	c.Flags().DurationVar(&p.timeout, "timeout", 0, "time limit for --wait; none by default")
	markFlagRequires(c, "timeout", "wait")
}

func (p *plugin) isDryRun() bool { return p.dryRun == "client" || p.dryRun == "server" }
