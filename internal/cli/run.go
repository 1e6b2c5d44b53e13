// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package cli implements kubectl delegation. It reads and writes objects and leaves the sending to the operator.
//
// In its subpackages, state derives exit codes, screen formats output, compose builds replies and decisions,
// and ui is the web page.
package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/version"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// plugin is what the commands share. A process runs one command, so common flags have one field each.
type plugin struct {
	genericiooptions.IOStreams
	prompt state.Prompt
	// hasReadStdin says that an argument "-" has used up standard input.
	hasReadStdin bool

	flags  *genericclioptions.ConfigFlags
	output *genericclioptions.PrintFlags
	// format is -o of the commands that print something other than objects.
	format             string
	dryRun, selector   string
	allNamespaces, yes bool
	// wait and timeout are --wait and --timeout.
	wait    bool
	timeout time.Duration

	// connect sets the rest.
	client client.WithWatch
	// writer is the client, as a dry run if the user asked for one.
	writer           client.Client
	namespace        string
	hasNamespaceFlag bool
}

// Run executes a command line without the program's name, and returns the exit code. flags receives kubectl's global
// flags, and connects to the cluster.
func Run(
	ctx context.Context, args []string, flags *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams,
) int {
	root := command(flags, streams)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if code, ok := errors.AsType[exitError](err); ok || err == nil {
		return int(code)
	}
	if ctx.Err() != nil {
		return int(state.Interrupted)
	}
	root.PrintErrln("error:", textutil.Clean(explain(err).Error())) // it may quote an agent
	return int(state.Error)
}

// exitError ends the program with a code, and prints nothing.
type exitError state.Code

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// docsURL is the directory of the documentation.
const docsURL = "https://github.com/delegation-dev/delegation-operator/blob/main/docs/"

// installAdvice is the remedy if a part of the operator is missing.
const installAdvice = "ask an administrator to install the operator, as " + docsURL + "install.md describes"

// explain adds a remedy to an error of the API server.
func explain(err error) error {
	var status apierrors.APIStatus
	switch {
	case clientcmd.IsEmptyConfig(err):
		return fmt.Errorf("%w: name a kubeconfig by --kubeconfig or KUBECONFIG", err)
	case !errors.As(err, &status):
		return err
	}
	details := status.Status().Details
	switch {
	case apierrors.IsNotFound(err) && (details == nil || details.Name == ""):
		return fmt.Errorf("the cluster has no %s kind (%w): %s", v1alpha1.GroupVersion.Group, err, installAdvice)
	case apierrors.IsNotFound(err):
		return fmt.Errorf("%w: kubectl get %s lists them; -n selects another namespace", err, details.Kind)
	case apierrors.IsForbidden(err):
		return fmt.Errorf("%w\nAsk an admin for %s", err, nameMissingRole(err.Error()))
	case apierrors.IsConflict(err):
		return fmt.Errorf("%w: it changed meanwhile; check it, and run the command again", err)
	}
	return err
}

var deniedRequest = regexp.MustCompile(`cannot (\w+) resource "(delegations|delegationschedules|remoteagents)"`)

// nameMissingRole returns the role that grants what the API server has denied.
func nameMissingRole(denial string) string {
	match := deniedRequest.FindStringSubmatch(denial)
	if match == nil {
		return "a role that grants it"
	}
	isRead, isAgent := slices.Contains([]string{"get", "list", "watch"}, match[1]), match[2] == "remoteagents"
	switch {
	case isRead && isAgent:
		return "the role delegation-operator-agent-viewer"
	case isRead:
		return "the role delegation-operator-view"
	case isAgent:
		return "the role delegation-operator-admin"
	}
	return "the role delegation-operator-edit"
}

