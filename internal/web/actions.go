// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The values of a form's "action" field.
const (
	cancelAction = "cancel"
	retryAction  = "retry"
)

// jobAction is a cancellation or a retry that is offered to the user.
type jobAction struct {
	Verb string
	Job  string
	// Seen identifies what the user was looking at: the job's UID for a cancellation, and its failure for a retry.
	Seen            string
	NeedsForce      bool
	MayBePartlyDone bool
}

// permittedAction returns the job's available action, or nil if there is none or the user isn't authorized to take it.
func (v *visit) permittedAction(ctx context.Context, d *v1alpha1.Delegation) *jobAction {
	action := availableAction(d)
	if action == nil {
		return nil
	}

	// A dry run consults both RBAC and the admission policies.
	form := url.Values{"action": {action.Verb}, "seen": {action.Seen}, "force": {"on"}}
	err := takeAction(ctx, client.NewDryRunClient(v.client), d.DeepCopy(), form)
	if apierrors.IsForbidden(err) {
		return nil
	}

	return action
}

// availableAction returns the action that the job's state allows, or nil.
func availableAction(d *v1alpha1.Delegation) *jobAction {
	finished := record.IsFinished(d)
	if finished && record.CanRetry(d) {
		return &jobAction{
			Verb:            retryAction,
			Job:             d.Name,
			Seen:            compose.FailureID(d),
			NeedsForce:      record.NeedsForce(d),
			MayBePartlyDone: state.MayBePartlyDone(d),
		}
	}

	isReply := d.Spec.Continues != nil
	if finished || isReply || d.Spec.Cancel {
		return nil
	}

	return &jobAction{Verb: cancelAction, Job: d.Name, Seen: string(d.UID)}
}

func (v *visit) submitAction(ctx context.Context, name string) error {
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return err
	}

	return takeAction(ctx, v.client, d, v.Request.PostForm)
}

func takeAction(ctx context.Context, c client.Client, d *v1alpha1.Delegation, form url.Values) error {
	action := form.Get("action")
	switch action {
	case cancelAction:
		return cancelJob(ctx, c, d, form.Get("seen"))
	case retryAction:
		return retryJob(ctx, c, d, compose.Retry{Failure: form.Get("seen"), Force: form.Has("force")})
	default:
		return fmt.Errorf("unknown action %q", action)
	}
}

func cancelJob(ctx context.Context, c client.Client, d *v1alpha1.Delegation, seenUID string) error {
	if seenUID != string(d.UID) {
		return fmt.Errorf("another job has taken the name %s since you opened the page", d.Name)
	}
	if !compose.CanCancel(d) {
		return fmt.Errorf("%s has finished, so there is nothing to cancel", d.Name)
	}

	return c.Patch(ctx, d, compose.Cancel(d))
}

func retryJob(ctx context.Context, c client.Client, d *v1alpha1.Delegation, retry compose.Retry) error {
	author, err := compose.CurrentUser(ctx, c)
	if err != nil {
		return err
	}
	retry.Author = author

	err = retry.Request(ctx, c, d, func(d *v1alpha1.Delegation, p client.Patch) error { return c.Patch(ctx, d, p) })
	if errors.Is(err, compose.ErrNeedsForce) {
		return errors.New("the work may have been done; confirm that the agent may do it twice")
	}
	return err
}

// createRevision creates a job that refines another. The form supplies its name, so a double submit creates only one.
func (v *visit) createRevision(ctx context.Context, form url.Values) error {
	text := formText(form)
	if text == "" {
		return errors.New("the text is empty; write what the agent should change")
	}

	target, err := v.getDelegation(ctx, form.Get("refines"))
	if err != nil {
		return err
	}

	var draft v1alpha1.Delegation
	draft.Name = form.Get("name")
	draft.Labels = inherit.Labels(target.Labels, nil)
	draft.Spec.Message = textMessage(text)
	compose.Refine(&draft, target)

	d, err := compose.Complete(draft, v.Namespace)
	if err != nil {
		return err
	}

	return compose.Create(ctx, v.client, d)
}

func textMessage(text string) v1alpha1.MessageTemplate {
	return v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &text}}}
}
