// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"net/url"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// isRevisionForbidden reports whether RBAC or an admission policy keeps the user from revising a job, which may be nil.
func (v *visit) isRevisionForbidden(ctx context.Context, job *v1alpha1.Delegation) bool {
	if job == nil {
		return false
	}

	d, err := buildRevision(job, "dry run", "")
	if err != nil {
		return false
	}

	d.GenerateName = "revision-"
	return apierrors.IsForbidden(compose.Create(ctx, client.NewDryRunClient(v.client), d))
}

// createRevision creates a job that refines the newest version of a conversation, and returns its name.
func (v *visit) createRevision(ctx context.Context, form url.Values) (string, error) {
	text := formText(form)
	if text == "" {
		return "", errors.New("the text is empty; write what the agent should change")
	}

	seen, err := v.getDelegation(ctx, form.Get("refines"))
	if err != nil {
		return "", err
	}

	target, err := v.getDelegation(ctx, v.newestVersion(seen.Name))
	if err != nil {
		return "", err
	}

	d, err := buildRevision(target, text, messageIDOf(form))
	if err != nil {
		return "", err
	}

	// The name follows the job on the form, so that a second submission finds the revision of the first.
	err = compose.CreateRefinement(ctx, v.client, d, seen)
	return d.Name, err
}

// newestVersion returns the name of the latest job in a job's conversation that has completed or still runs. The form
// may be older than that job, and a revision of an earlier one would drop its changes.
func (v *visit) newestVersion(name string) string {
	for _, d := range slices.Backward(listConversation(v.index.relatives(name), name)) {
		if d.Name == name {
			break
		}

		mayComplete := !record.IsFinished(d) && !d.Spec.Cancel && !state.IsStuck(d)
		isVersion := mayComplete || state.IsRevisable(d)
		if isVersion && d.Spec.Continues == nil {
			return d.Name
		}
	}

	return name
}

// buildRevision returns a revision without a name. It generates the messageID if that is empty.
func buildRevision(target *v1alpha1.Delegation, text, messageID string) (*v1alpha1.Delegation, error) {
	var draft v1alpha1.Delegation
	draft.Labels = inherit.Labels(target.Labels, nil)
	draft.Spec.MessageID = messageID
	draft.Spec.Message = textMessage(text)
	compose.Refine(&draft, target)

	if err := compose.CheckTexts(draft.Spec.Message); err != nil {
		return nil, err
	}
	return compose.Complete(draft, target.Namespace)
}
