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

  # Record that the agent deduplicates messages and replies for three days
  kubectl delegation agent set reviewer --deduplicates-for 3d

  # Let two teams send it work, and see its skills
  kubectl delegation agent set reviewer --share-with sales,payroll
  kubectl create rolebinding users --clusterrole delegation-operator-agent-viewer --group sales --group payroll`

// setAgentCommand is kubectl delegation agent set.
type setAgentCommand struct {
	*plugin
	// changed reports whether the user has given a flag.
	changed func(flag string) bool

	suspend        bool
	maxActiveTasks int32
	shareWith      []string
	retention      time.Duration
}

func (p *plugin) setAgent() *cobra.Command {
	s := &setAgentCommand{plugin: p}
	c := &cobra.Command{
		Use:               "set REMOTEAGENT",
		Short:             "Limit, suspend or share an agent, or record that it deduplicates",
		Example:           setAgentExample,
		RunE:              p.action(1, 1, s.run),
		ValidArgsFunction: p.completeAgents(1),
	}

	f := c.Flags()
	f.Int32Var(&s.maxActiveTasks, "max-active-tasks", 0, "how many tasks may run concurrently; 0 for no limit")
	f.BoolVar(&s.suspend, "suspend", false, "start no new tasks; running tasks continue")
	f.StringSliceVar(&s.shareWith, "share-with", nil, "all other `NAMESPACES` that may use the agent"+emptyMeansNone+repeatable)
	f.Func("deduplicates-for", "the `DURATION` for which the agent remembers a messageId; the operator then resends "+
		"after a lost response, which repeats work if the agent doesn't deduplicate", func(text string) (err error) {
		s.retention, err = parseAge(text)
		return err
	})
	c.MarkFlagsOneRequired("max-active-tasks", "suspend", "share-with", "deduplicates-for")
	p.bindWrite(c)

	s.changed = f.Changed
	return c
}

func (s *setAgentCommand) run(ctx context.Context, args []string) error {
	ra, err := s.getAgent(ctx, trimKind(args[0]))
	if err != nil {
		return err
	}
	patch := client.MergeFromWithOptions(ra.DeepCopy(), client.MergeFromWithOptimisticLock{})

	if s.changed("max-active-tasks") {
		ra.Spec.Delivery.MaxActiveTasks = s.maxActiveTasks
	}
	if s.changed("suspend") {
		ra.Spec.Suspend = s.suspend
	}
	if s.changed("deduplicates-for") {
		ra.Spec.Contract.Deduplication = &v1alpha1.Deduplication{
			Mode:      v1alpha1.DeduplicationMessageID,
			Retention: metav1.Duration{Duration: s.retention},
		}
	}
	if s.changed("share-with") {
		before := screen.DescribeSharing(ra)
		ra.Spec.AllowedNamespaces = allowedNamespaces(s.shareWith)
		s.note("%s was shared %s, and is now shared %s.", ra.Name, before, screen.DescribeSharing(ra))
	}

	return s.patch(ctx, ra, patch, "configured")
}

// allowedNamespaces selects namespaces by name, because a tenant may be able to set any other label.
func allowedNamespaces(names []string) v1alpha1.AllowedNamespaces {
	if len(names) == 0 {
		return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSame}
	}

	selector := &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{
		Key:      corev1.LabelMetadataName,
		Operator: metav1.LabelSelectorOpIn,
		Values:   names,
	}}}
	return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSelector, Selector: selector}
}