const long = `Hand work to A2A agents, reply to their questions, and fetch their results.

A RemoteAgent says where an agent is. A Delegation is one job for that agent, or a reply to one of its questions.
The plugin stores these objects in the cluster, and the operator's process, the manager, does the rest.

For what has no command, use kubectl and a manifest. These commands explain the fields:
  kubectl explain delegation.spec                    all settings of a job
  kubectl explain delegationschedule.spec            jobs that run on a schedule
  kubectl explain remoteagent.spec                   credentials, timeouts and rates

An administrator sets up the following with values of the operator's Helm chart:
  notifier.enabled         questions and results arrive in Slack, Teams or email
  ui.enabled               colleagues reply in a browser, without kubectl
  approverPolicy.enabled   only users with the role delegation-operator-approver may reply
  bucket                   large and confidential results are kept in S3

The guides, also for upgrading and uninstalling: ` + docsURL

const example = "" +
	`  kubectl delegation agent add reviewer https://reviewer.example.com --bearer-from-secret reviewer/token
  git diff | kubectl delegation create --agent reviewer --text 'Review this' --file - --wait > review.md`

const exitCodesHelp = `The exit codes of watch, result, --wait and get --exit-code:

  0    All jobs completed.
  1    The command failed.
  2    A job failed, was rejected, canceled or abandoned, or its message was not delivered.
  3    An agent waits for a reply or for credentials.
  4    The outcome is Unknown, and a person has to decide.
  5    A job was still in progress at the timeout. A job is also in progress between its retries.
  6    A person has to correct something first, such as a token, or a job whose result this job needs.
  7    The job completed, but a result is missing or can't be printed. Don't repeat the work.
  130  The command was interrupted. The job continues.

If several codes apply, the first in the order 1, 2, 4, 6, 3, 5, 7 counts. If a job waits for the result of another
job that needs a person, it has that job's code.`

const completionHelp = `kubectl completes this plugin's commands, and the names of Delegations, agents and schedules.
Turn on kubectl's own completion, and put an executable file named kubectl_complete-delegation into your PATH:

  #!/bin/sh
  exec kubectl delegation __complete "$@"`

// globalFlagsHelp is the part of cobra's usage template that lists inherited flags.
const globalFlagsHelp = `Global Flags:
{{.InheritedFlags.FlagUsages | trimTrailingWhitespaces}}`

func command(flags *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *cobra.Command {
	p := &plugin{IOStreams: streams, flags: flags, output: genericclioptions.NewPrintFlags("").WithTypeSetter(getScheme())}
	root := &cobra.Command{
		Use: "delegation", Short: "Hand work to A2A agents", Long: long, Example: example,
		Version:      version.String(),
		Annotations:  map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl delegation"},
		SilenceUsage: true, SilenceErrors: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(streams.In)
	root.SetOut(streams.Out)
	root.SetErr(streams.ErrOut)
	addGlobalFlags(root, p.flags)
	addGroup(root, "Get started:", p.agent(), p.create(), p.check())
	addGroup(root, "Follow jobs:", p.get(), p.watch(), p.describe(), p.result(), p.artifacts(), p.ui())
	addGroup(root, "Act on jobs:", p.reply(), p.refine(), p.retry(), p.cancel(), p.resolve(), p.prune())
	root.AddCommand(p.removeFinalizers(),
		&cobra.Command{Use: "version", Short: "Print the version of the plugin", Args: cobra.NoArgs,
			Run: func(*cobra.Command, []string) { p.printf("%s\n", root.Version) }},
		&cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: exitCodesHelp},
		&cobra.Command{Use: "completion", Short: "How to set up shell completion", Long: completionHelp})
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w: %s --help lists the flags", err, c.CommandPath())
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
	root.AddCommand(&cobra.Command{Use: "options", Short: "The global flags of kubectl, such as -n and --context",
		Long: "Every command takes these flags of kubectl:\n\n" + root.PersistentFlags().FlagUsages()})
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
		switch {
		case len(args) == 0 && least > 0:
			return fmt.Errorf("the name is missing: %s", c.UseLine())
		case len(args) < least:
			return fmt.Errorf("an argument is missing: %s", c.UseLine())
		case most >= 0 && len(args) > most:
			return fmt.Errorf("unexpected argument %q; quote texts that contain spaces, and see --help: %s",
				args[most], c.UseLine())
		case c.Flags().Changed("selector") && strings.TrimSpace(p.selector) == "":
			// An unset variable in a script must not select the whole namespace.
			return errors.New("the selector is empty; give NAME or -l SELECTOR, such as -l month=2026-09")
		case len(args) > 0 && (p.selector != "" || p.allNamespaces):
			return errors.New("names can't be combined with -l or -A; give either")
		}
		p.output.OutputFlagSpecified = p.isForProgram
		if _, err := p.output.ToPrinter(); err != nil {
			return err
		}
		if err := p.connect(); err != nil {
			return err
		}
		return run(c.Context(), args)
	}
}

