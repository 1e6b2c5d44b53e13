// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// phaseNames are the values of --phase: the phases, and the other words of the column STATUS.
var phaseNames = append([]string{"Pending", "Sending", "Submitted", "Working", "InputRequired", "AuthRequired",
	"Completed", "Canceled", "Failed", "Rejected", "Undelivered", "Unknown"}, state.Labels()...)

var errNoDelegations = errors.New("no Delegations found: kubectl get delegations -A --show-labels lists them")

const getExample = `  # Which jobs of a batch have failed, and why?
  kubectl delegation get -l batch=september --phase Failed,Unknown

  # What waits for an agent?
  kubectl delegation get --agent finance --phase Pending,Sending

  # The runs of a schedule
  kubectl delegation get -l a2a.delegation.dev/schedule=nightly

  # Who replied what in the last month?
  kubectl delegation get --replies --newer-than 31d`

func (p *plugin) get() *cobra.Command {
	var hasExitCode, isWatch, showsReplies bool
	var filter listFilter
	var table screen.ListOptions
	c := &cobra.Command{
		Use: "get [NAME...]", Short: "List Delegations, and what to do about each", Aliases: []string{"list"},
		Long: `List Delegations: first those that need a person, then failed ones, running ones and completed ones.
The table leaves out replies that need no attention. -o wide adds the duration, the author and the task.`,
		Example: getExample,
		PreRun: func(*cobra.Command, []string) {
			if table.Wide = *p.output.OutputFormat == "wide"; table.Wide {
				*p.output.OutputFormat = ""
			}
		},
		RunE: p.action(0, -1, func(ctx context.Context, names []string) error {
			if isWatch {
				return p.newWatcher(p.Out).run(ctx, names)
			}
			if p.allNamespaces && *p.output.OutputFormat == "name" {
				return errors.New("-o name prints no namespaces, so the next command would act on other objects; " +
					"give -n NAMESPACE instead of -A")
			}
			list, err := p.findDelegations(ctx, names)
			if err != nil {
				return err
			}
			if showsReplies {
				p.printReplies(list, &filter)
				return nil
			}
			// Otherwise a mistyped label or agent would mean that all completed.
			if hasExitCode && !slices.ContainsFunc(list, filter.matchesAgent) {
				return errNoDelegations
			}
			list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return !filter.matches(d) })
			if p.isForProgram() {
				err = p.printObjects(list, len(names) == 1)
			} else {
				err = p.printTable(ctx, list, len(names) > 0, table)
			}
			if err != nil || !hasExitCode {
				return err
			}
			return p.exitWithOutcome(ctx, p.dropFinishedReplies(list))
		}),
		ValidArgsFunction: p.completeDelegations(0, nil),
	}
	p.bindSelector(c)
	p.bindAllNamespaces(c)
	p.output.AddFlags(c)
	c.Flags().BoolVar(&hasExitCode, "exit-code", false,
		"exit with the code of their outcome; see kubectl delegation exit-codes")
	c.Flags().BoolVarP(&isWatch, "watch", "w", false, "follow them, as kubectl delegation watch does")
	c.Flags().BoolVar(&showsReplies, "replies", false, "list who replied what to the jobs' questions, and when")
	filter.bind(c)
	for _, flag := range []string{"phase", "exit-code", "output"} {
		c.MarkFlagsMutuallyExclusive("replies", flag)
	}
	for _, flag := range []string{"phase", "agent", "replies", "older-than", "newer-than", "output"} {
		c.MarkFlagsMutuallyExclusive("watch", flag)
	}
	utilruntime.Must(c.RegisterFlagCompletionFunc("agent", p.completeAgents(0)))
	return c
}

// listFilter selects Delegations by what a label selector can't express. Its zero value selects all.
type listFilter struct {
	phases []string
	// agent is NAME or NAMESPACE/NAME.
	agent                string
	olderThan, newerThan time.Duration
}

func (f *listFilter) bind(c *cobra.Command) {
	c.Flags().Func("phase", "show only these `PHASES` or statuses, such as Failed,Stalled", func(list string) error {
		for given := range strings.SplitSeq(list, ",") {
			phase, err := parseChoice(given, phaseNames)
			if err != nil {
				return err
			}
			f.phases = append(f.phases, phase)
		}
		return nil
	})
	utilruntime.Must(c.RegisterFlagCompletionFunc("phase", cobra.FixedCompletions(phaseNames, noFiles)))
	c.Flags().Func("agent", "show only Delegations for the RemoteAgent `[NAMESPACE/]NAME`", func(name string) error {
		if f.agent = trimKind(name); f.agent == "" { // an unset variable in a script must not select everything
			return errors.New("the name is empty")
		}
		return nil
	})
	bindAge := func(to *time.Duration, name, usage string) {
		c.Flags().Func(name, usage, func(text string) (err error) {
			*to, err = parseAge(text)
			return err
		})
	}
	bindAge(&f.olderThan, "older-than", "show only Delegations that were created more than `AGE` ago, such as 30d")
	bindAge(&f.newerThan, "newer-than", "show only Delegations that were created less than `AGE` ago, such as 12h")
}

