// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const setAgentExample = `  kubectl delegation agent set reviewer --max-active-tasks 5
  kubectl delegation agent set reviewer --suspend          # and later --suspend=false

  # Replace the token, or move the agent to another address
  kubectl delegation agent set reviewer --bearer-from-file token.txt
  kubectl delegation agent set reviewer --url https://reviewer.example.org

  # Record that the agent deduplicates messages and replies for three days
  kubectl delegation agent set reviewer --deduplicates-for 3d

  # Let two teams send it work, and see its skills
  kubectl delegation agent set reviewer --share-with sales,payroll
  kubectl create rolebinding users --clusterrole delegation-operator-agent-viewer --group sales --group payroll`

// setAgentCommand is kubectl delegation agent set.
type setAgentCommand struct {
	agentConnection
	// changed reports whether the user has given a flag.
	changed func(flag string) bool

	url            string
	suspend        bool
	maxActiveTasks int32
	shareWith      []string
	retention      time.Duration
}

func (p *plugin) setAgent() *cobra.Command {
	s := &setAgentCommand{agentConnection: agentConnection{plugin: p}}
	c := &cobra.Command{
		Use:   "set REMOTEAGENT",
		Short: "Change an agent's URL, token, limit or sharing, or suspend it",
		Long: `Change a RemoteAgent. After a change of the URL or the token, the command waits until the agent is ready, and
offers to grant the manager access to the token, as agent add does. A token replaces any other spec.authentication.
The command asks before it lets existing credentials go to another host.`,
		Example:           setAgentExample,
		RunE:              p.action(1, 1, s.run),
		ValidArgsFunction: p.completeAgents(1),
	}

	f := c.Flags()
	f.StringVar(&s.url, "url", "", "the agent's base `URL`, or the URL of its card")
	f.Int32Var(&s.maxActiveTasks, "max-active-tasks", 0, "how many tasks may run concurrently; 0 for no limit")
	f.BoolVar(&s.suspend, "suspend", false, "start no new tasks; running tasks continue")
	f.StringSliceVar(&s.shareWith, "share-with", nil,
		"all other `NAMESPACES` that may use the agent")
	markFlagClearable(f, "share-with")
	markFlagsRepeatable(f, "share-with")
	f.Func("deduplicates-for", "the `DURATION` for which the agent remembers a messageId; the operator then replays "+
		"after a lost response, which repeats work if the agent doesn't deduplicate", func(text string) (err error) {
		s.retention, err = parseAge(text)
		return err
	})
	s.bindFlags(c)
	c.MarkFlagsOneRequired("url", "bearer-from-file", "bearer-from-secret", "max-active-tasks", "suspend", "share-with",
		"deduplicates-for")

	s.changed = f.Changed
	return c
}

func (s *setAgentCommand) run(ctx context.Context, args []string) error {
	changesConnection := s.changed("url") || s.hasBearer()
	if s.changed("timeout") && !changesConnection {
		return errors.New("--timeout applies only to a change of the URL or the token")
	}

	before, err := s.getAgent(ctx, trimKind(args[0]))
	if err != nil {
		return err
	}

	ra := before.DeepCopy()
	if err := s.applyURL(ra); err != nil {
		return err
	}
	if err := s.applyBearer(ctx, ra); err != nil {
		return err
	}
	if s.hasBearer() {
		// Another user may have changed the URL since this one last saw it.
		s.note("The operator will send the new token to %s.", credentialOrigin(ra))
	}
	if err := s.confirmNewOrigin(ctx, before, ra); err != nil {
		return err
	}
	s.applySettings(ra)

	if err := s.storeToken(ctx, ra); err != nil {
		return err
	}
	err = s.patch(ctx, ra, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{}), "configured")
	if err != nil || s.isDryRun() {
		return err
	}

	s.suggestBindings(ra)
	if !changesConnection {
		return nil
	}

	_, err = s.awaitReady(ctx, client.ObjectKeyFromObject(ra))
	return err
}

func (s *setAgentCommand) suggestBindings(ra *v1alpha1.RemoteAgent) {
	for _, step := range state.SharingSteps(s.prompt, ra, s.shareWith) {
		s.note("%s:\n  %s", step.Advice, step.Command)
	}
}

func (s *setAgentCommand) applyURL(ra *v1alpha1.RemoteAgent) error {
	if !s.changed("url") {
		return nil
	}
	if len(ra.Spec.Interfaces) > 0 {
		return fmt.Errorf("--url doesn't change the endpoint in spec.interfaces. Use %s",
			s.prompt.Kubectl("edit remoteagent", ra.Namespace, ra.Name))
	}

	ra.Spec.CardURL = s.url
	return nil
}

// confirmNewOrigin asks before credentials that this command doesn't replace go to another host.
func (s *setAgentCommand) confirmNewOrigin(ctx context.Context, before, after *v1alpha1.RemoteAgent) error {
	kept := after.DeepCopy()
	if s.hasBearer() {
		kept.Spec.Authentication = nil
	}

	from := credentialOrigin(before)
	to := credentialOrigin(after)
	if from == to || !hasCredentials(kept) {
		return nil
	}

	s.note("The operator will send the credentials of RemoteAgent %s to %s instead of %s.", after.Name, to, from)
	if s.isDryRun() {
		return nil
	}
	return s.askConfirmation(ctx, "Continue?", "nothing was changed")
}

func (s *setAgentCommand) applySettings(ra *v1alpha1.RemoteAgent) {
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
