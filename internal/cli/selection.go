// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/fields"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file has the flags with which every command selects jobs.

const selectionHelp = `

Specify the jobs by name, or with -l, --agent, --phase, --failed, --older-than, --newer-than or --all. A job must
match all of these flags. Its age counts from when it finished, or from its creation if it is unfinished.`

// phaseNames are the values of --phase: the phases, and the other values of the STATUS column.
var phaseNames = append([]string{"Pending", "Sending", "Submitted", "Working", "InputRequired", "AuthRequired",
	"Completed", "Canceled", "Failed", "Rejected", "Undelivered", "Unknown"}, state.Labels()...)

// selection holds the flags that select jobs. Its zero value matches all.
type selection struct {
	// labels is a label selector, which the API server applies.
	labels string
	// agent is NAME or NAMESPACE/NAME.
	agent     string
	phases    []string
	failed    bool
	olderThan time.Duration
	newerThan time.Duration
	all       bool
}

// bindSelection adds the flags that select jobs, and explains them in the command's help.
func (p *plugin) bindSelection(c *cobra.Command) {
	f := c.Flags()
	s := &p.selection

	bindAge := func(to *time.Duration, name, usage string) {
		f.Func(name, usage, func(text string) (err error) {
			*to, err = parseAge(text)
			return err
		})
	}

	f.StringVarP(&s.labels, "selector", "l", "", "only jobs with these labels, such as month=2026-09")
	f.Func("agent", "only jobs for the RemoteAgent `[NAMESPACE/]NAME`", s.setAgent)
	f.Func("phase", "only jobs with these `PHASES` or statuses, such as Failed,Stalled", s.addPhases)
	markFlagsRepeatable(f, "phase")
	f.BoolVar(&s.failed, "failed", false, "only jobs that are Failed, Rejected or Undelivered")
	bindAge(&s.olderThan, "older-than", "only jobs older than `AGE`, such as 30d")
	bindAge(&s.newerThan, "newer-than", "only jobs newer than `AGE`, such as 12h")
	f.BoolVar(&s.all, "all", false, "all jobs in the namespace")
	p.bindAllNamespaces(c)

	utilruntime.Must(c.RegisterFlagCompletionFunc("agent", p.completeAgents(0)))
	utilruntime.Must(c.RegisterFlagCompletionFunc("phase", cobra.FixedCompletions(phaseNames, noFiles)))
	c.Long += selectionHelp
}

func (p *plugin) bindAllNamespaces(c *cobra.Command) {
	c.Flags().BoolVarP(&p.allNamespaces, "all-namespaces", "A", false, "include all namespaces")
}

func (s *selection) setAgent(name string) error {
	s.agent = trimKind(name)
	if s.agent == "" {
		return errors.New("the name is empty")
	}

	return nil
}

func (s *selection) addPhases(list string) error {
	for given := range strings.SplitSeq(list, ",") {
		phase, err := parseChoice(given, phaseNames)
		if err != nil {
			return err
		}
		s.phases = append(s.phases, phase)
	}

	return nil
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
		return 0, errors.New("specify a positive duration, such as 30d, 12h or 90m")
	}

	return age, nil
}

// selectTargets returns the Delegations for a command that changes or saves something. Unlike get and watch, it doesn't
// default to all jobs.
func (p *plugin) selectTargets(ctx context.Context, names []string) ([]*v1alpha1.Delegation, error) {
	isSpecified := len(names) > 0 || p.selection.all || p.selection.isRestricted()
	if !isSpecified {
		return nil, errors.New("no jobs are selected; specify NAME or -l SELECTOR, a filter such as --older-than, or --all")
	}

	list, err := p.findGroup(ctx, names, p.selection.stateSelectors())
	if err != nil {
		return nil, err
	}

	return p.narrow(list), nil
}

// findGroup returns the Delegations that the names, -l and --agent select, whatever their state and age. It may
// omit those that the field selectors exclude.
func (p *plugin) findGroup(
	ctx context.Context, names []string, selectors []fields.Selector,
) ([]*v1alpha1.Delegation, error) {
	if p.selection.agent != "" {
		selectors = append(selectors, atAgent(path.Base(p.selection.agent)))
	}

	list, err := p.findDelegations(ctx, names, selectors)
	if err != nil {
		return nil, err
	}

	list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return !matchesAgent(p.selection.agent, d) })
	if len(list) > 0 || p.selection.agent == "" {
		return list, nil
	}

	missing, err := p.checkAgentFlag(ctx, p.selection.agent)
	if missing != nil {
		p.note("warning: %v", missing)
	}
	return nil, err
}

