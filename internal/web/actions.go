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
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

// The actions, as a form names them.
const (
	cancelAction = "cancel"
	retryAction  = "retry"
)

// jobAction is what a user may do with a job.
type jobAction struct {
	Verb, Job string
	// Seen identifies what the user decides on: the job's UID for a cancellation, and its failure for a retry.
	Seen       string
	NeedsForce bool
}

// findAction returns the action that the job's state allows; nil if there is none, or if the user may not take it.
func (v *visit) findAction(ctx context.Context, d *v1alpha1.Delegation) *jobAction {
	action := &jobAction{Job: d.Name}
	switch isOver := record.IsFinished(d); {
	case isOver && record.CanRetry(d):
		action.Verb, action.Seen, action.NeedsForce = retryAction, compose.FailureID(d), record.NeedsForce(d)
	case !isOver && d.Spec.Continues == nil && !d.Spec.Cancel:
		action.Verb, action.Seen = cancelAction, string(d.UID)
	default:
		return nil
	}
	// The dry run asks RBAC and the admission policies.
	form := url.Values{"action": {action.Verb}, "seen": {action.Seen}, "force": {"on"}}
	if apierrors.IsForbidden(takeAction(ctx, client.NewDryRunClient(v.client), d.DeepCopy(), form)) {
		return nil
	}
	return action
}

func (v *visit) submitAction(ctx context.Context, name string) error {
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return err
	}
	return takeAction(ctx, v.client, d, v.Request.PostForm)
}

func takeAction(ctx context.Context, c client.Client, d *v1alpha1.Delegation, form url.Values) error {
	switch action := form.Get("action"); {
	case action == retryAction:
		return retryJob(ctx, c, d, compose.Retry{Failure: form.Get("seen"), Force: form.Has("force")})
	case action != cancelAction:
		return fmt.Errorf("there is no action %q", action)
	case form.Get("seen") != string(d.UID):
		return fmt.Errorf("another job has taken the name %s since you opened the page", d.Name)
	case !compose.CanCancel(d):
		return fmt.Errorf("%s has ended, so there is nothing to cancel", d.Name)
	}
	return c.Patch(ctx, d, compose.Cancel(d))
}

func retryJob(ctx context.Context, c client.Client, d *v1alpha1.Delegation, retry compose.Retry) (err error) {
	if retry.Author, err = compose.CurrentUser(ctx, c); err != nil {
		return err
	}
	err = retry.Request(ctx, c, d, func(d *v1alpha1.Delegation, p client.Patch) error { return c.Patch(ctx, d, p) })
	if errors.Is(err, compose.ErrNeedsForce) {
		return errors.New("the work may have been done; confirm that the agent may do it twice")
	}
	return err
}