// connect makes the client. It sends no request.
func (p *plugin) connect() error {
	config, err := p.flags.ToRESTConfig()
	if err != nil {
		return err
	}
	if p.client, err = newClient(config); err != nil {
		return err
	}
	if p.writer = p.client; p.dryRun == "server" {
		p.writer = client.NewDryRunClient(p.client)
	}
	// Suggested commands run without the -n and --context of this one. After an error they all name their namespace.
	plain := genericclioptions.ConfigFlags{KubeConfig: p.flags.KubeConfig}
	p.prompt.Namespace, _, _ = plain.ToRawKubeConfigLoader().Namespace()
	p.namespace, p.hasNamespaceFlag, err = p.flags.ToRawKubeConfigLoader().Namespace()
	return err
}

var getScheme = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	utilruntime.Must(errors.Join(clientgoscheme.AddToScheme(s), v1alpha1.AddToScheme(s)))
	return s
})

// newClient returns a client that knows the few kinds in use, and so needs no discovery.
func newClient(config *rest.Config) (client.WithWatch, error) {
	m := meta.NewDefaultRESTMapper(nil)
	for _, kind := range []string{"Delegation", "DelegationSchedule", "RemoteAgent"} {
		m.Add(v1alpha1.GroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	for _, kind := range []string{"ConfigMap", "Secret", "ServiceAccount"} {
		m.Add(corev1.SchemeGroupVersion.WithKind(kind), meta.RESTScopeNamespace)
	}
	m.Add(authenticationv1.SchemeGroupVersion.WithKind("TokenReview"), meta.RESTScopeRoot)
	m.Add(authenticationv1.SchemeGroupVersion.WithKind("SelfSubjectReview"), meta.RESTScopeRoot)
	m.Add(authorizationv1.SchemeGroupVersion.WithKind("SelfSubjectAccessReview"), meta.RESTScopeRoot)
	m.Add(coordinationv1.SchemeGroupVersion.WithKind("Lease"), meta.RESTScopeNamespace)
	m.Add(corev1.SchemeGroupVersion.WithKind("Namespace"), meta.RESTScopeRoot)
	for _, kind := range []string{"ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"} {
		m.Add(admissionregistrationv1.SchemeGroupVersion.WithKind(kind), meta.RESTScopeRoot)
	}
	// Requests are sequential, and some commands make one per object, so the client has no rate limit.
	config.UserAgent, config.QPS = v1alpha1.FieldManager, -1
	return client.NewWithWatch(config,
		client.Options{Scheme: getScheme(), Mapper: m, FieldOwner: v1alpha1.FieldManager, FieldValidation: "Strict"})
}

// bindChoice adds a flag that takes one of some values.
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
	return "", errors.New("give one of " + strings.Join(values, ", "))
}

// bindWrite adds the flags of a command that writes objects.
func (p *plugin) bindWrite(c *cobra.Command) {
	p.output.AddFlags(c)
	bindChoice(c, &p.dryRun, "dry-run", "", "only show what would be written", "none", "client", "server")
}

// bindWait adds --wait and --timeout.
func (p *plugin) bindWait(c *cobra.Command) {
	c.Flags().BoolVar(&p.wait, "wait", false,
		"wait for the job and print its result; on a terminal, reply to its questions. See kubectl delegation exit-codes")
	c.Flags().DurationVar(&p.timeout, "timeout", 0, "how long to wait at most with --wait; no limit by default")
}

func (p *plugin) isDryRun() bool { return p.dryRun == "client" || p.dryRun == "server" }

const noFiles = cobra.ShellCompDirectiveNoFileComp

// completeNames completes the names of the objects that match, or of all if matches is nil. most limits the number of
// arguments unless it is 0.
func completeNames[T client.Object](
	p *plugin, list client.ObjectList, most int, matches func(T) bool,
) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) (names []string, _ cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		isFull := most > 0 && len(args) >= most
		if isFull || p.connect() != nil || p.client.List(ctx, list, client.InNamespace(p.namespace)) != nil {
			return nil, noFiles
		}
		items, _ := meta.ExtractList(list) // fails only if it isn't a list
		for _, item := range items {
			name := item.(T).GetName()
			if strings.HasPrefix(name, prefix) && !slices.Contains(args, name) && (matches == nil || matches(item.(T))) {
				names = append(names, name)
			}
		}
		return names, noFiles
	}
}

