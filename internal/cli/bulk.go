// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// selectionHelp ends the help of the commands that use a jobSelection.
const selectionHelp = `

Specify the jobs by name, or with -l, --agent, --phase, --failed, --older-than, --newer-than or --all. A job must
match all of these flags. Its age counts from when it finished, or from its creation if it is unfinished.
To preview the selection, add --dry-run=client.`

// jobSelection holds the flags with which cancel, retry and prune select jobs.
type jobSelection struct {
	*plugin
	filter listFilter
	failed bool
	all    bool
}

func (s *jobSelection) bindSelection(c *cobra.Command) {
	s.bindSelector(c)
	s.bindAllNamespaces(c)
	s.filter.bind(c)
	c.Flags().BoolVar(&s.failed, "failed", false, "only jobs that are Failed, Rejected or Undelivered")
	c.Flags().BoolVar(&s.all, "all", false, "all jobs in the namespace")

	utilruntime.Must(c.RegisterFlagCompletionFunc("agent", s.completeAgents(0)))
}

// selectJobs returns the named Delegations, or else those that match the flags.
func (s *jobSelection) selectJobs(ctx context.Context, names []string) ([]*v1alpha1.Delegation, error) {
	if len(names) == 0 && !s.all && !s.hasFilter() {
		return nil, errors.New("no jobs are selected; specify NAME or -l SELECTOR, a filter such as --older-than, or --all")
	}
	if len(names) > 0 && s.all {
		return nil, errors.New("names can't be combined with --all")
	}
	if s.wait && s.allNamespaces {
		return nil, errors.New("--wait can't be combined with -A")
	}

	list, err := s.findDelegations(ctx, names)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return !s.matches(d) }), nil
}

func (s *jobSelection) hasFilter() bool {
	byAge := s.filter.olderThan > 0 || s.filter.newerThan > 0
	byGroup := s.selector != "" || s.filter.agent != ""
	return s.selectsByState() || byAge || byGroup
}

func (s *jobSelection) selectsByState() bool {
	return s.failed || len(s.filter.phases) > 0
}

func (s *jobSelection) matches(d *v1alpha1.Delegation) bool {
	if s.failed && !d.Status.Phase.Retryable() {
		return false
	}

	// Counted from its creation, a job that waited weeks for an approval would be pruned as soon as it had a result.
	since := ptr.Deref(d.Status.CompletionTime, d.CreationTimestamp)
	return s.filter.matchesPhase(d) && s.filter.matchesAgent(d) && s.filter.matchesTime(since.Time)
}