// parseAge parses a positive Go duration, or a number of days such as 30d.
func parseAge(text string) (time.Duration, error) {
	age, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		age = time.Duration(days) * 24 * time.Hour
	}
	if err != nil || age <= 0 {
		return 0, errors.New("give a positive duration, such as 30d, 12h or 90m")
	}
	return age, nil
}

func (f *listFilter) matches(d *v1alpha1.Delegation) bool {
	hasPhase := len(f.phases) == 0 || slices.Contains(f.phases, state.Phase(d)) ||
		slices.Contains(f.phases, state.Label(d))
	return hasPhase && f.matchesAgent(d) && f.matchesTime(d.CreationTimestamp.Time)
}

func (f *listFilter) matchesTime(at time.Time) bool {
	age := time.Since(at)
	return (f.olderThan == 0 || age > f.olderThan) && (f.newerThan == 0 || age < f.newerThan)
}

func (f *listFilter) matchesAgent(d *v1alpha1.Delegation) bool {
	return f.agent == "" || f.agent == d.Spec.AgentRef.Name || f.agent == d.AgentKey().String()
}

// printTable prints Delegations for a person, the most urgent first.
func (p *plugin) printTable(
	ctx context.Context, list []*v1alpha1.Delegation, hasAllReplies bool, table screen.ListOptions,
) error {
	if err := p.dropVoidClaims(ctx, list...); err != nil {
		return err
	}
	rows := slices.Clone(list)
	if !hasAllReplies {
		rows = slices.DeleteFunc(rows, state.IsRoutineReply)
	}
	slices.SortStableFunc(rows, func(a, b *v1alpha1.Delegation) int { return state.Urgency(a) - state.Urgency(b) })
	switch {
	case len(rows) == 0 && p.allNamespaces:
		p.note("No Delegations found in any namespace.")
	case len(rows) == 0:
		p.note("No Delegations found in namespace %s.", p.namespace)
	default:
		table.AllNamespaces = p.allNamespaces
		table.Width = terminalWidth(p.Out)
		table.JobsAhead = p.countJobsAhead(ctx, rows)
		table.Now = time.Now()
		p.printf("%s", screen.List(rows, table))
	}
	return nil
}

// printReplies applies the filter's ages to the time of each reply.
func (p *plugin) printReplies(jobs []*v1alpha1.Delegation, filter *listFilter) {
	jobs = slices.DeleteFunc(jobs, func(d *v1alpha1.Delegation) bool { return !filter.matchesAgent(d) })
	p.printf("%s", screen.Replies(jobs, p.allNamespaces, filter.matchesTime))
}

// countJobsAhead also counts the jobs that the user hasn't selected. It returns nil if the user may not list them.
func (p *plugin) countJobsAhead(ctx context.Context, rows []*v1alpha1.Delegation) map[*v1alpha1.Delegation]int {
	if len(state.JobsAhead(rows)) == 0 {
		return nil
	}
	all, _, err := p.listDelegations(ctx, "")
	if err != nil {
		return nil
	}
	isRow := map[types.UID]bool{}
	for _, d := range rows {
		isRow[d.UID] = true
	}
	others := slices.DeleteFunc(all, func(d *v1alpha1.Delegation) bool { return isRow[d.UID] })
	return state.JobsAhead(slices.Concat(rows, others))
}

func (p *plugin) printObjects(list []*v1alpha1.Delegation, isOneName bool) (err error) {
	switch {
	case isOneName && len(list) == 1, *p.output.OutputFormat == "name": // the printer of names takes no lists
		for _, d := range list {
			err = errors.Join(err, p.printObject(d, ""))
		}
	default:
		all := &v1alpha1.DelegationList{Items: []v1alpha1.Delegation{}}
		for _, d := range list {
			d.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
			all.Items = append(all.Items, *d)
		}
		err = p.printObject(all, "")
	}
	return err
}