func (p *plugin) completeDelegations(most int, matches func(*v1alpha1.Delegation) bool) cobra.CompletionFunc {
	return completeNames(p, &v1alpha1.DelegationList{}, most, matches)
}

func (p *plugin) completeAgents(most int) cobra.CompletionFunc {
	return completeNames[client.Object](p, &v1alpha1.RemoteAgentList{}, most, nil)
}

func (p *plugin) completeSchedules() cobra.CompletionFunc {
	return completeNames[client.Object](p, &v1alpha1.DelegationScheduleList{}, 0, nil)
}

// isForProgram reports whether the user chose a format for objects.
func (p *plugin) isForProgram() bool { return *p.output.OutputFormat != "" }

// printObject prints an object as -o says. Without -o it prints the name and the operation, such as "created".
// With --wait that line goes to standard error, because standard output is for the result.
func (p *plugin) printObject(object runtime.Object, operation string) error {
	suffixes := map[string]string{"client": " (dry run)", "server": " (server dry run)"}
	p.output.NamePrintFlags.Operation = operation + suffixes[p.dryRun]
	printer, err := p.output.ToPrinter()
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := printer.PrintObj(object, &text); err != nil {
		return err
	}
	if p.wait && !p.isForProgram() && !p.isDryRun() {
		p.note("%s", strings.TrimSpace(text.String()))
		return nil
	}
	return p.printContent(text.String(), *p.output.OutputFormat)
}

// printValue prints a value as YAML, or as JSON if -o says so.
func (p *plugin) printValue(value any) error {
	text, err := yaml.Marshal(value)
	if p.format == "json" {
		text, err = json.MarshalIndent(value, "", "    ")
		text = append(text, '\n')
	}
	return errors.Join(err, p.printContent(string(text), p.format))
}

// printContent keeps an agent's control characters from a terminal. A pipe gets the content unchanged.
func (p *plugin) printContent(text, format string) error {
	if format == "json" {
		text = escapeControls(text)
	} else if isTerminal(p.Out) {
		text = screen.Reveal(text)
	}
	_, err := io.WriteString(p.Out, text)
	return err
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

// printf prints to standard output, without control characters.
func (p *plugin) printf(format string, args ...any) {
	_, _ = io.WriteString(p.Out, screen.Reveal(fmt.Sprintf(format, args...)))
}

// note prints a line to standard error, without control characters.
func (p *plugin) note(format string, args ...any) {
	_, _ = fmt.Fprintln(p.ErrOut, screen.Reveal(fmt.Sprintf(format, args...)))
}