// narrow applies the flags for state and age to a group, and warns if nothing is left.
func (p *plugin) narrow(group []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	list := slices.DeleteFunc(group, func(d *v1alpha1.Delegation) bool { return !p.selection.matchesStateAndAge(d) })
	if len(list) == 0 {
		p.warnOfNoMatch()
	}

	return list
}

func (p *plugin) warnOfNoMatch() {
	scope := "namespace " + p.namespace
	list := p.prompt.Kubectl("get delegations", p.namespace, "--show-labels")
	if p.allNamespaces {
		scope = "any namespace"
		list = p.suggestListingAll()
	}

	if p.selection.isRestricted() {
		p.note("warning: no job in %s matches the flags. %s lists the jobs", scope, list)
		return
	}
	p.note("No Delegations found in %s.", scope)
}

// checkAgentFlag returns an error for an --agent that neither exists nor has jobs, and so is probably mistyped. If the
// agent only has jobs, it returns the reason for a warning.
func (p *plugin) checkAgentFlag(ctx context.Context, agent string) (*missingAgentError, error) {
	_, err := p.getAgent(ctx, agent)
	missing, ok := errors.AsType[*missingAgentError](err)
	if !ok || p.existsElsewhere(ctx, agent) {
		return nil, nil // users of a shared agent may not be allowed to read it
	}

	all, err := p.listRelated(ctx, cachedVersion, atAgent(path.Base(agent)))
	hasJobs := slices.ContainsFunc(all, func(d *v1alpha1.Delegation) bool { return matchesAgent(agent, d) })
	if err == nil && !hasJobs {
		return nil, fmt.Errorf("--agent: %w", missing)
	}

	return missing, nil
}

// existsElsewhere reports whether -A includes a namespace that has, or may have, a RemoteAgent of this name.
func (p *plugin) existsElsewhere(ctx context.Context, name string) bool {
	if !p.allNamespaces {
		return false
	}

	agents := &v1alpha1.RemoteAgentList{}
	err := p.client.List(ctx, agents)
	return err != nil || slices.ContainsFunc(agents.Items, func(ra v1alpha1.RemoteAgent) bool { return ra.Name == name })
}

// isRestricted reports whether any flag excludes jobs.
func (s *selection) isRestricted() bool {
	return s.labels != "" || s.hasFilter()
}

// hasFilter reports whether a flag other than -l excludes jobs.
func (s *selection) hasFilter() bool {
	byAge := s.olderThan > 0 || s.newerThan > 0
	return s.agent != "" || s.selectsByState() || byAge
}

func (s *selection) selectsByState() bool {
	return s.failed || len(s.phases) > 0
}

// stateSelectors excludes the completed jobs, which are most of a namespace, if the flags can't match one.
func (s *selection) stateSelectors() []fields.Selector {
	mayBeCompleted := func(name string) bool {
		return name == string(v1alpha1.PhaseCompleted) || slices.Contains(state.Labels(), name)
	}
	if !s.selectsByState() || slices.ContainsFunc(s.phases, mayBeCompleted) {
		return nil
	}

	return []fields.Selector{exceptPhases(v1alpha1.PhaseCompleted)}
}

func matchesAgent(agent string, d *v1alpha1.Delegation) bool {
	return agent == "" || agent == d.Spec.AgentRef.Name || agent == d.AgentKey().String()
}

func (s *selection) matchesStateAndAge(d *v1alpha1.Delegation) bool {
	// Counted from its creation, a job that waited weeks for an approval would be pruned as soon as it had a result.
	since := ptr.Deref(d.Status.CompletionTime, d.CreationTimestamp)
	return s.matchesState(d) && s.matchesTime(since.Time)
}

func (s *selection) matchesState(d *v1alpha1.Delegation) bool {
	if s.failed && !d.Status.Phase.Retryable() {
		return false
	}
	if slices.Contains(s.phases, string(v1alpha1.ReasonQueued)) && state.IsQueued(d) {
		return true
	}

	return len(s.phases) == 0 || slices.Contains(s.phases, state.Phase(d)) || slices.Contains(s.phases, state.Label(d))
}

func (s *selection) matchesTime(at time.Time) bool {
	age := time.Since(at)
	oldEnough := s.olderThan == 0 || age > s.olderThan
	newEnough := s.newerThan == 0 || age < s.newerThan

	return oldEnough && newEnough
}
