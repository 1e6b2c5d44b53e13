// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// getCommand implements kubectl delegation get.
type getCommand struct {
	*plugin
	exitCode bool
	follow   bool
	replies  bool
}

const getLong = `List Delegations: first those that need attention, then failed, running and completed ones.
Replies are listed only if they need attention. To see what to do about a job, use kubectl delegation describe.

The summary is shortened to fit the terminal. -o wide shows all of it, and adds the duration, the tokens that the
agent has reported, the author and the task.`

const getExample = `  # Which jobs of a batch have failed, and why?
  kubectl delegation get -l batch=september --phase Failed,Unknown

  # Which jobs are waiting for an agent?
  kubectl delegation get --agent finance --phase Pending,Sending

  # The runs of a schedule
  kubectl delegation get -l a2a.delegation.dev/schedule=nightly

  # What have last week's jobs cost?
  kubectl delegation get --newer-than 7d -o wide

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
		RunE:              p.action(0, -1, g.run),
		ValidArgsFunction: p.completeDelegations(0, nil),
	}

	p.bindSelection(c)
	p.bindReport(c)

	f := c.Flags()
	f.BoolVar(&g.exitCode, "exit-code", false, "exit with the code of their outcome; see kubectl delegation exit-codes")
	f.BoolVarP(&g.follow, "watch", "w", false, "follow them, as kubectl delegation watch does")
	f.BoolVar(&g.replies, "replies", false, "list who replied what to the jobs' questions, and when")

	c.MarkFlagsMutuallyExclusive("replies", "exit-code")
	c.MarkFlagsMutuallyExclusive("replies", "watch")

	return c
}

func (g *getCommand) run(ctx context.Context, names []string) error {
	if g.follow {
		return g.runWatch(ctx, names)
	}

	selectors := g.selection.stateSelectors()
	if g.exitCode { // it tells a group without failures from an empty group
		selectors = nil
	}

	group, err := g.findGroup(ctx, names, selectors)
	if err != nil {
		return err
	}
	if g.replies {
		return g.printReplies(ctx, group)
	}
	if g.exitCode && len(group) == 0 { // otherwise a mistyped label would report success
		return g.noDelegationsError()
	}

	list := g.narrow(group)
	if g.isForProgram() {
		err = g.printDelegations(list, len(names) == 1)
	} else {
		err = g.printByUrgency(ctx, list, len(names) > 0)
	}
	if err != nil || !g.exitCode {
		return err
	}

	return g.exitWithOutcome(ctx, g.dropFinishedReplies(list))
}

// printReplies lists the replies to a group of jobs. The flags for age apply to the time of each reply.
func (g *getCommand) printReplies(ctx context.Context, group []*v1alpha1.Delegation) error {
	// The flags for state select jobs, so a reply's own phase doesn't count.
	selected := slices.DeleteFunc(group, func(d *v1alpha1.Delegation) bool {
		if d.Spec.Continues != nil {
			return g.selection.selectsByState()
		}
		return !g.selection.matchesState(d)
	})
	if len(selected) == 0 {
		g.warnOfNoMatch()
	}

	all, err := g.listReplies(ctx, selected)
	if err != nil {
		return err
	}

	replies := slices.DeleteFunc(screen.ListReplies(withReplies(selected, all)), func(r screen.ListedReply) bool {
		return !g.selection.matchesTime(r.Time.Time)
	})

	if g.isForProgram() {
		return printList(g.plugin, replies, func(r screen.ListedReply) string {
			return qualifiedName("Delegation", r.Name)
		})
	}

	g.printTable(screen.Replies(replies, g.allNamespaces))
	return nil
}

func (g *getCommand) listReplies(ctx context.Context, jobs []*v1alpha1.Delegation) ([]*v1alpha1.Delegation, error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	return g.listRelated(ctx, jobs[0].ResourceVersion, repliesTo(jobs...))
}

// withReplies adds the replies that the selected jobs have among all Delegations.
func withReplies(selected, all []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	byKey := map[client.ObjectKey]*v1alpha1.Delegation{}
	for _, d := range selected {
		byKey[client.ObjectKeyFromObject(d)] = d
	}

	for _, d := range all {
		if d.Spec.Continues == nil || byKey[client.ObjectKeyFromObject(d)] != nil {
			continue
		}

		job := byKey[jobKey(d)]
		if job != nil && !state.IsForOtherJob(d, job) {
			selected = append(selected, d)
		}
	}

	return selected
}

// printByUrgency prints a table with the most urgent Delegations first.
func (g *getCommand) printByUrgency(ctx context.Context, list []*v1alpha1.Delegation, allReplies bool) error {
	if len(list) == 0 {
		return nil
	}
	if err := g.refreshClaims(ctx, list...); err != nil {
		return err
	}

	rows := slices.Clone(list)
	if !allReplies {
		rows = slices.DeleteFunc(rows, state.IsRoutineReply)
	}
	if len(rows) == 0 {
		g.warnOfNoMatch()
		return nil
	}

	slices.SortStableFunc(rows, func(a, b *v1alpha1.Delegation) int { return state.Urgency(a) - state.Urgency(b) })
	g.printTable(screen.List(rows, screen.ListOptions{
		AllNamespaces: g.allNamespaces,
		Wide:          g.wide,
		Width:         terminalWidth(g.Out),
		JobsAhead:     g.countJobsAhead(ctx, rows),
		Now:           time.Now(),
	}))

	if i := slices.IndexFunc(rows, state.CanDownloadMissingResult); i >= 0 {
		g.note("To get the missing result of %s from the agent: %s", rows[i].Name, state.SuggestCommand(g.prompt, rows[i]))
	}
	return nil
}

// countJobsAhead also counts the jobs that the user hasn't selected. It returns nil if the user may not list them.
func (p *plugin) countJobsAhead(ctx context.Context, rows []*v1alpha1.Delegation) map[*v1alpha1.Delegation]int {
	queued := filter(rows, state.IsQueued)
	if len(queued) == 0 {
		return nil
	}

	selectors := []fields.Selector{notFinal()}
	agent := queued[0].Spec.AgentRef.Name
	if !slices.ContainsFunc(queued, func(d *v1alpha1.Delegation) bool { return d.Spec.AgentRef.Name != agent }) {
		selectors = append(selectors, atAgent(agent))
	}

	all, err := p.withMatching(ctx, rows, selectors...)
	if err != nil {
		return nil
	}
	return state.JobsAhead(all, time.Now())
}

// exitWithOutcome returns the most severe exit code of the Delegations.
func (p *plugin) exitWithOutcome(ctx context.Context, list []*v1alpha1.Delegation) error {
	failure := p.refreshClaims(ctx, list...)

	known := map[client.ObjectKey]*v1alpha1.Delegation{} // the jobs of a batch often wait for the same job
	for _, d := range list {
		known[client.ObjectKeyFromObject(d)] = d
	}

	find := func(namespace, name string) *v1alpha1.Delegation {
		key := client.ObjectKey{Namespace: namespace, Name: name}
		if d, ok := known[key]; ok {
			return d
		}

		d, err := compose.Find(ctx, p.client, namespace, name)
		if d != nil {
			err = p.refreshClaims(ctx, d)
		}
		failure = cmp.Or(failure, err)
		known[key] = d
		return d
	}

	worst := state.Done
	for _, d := range list {
		worst = state.Worst(worst, state.EffectiveExitCode(d, find))
	}

	return cmp.Or[error](failure, exitError(worst))
}
