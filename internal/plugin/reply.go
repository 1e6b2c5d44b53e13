// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

func (p *plugin) reply() *cobra.Command {
	d, ahead := newDraft(), false
	c := &cobra.Command{
		Use: "reply NAME [TEXT]", Short: "Answer the question of a Delegation's task",
		Long: "Create a Delegation that continues another one: its message is the answer to the question that the\n" +
			"agent asked. Its name says which question it answers, so that neither giving the command twice nor\n" +
			"two people at once answer twice.",
		Example: fmt.Sprintf("  %[1]s reply reconcile-2026-09 Approve --data '{\"approve\": true}'", p.called),
		Args:    p.checkArgCount(1, 2, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			return p.createReply(c.Context(), d, args, ahead)
		},
		ValidArgsFunction: p.completeNames(delegations(state.HasOpenQuestion), 1),
	}
	c.Flags().StringVar(&d.Name, "name", "",
		"name of the new Delegation, with --ahead; NAME-reply-N by default, for the question N")
	c.Flags().BoolVar(&ahead, "ahead", false, "answer the next question, which the agent has not asked yet")
	d.bind(c)
	return c
}

func (p *plugin) createReply(ctx context.Context, d *draft, args []string, ahead bool) error {
	if d.Name != "" && !ahead {
		// Two replies to one question have the same name, so only one is created. With another name the second would be sent
		// to the next question.
		return &compose.Error{Field: "--name",
			Problem: "an answer has the name of its question, so that there are not two to one",
			Remedy:  "leave it out, or give --ahead, if an answer to the next question will do"}
	}
	k, err := p.connect()
	if err != nil {
		return err
	}
	target, err := k.delegation(ctx, parseNames(args)[0])
	if err != nil {
		return err
	}
	if target.Status.Phase.Finished() {
		return fmt.Errorf("%s is %s, and a task that is done takes no more messages: %s TEXT follows it up with a new task",
			target.Name, target.Status.Phase, k.prompt.Command("refine", target))
	}
	maker, err := k.findMaker(ctx, target)
	if err != nil {
		return err
	}
	if err := k.dropVoidClaim(ctx, maker); err != nil {
		return err
	}
	d.Agent, d.Continues = target.AgentKey().String(), target.Name
	if d.Name == "" {
		d.Name = fmt.Sprintf("%s-reply-%d", maker.Name, max(1, maker.Status.Interruptions+questionOffset(maker)))
	}
	switch {
	case state.HasOpenQuestion(maker):
		p.note("%s asks: %s", maker.Name, agent.CleanText(maker.Status.Question))
	case ahead:
		p.note("%s does not ask now; the answer is sent once it does.", maker.Name)
	case maker.Status.AnsweredBy != nil:
		return fmt.Errorf("the question of %s is answered by %[2]s: --ahead makes an answer to the next one, "+
			"if the agent asks again. "+
			"If %[2]s is done or stuck and the task still asks: kubectl delete delegation -n %[3]s %[2]s", maker.Name,
			maker.Status.AnsweredBy.Name, maker.Namespace)
	default:
		return fmt.Errorf("%s does not ask (it is in the phase %q): --ahead makes an answer that is sent once it does",
			maker.Name, maker.Status.Phase)
	}
	d.message.Texts = append(args[1:], d.message.Texts...)
	return p.submit(ctx, d)
}

// dropVoidClaim removes the claim on a question from the local copy if its holder is gone. The operator then gives the
// question to the next reply.
func (k *cluster) dropVoidClaim(ctx context.Context, d *v1alpha1.Delegation) error {
	by := d.Status.AnsweredBy
	if by == nil {
		return nil
	}
	holder := &v1alpha1.Delegation{}
	err := k.Get(ctx, client.ObjectKey{Namespace: d.Namespace, Name: by.Name}, holder)
	if err != nil && !apierrors.IsNotFound(err) {
		return explain(err)
	}
	if err != nil || holder.UID != by.UID {
		d.Status.AnsweredBy = nil
	}
	return nil
}

// dropVoidClaims returns the list without such claims on questions that the agents ask now.
func (k *cluster) dropVoidClaims(ctx context.Context, list []v1alpha1.Delegation) ([]v1alpha1.Delegation, error) {
	list = slices.Clone(list)
	for i := range list {
		if questionOffset(&list[i]) == 0 {
			if err := k.dropVoidClaim(ctx, &list[i]); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// questionOffset is 0 if the task asks now, and 1 if a reply would be for its next question.
func questionOffset(d *v1alpha1.Delegation) int32 {
	if d.Status.Phase == v1alpha1.PhaseInputRequired || d.Status.Phase == v1alpha1.PhaseAuthRequired {
		return 0
	}
	return 1
}

// maxChain limits how many replies are followed back to the Delegation that made the task.
const maxChain = 64

// findMaker follows spec.continues to the Delegation that made the task. If one on the way was deleted, it returns the
// earliest remaining Delegation of the task.
func (k *cluster) findMaker(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	for range maxChain {
		if d.Spec.Continues == nil {
			return d, nil
		}
		next, err := k.delegation(ctx, d.Spec.Continues.Name)
		if apierrors.IsNotFound(err) && d.Status.TaskID != "" {
			list := &v1alpha1.DelegationList{}
			err = k.List(ctx, list, client.InNamespace(k.namespace))
			return outbox.FindEarliest(d, list.Items), explain(err)
		}
		if err != nil {
			return nil, fmt.Errorf("spec.continues of %s: %w", d.Name, err)
		}
		d = next
	}
	return nil, fmt.Errorf("spec.continues of %s leads through more than %d answers, or in a circle", d.Name, maxChain)
}

func (p *plugin) refine() *cobra.Command {
	d := newDraft()
	var also []string
	c := &cobra.Command{
		Use: "refine NAME [TEXT]", Short: "Follow up a Delegation's result with a new task",
		Long: "Create a Delegation that refines others: a new task in the same context that refers to theirs. It is\n" +
			"sent once they are done.",
		Example: fmt.Sprintf("  %[1]s refine reconcile-2026-09 'Leave out bank fees' --name revise-2026-09", p.called),
		Args:    p.checkArgCount(1, 2, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			return p.createRefinement(c.Context(), d, args, also)
		},
		ValidArgsFunction: p.completeNames(delegations(nil), 1),
	}
	c.Flags().StringVar(&d.Name, "name", "",
		"name of the new Delegation; NAME-refine-N by default, with the first N that is free")
	c.Flags().StringArrayVar(&also, "also", nil, "another Delegation that it refines; may be repeated")
	d.bind(c)
	completeFlag(c, "also", p.completeNames(delegations(nil), 0))
	return c
}

func (p *plugin) createRefinement(ctx context.Context, d *draft, args, also []string) error {
	k, err := p.connect()
	if err != nil {
		return err
	}
	target, err := k.delegation(ctx, parseNames(args)[0])
	if err != nil {
		return err
	}
	d.Agent, d.Refines = target.AgentKey().String(), append([]string{target.Name}, parseNames(also)...)
	if d.Name == "" {
		taken, err := delegations(nil)(ctx, k)
		if err != nil {
			return explain(err)
		}
		for n := 1; d.Name == "" || slices.Contains(taken, d.Name); n++ {
			d.Name = fmt.Sprintf("%s-refine-%d", target.Name, n)
		}
	}
	if !target.Status.Phase.Finished() {
		p.note("%s", screen.Line(fmt.Sprintf("%s is not done; this is sent once it is.", target.Name), 200))
	}
	d.message.Texts = append(args[1:], d.message.Texts...)
	return p.submit(ctx, d)
}
