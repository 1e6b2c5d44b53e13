// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// getCommand implements kubectl delegation get.
type getCommand struct {
	*plugin
	filter   listFilter
	exitCode bool
	follow   bool
	replies  bool
	wide     bool
}

const getLong = `List Delegations: first those that need attention, then failed, running and completed ones.
Replies are listed only if they need attention. To see what to do about a job, use kubectl delegation describe.

The summary is shortened to fit the terminal. -o wide shows all of it, and adds the duration, the author and the task.`

const getExample = `  # Which jobs of a batch have failed, and why?
  kubectl delegation get -l batch=september --phase Failed,Unknown

  # Which jobs are waiting for an agent?
  kubectl delegation get --agent finance --phase Pending,Sending

  # The runs of a schedule
  kubectl delegation get -l a2a.delegation.dev/schedule=nightly

  # Who replied what in the last month?
  kubectl delegation get --replies --newer-than 31d`

func (p *plugin) get() *cobra.Command {
	g := &getCommand{plugin: p}
	c := &cobra.Command{
		Use:               "get [NAME...]",
		Aliases:           []string{"list"},
		Short:             "List Delegations, most urgent first",
		Long:              getLong,
		Example:           getExample,
		PreRun:            g.parseWide,
		RunE:              p.action(0, -1, g.run),
		ValidArgsFunction: p.completeDelegations(0, nil),
	}

	p.bindSelector(c)
	p.bindAllNamespaces(c)
	p.output.AddFlags(c)
	g.filter.bind(c)
	utilruntime.Must(c.RegisterFlagCompletionFunc("agent", p.completeAgents(0)))

	f := c.Flags()
	f.BoolVar(&g.exitCode, "exit-code", false, "exit with the code of their outcome; see kubectl delegation exit-codes")
	f.BoolVarP(&g.follow, "watch", "w", false, "follow them, as kubectl delegation watch does")
	f.BoolVar(&g.replies, "replies", false, "list who replied what to the jobs' questions, and when")

	for _, flag := range []string{"phase", "exit-code", "output"} {
		c.MarkFlagsMutuallyExclusive("replies", flag)
	}
	for _, flag := range []string{"phase", "agent", "replies", "older-than", "newer-than", "output"} {
		c.MarkFlagsMutuallyExclusive("watch", flag)
	}

	return c
}

// parseWide consumes -o wide, which the object printers don't support.
func (g *getCommand) parseWide(*cobra.Command, []string) {
	g.wide = *g.output.OutputFormat == "wide"
	if g.wide {
		*g.output.OutputFormat = ""
	}
}

func (g *getCommand) run(ctx context.Context, names []string) error {
	if g.follow {
		return g.newWatcher(g.Out).run(ctx, names)
	}
	if g.allNamespaces && *g.output.OutputFormat == "name" {
		return errors.New("-o name prints no namespaces, so the next command would act on other objects; " +
			"use -n NAMESPACE instead of -A")
	}

	list, err := g.findDelegations(ctx, names)
	if err != nil {
		return err
	}

	list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return !g.filter.matchesAgent(d) })
	if g.replies { // the age filters apply to the time of each reply
		g.printf("%s", screen.Replies(list, g.allNamespaces, g.filter.matchesTime))
		return nil
	}
	if g.exitCode && len(list) == 0 { // otherwise a mistyped label or agent would report success
		return errNoDelegations
	}

	list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return !g.filter.matches(d) })
	if g.isForProgram() {
		err = g.printObjects(list, len(names) == 1)
	} else {
		err = g.printTable(ctx, list, len(names) > 0)
	}
	if err != nil || !g.exitCode {
		return err
	}

	return g.exitWithOutcome(ctx, g.dropFinishedReplies(list))
}

// printTable prints the most urgent Delegations first.
func (g *getCommand) printTable(ctx context.Context, list []*v1alpha1.Delegation, allReplies bool) error {
	if err := g.dropVoidClaims(ctx, list...); err != nil {
		return err
	}

	rows := slices.Clone(list)
	if !allReplies {
		rows = slices.DeleteFunc(rows, state.IsRoutineReply)
	}
	if len(rows) == 0 {
		scope := "namespace " + g.namespace
		if g.allNamespaces {
			scope = "any namespace"
		}
		g.note("No Delegations found in %s.", scope)
		return nil
	}

	slices.SortStableFunc(rows, func(a, b *v1alpha1.Delegation) int { return state.Urgency(a) - state.Urgency(b) })
	g.printf("%s", screen.List(rows, screen.ListOptions{
		AllNamespaces: g.allNamespaces,
		Wide:          g.wide,
		Width:         terminalWidth(g.Out),
		JobsAhead:     g.countJobsAhead(ctx, rows),
		Now:           time.Now(),
	}))

	return nil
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

func (p *plugin) printObjects(list []*v1alpha1.Delegation, oneName bool) error {
	if oneName && len(list) == 1 {
		return p.printObject(list[0], "")
	}

	if *p.output.OutputFormat == "name" { // the name printer doesn't accept lists
		var err error
		for _, d := range list {
			err = errors.Join(err, p.printObject(d, ""))
		}
		return err
	}

	all := &v1alpha1.DelegationList{Items: []v1alpha1.Delegation{}}
	for _, d := range list {
		d.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
		all.Items = append(all.Items, *d)
	}

	return p.printObject(all, "")
}

// exitWithOutcome returns the most severe exit code of the Delegations.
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
