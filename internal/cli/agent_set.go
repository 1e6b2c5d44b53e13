// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

const setAgentExample = `  kubectl delegation agent set reviewer --max-active-tasks 5
  kubectl delegation agent set reviewer --suspend          # and later --suspend=false

  # The agent's owner promises that copies of a message or a reply do the work once, for three days
  kubectl delegation agent set reviewer --deduplicates-for 3d

  # Let two teams send it work, and see its skills
  kubectl delegation agent set reviewer --share-with sales,payroll
  kubectl create rolebinding users --clusterrole delegation-operator-agent-viewer --group sales --group payroll`

func (p *plugin) setAgent() *cobra.Command {
	var isSuspended bool
	var maxActiveTasks int32
	var teams []string
	var retention time.Duration
	c := &cobra.Command{
		Use: "set REMOTEAGENT", Short: "Limit, suspend or share an agent, or record that it deduplicates",
		Example: setAgentExample, ValidArgsFunction: p.completeAgents(1),
	}
	f := c.Flags()
	f.Int32Var(&maxActiveTasks, "max-active-tasks", 0, "how many tasks may run concurrently; 0 for no limit")
	f.BoolVar(&isSuspended, "suspend", false, "start no new task; running tasks go on")
	f.StringSliceVar(&teams, "share-with", nil, "all other `NAMESPACES` that may use the agent; empty for none")
	f.Func("deduplicates-for", "the `DURATION` for which the agent remembers a messageId; the operator then sends "+
		"again after a lost response, so a false promise repeats work", func(text string) (err error) {
		retention, err = parseAge(text)
		return err
	})
	c.MarkFlagsOneRequired("max-active-tasks", "suspend", "share-with", "deduplicates-for")
	p.bindWrite(c)
	c.RunE = p.action(1, 1, func(ctx context.Context, args []string) error {
		ra, err := p.getAgent(ctx, trimKind(args[0]))
		if err != nil {
			return err
		}
		patch := client.MergeFromWithOptions(ra.DeepCopy(), client.MergeFromWithOptimisticLock{})
		if f.Changed("max-active-tasks") {
			ra.Spec.Delivery.MaxActiveTasks = maxActiveTasks
		}
		if f.Changed("suspend") {
			ra.Spec.Suspend = isSuspended
		}
		if f.Changed("deduplicates-for") {
			ra.Spec.Contract.Deduplication = &v1alpha1.Deduplication{
				Mode: v1alpha1.DeduplicationMessageID, Retention: metav1.Duration{Duration: retention},
			}
		}
		if f.Changed("share-with") {
			before := screen.DescribeSharing(ra)
			ra.Spec.AllowedNamespaces = allowNamespaces(teams)
			p.note("%s was shared %s, and is now shared %s.", ra.Name, before, screen.DescribeSharing(ra))
		}
		return p.patch(ctx, ra, patch, "configured")
	})
	return c
}

func allowNamespaces(names []string) v1alpha1.AllowedNamespaces {
	if len(names) == 0 {
		return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSame}
	}
	byName := metav1.LabelSelectorRequirement{
		Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpIn, Values: names,
	}
	selector := &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{byName}}
	return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSelector, Selector: selector}
}
