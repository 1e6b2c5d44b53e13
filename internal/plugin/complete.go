// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// completionTimeout is how long a shell waits at most for names.
const completionTimeout = 5 * time.Second

type completion = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective)

// completeFlag registers a flag's completion. It panics if the command lacks the flag.
func completeFlag(c *cobra.Command, flag string, f completion) {
	if err := c.RegisterFlagCompletionFunc(flag, f); err != nil {
		panic(err)
	}
}

func completeValues(values ...string) completion {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		return values, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeNames completes the names of objects. It offers none if the cluster doesn't respond.
func (p *plugin) completeNames(list func(context.Context, *cluster) ([]string, error), most int) completion {
	return func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if most > 0 && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
		defer cancel()
		k, err := p.connect()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		all, err := list(ctx, k)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return slices.DeleteFunc(all, func(name string) bool {
			return !strings.HasPrefix(name, prefix) || slices.Contains(args, name)
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// delegationFilter selects Delegations to be completed.
type delegationFilter func(*v1alpha1.Delegation) bool

func delegations(wanted delegationFilter) func(context.Context, *cluster) ([]string, error) {
	return func(ctx context.Context, k *cluster) ([]string, error) {
		list := &v1alpha1.DelegationList{}
		err := k.List(ctx, list, client.InNamespace(k.namespace))
		var names []string
		for i := range list.Items {
			if d := &list.Items[i]; wanted == nil || wanted(d) {
				names = append(names, d.Name)
			}
		}
		return names, err
	}
}

func remoteAgents(ctx context.Context, k *cluster) ([]string, error) {
	list := &v1alpha1.RemoteAgentList{}
	err := k.List(ctx, list, client.InNamespace(k.namespace))
	var names []string
	for i := range list.Items {
		names = append(names, list.Items[i].Name)
	}
	return names, err
}
