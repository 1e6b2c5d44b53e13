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
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const noFiles = cobra.ShellCompDirectiveNoFileComp

// completeNames completes the names of the objects that match, or of all if matches is nil. most limits the number of
// arguments unless it is 0.
func completeNames[T client.Object](
	p *plugin, list client.ObjectList, most int, matches func(T) bool,
) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, prefix string) (names []string, _ cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, noFiles
		}
		if err := p.connect(); err != nil {
			return nil, noFiles
		}

		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
		defer cancel()
		if err := p.client.List(ctx, list, client.InNamespace(p.namespace)); err != nil {
			return nil, noFiles
		}

		items, _ := meta.ExtractList(list) // fails only if it isn't a list
		for _, item := range items {
			name := item.(T).GetName()
			eligible := matches == nil || matches(item.(T))
			if eligible && strings.HasPrefix(name, prefix) && !slices.Contains(args, name) {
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
