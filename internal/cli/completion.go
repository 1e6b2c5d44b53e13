// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const noFiles = cobra.ShellCompDirectiveNoFileComp

// completeNames completes the names that list returns. most limits the number of arguments unless it is 0.
func (p *plugin) completeNames(most int, list func(context.Context) ([]string, error)) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, noFiles
		}
		if err := p.connect(); err != nil {
			return nil, noFiles
		}

		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		names, err := list(ctx)
		if err != nil {
			return nil, noFiles
		}

		slices.Sort(names)
		return slices.DeleteFunc(names, func(name string) bool {
			return !strings.HasPrefix(name, prefix) || slices.Contains(args, name)
		}), noFiles
	}
}

// completeDelegations completes the names of the Delegations that match, or of all if matches is nil.
func (p *plugin) completeDelegations(most int, matches func(*v1alpha1.Delegation) bool) cobra.CompletionFunc {
	return p.completeNames(most, func(ctx context.Context) (names []string, err error) {
		candidates, err := p.listCandidates(ctx, matches)
		for _, d := range candidates {
			if matches == nil || matches(d) {
				names = append(names, d.Name)
			}
		}
		return names, err
	})
}

// listCandidates returns the Delegations that may match. The completed ones are only outlines. They are listed only if
// one with a missing result would match, since every command that takes a completed job takes such a job.
func (p *plugin) listCandidates(
	ctx context.Context, matches func(*v1alpha1.Delegation) bool,
) ([]*v1alpha1.Delegation, error) {
	if matches == nil {
		return p.listOutlines(ctx, cachedVersion, fields.Everything())
	}

	others, err := p.listRelated(ctx, cachedVersion, exceptPhases(v1alpha1.PhaseCompleted))

	completed := &v1alpha1.Delegation{}
	completed.Status.Phase = v1alpha1.PhaseCompleted
	completed.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionReady, Reason: string(v1alpha1.ReasonResultMissing)},
	}
	if err != nil || !matches(completed) {
		return others, err
	}

	outlines, err := p.listOutlines(ctx, cachedVersion, fields.Everything())
	return union(others, outlines), err
}

func (p *plugin) completeAgents(most int) cobra.CompletionFunc {
	return p.completeObjects(most, &v1alpha1.RemoteAgentList{})
}

func (p *plugin) completeSchedules() cobra.CompletionFunc {
	return p.completeObjects(0, &v1alpha1.DelegationScheduleList{})
}

func (p *plugin) completeObjects(most int, list client.ObjectList) cobra.CompletionFunc {
	return p.completeNames(most, func(ctx context.Context) (names []string, err error) {
		if err := p.client.List(ctx, list, client.InNamespace(p.namespace)); err != nil {
			return nil, err
		}

		items, err := meta.ExtractList(list)
		for _, item := range items {
			names = append(names, item.(client.Object).GetName())
		}
		return names, err
	})
}