func (p *plugin) exitWithOutcome(ctx context.Context, list []*v1alpha1.Delegation) error {
	failure := p.dropVoidClaims(ctx, list...)
	find := func(namespace, name string) *v1alpha1.Delegation {
		d, err := compose.Find(ctx, p.client, namespace, name)
		if d != nil {
			err = p.dropVoidClaims(ctx, d)
		}
		failure = cmp.Or(failure, err)
		return d
	}
	worst := state.Done
	for _, d := range list {
		worst = state.Worst(worst, state.EffectiveExitCode(d, find))
	}
	return cmp.Or[error](failure, exitError(worst))
}

func (p *plugin) bindSelector(c *cobra.Command) {
	c.Flags().StringVarP(&p.selector, "selector", "l", "", "select Delegations by label, such as month=2026-09")
}

func (p *plugin) bindAllNamespaces(c *cobra.Command) {
	c.Flags().BoolVarP(&p.allNamespaces, "all-namespaces", "A", false, "include all namespaces")
}

var kindPrefix = regexp.MustCompile(`^(dlg|ra|(delegation|remoteagent)s?(\.a2a\.delegation\.dev)?)/`)

// trimKind returns the name in an argument such as delegation/NAME, dlg/NAME or NAME.
func trimKind(arg string) string { return kindPrefix.ReplaceAllString(arg, "") }

func (p *plugin) getDelegation(ctx context.Context, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	return d, p.client.Get(ctx, client.ObjectKey{Namespace: p.namespace, Name: trimKind(name)}, d)
}

// listDelegations also returns the options for a watch that continues the list.
func (p *plugin) listDelegations(
	ctx context.Context, selector string,
) (all []*v1alpha1.Delegation, options *client.ListOptions, err error) {
	list, options := &v1alpha1.DelegationList{}, &client.ListOptions{}
	if options.LabelSelector, err = labels.Parse(selector); err != nil {
		return nil, nil, fmt.Errorf("--selector: %w; write KEY=VALUE", err)
	}
	if !p.allNamespaces {
		options.Namespace = p.namespace
	}
	err = p.client.List(ctx, list, options)
	for i := range list.Items {
		all = append(all, &list.Items[i])
	}
	options.Raw = &metav1.ListOptions{ResourceVersion: list.ResourceVersion}
	return all, options, err
}

// findDelegations returns the named Delegations, or else those that -l and -A select.
func (p *plugin) findDelegations(ctx context.Context, names []string) (list []*v1alpha1.Delegation, err error) {
	if len(names) == 0 {
		list, _, err = p.listDelegations(ctx, p.selector)
	}
	for _, name := range names {
		d, err := p.getDelegation(ctx, name)
		if err != nil {
			return nil, err
		}
		list = append(list, d)
	}
	return list, err
}

// dropFinishedReplies removes the finished replies that a selector has found together with their jobs. A reply inherits
// its job's labels, and a rejected one would otherwise decide the exit code of completed work.
func (p *plugin) dropFinishedReplies(list []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	if p.selector == "" {
		return list
	}
	isSelected := map[client.ObjectKey]bool{}
	for _, d := range list {
		isSelected[client.ObjectKeyFromObject(d)] = true
	}
	return slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool {
		to := d.Spec.Continues
		return to != nil && d.Status.Phase.Finished() && isSelected[client.ObjectKey{Namespace: d.Namespace, Name: to.Name}]
	})
}

// findTargets returns the Delegations that a command acts on.
func (p *plugin) findTargets(ctx context.Context, names []string) ([]*v1alpha1.Delegation, error) {
	if len(names) == 0 && p.selector == "" {
		return nil, errors.New("NAME or -l SELECTOR is missing")
	}
	list, err := p.findDelegations(ctx, names)
	if err == nil && len(list) == 0 {
		err = fmt.Errorf("--selector: no Delegation in namespace %s matches %q; "+
			"kubectl get delegations --show-labels lists the labels", p.namespace, p.selector)
	}
	return list, err
}

// dropVoidClaims clears the claims of replies that were deleted or ended unaccepted. The operator gives their
// questions to the next reply.
func (p *plugin) dropVoidClaims(ctx context.Context, list ...*v1alpha1.Delegation) error {
	for _, d := range list {
		if claim := state.Claim(d); claim != nil {
			holder, err := compose.Find(ctx, p.client, d.Namespace, claim.Name)
			if err != nil {
				return err
			}
			if !state.HasClaim(holder, claim) {
				d.Status.LatestQuestion().Reply = nil
			}
		}
	}
	return nil
}
