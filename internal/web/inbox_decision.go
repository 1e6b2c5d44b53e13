// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// decisionForm is the form for an unknown outcome.
type decisionForm struct {
	// Attempt identifies the attempt whose outcome is unknown.
	Attempt string
	// Input is the user's refused decision, and otherwise empty.
	Input compose.Decision
	// Ignored explains why the operator hasn't applied spec.resolution.
	Ignored string
	choices []v1alpha1.ResolutionAction

	// Job and Question are what a reply answers. They are nil for a job, and if they are gone.
	Job      *v1alpha1.Delegation
	Question *v1alpha1.Question
}

func (v *visit) readDecisionForm(ctx context.Context, d *v1alpha1.Delegation) decisionForm {
	attempt := record.Read(d).LatestAttempt()
	form := decisionForm{Attempt: attemptID(d, attempt)}

	if earlier := d.Spec.Resolution; earlier != nil && earlier.Attempt == attempt {
		_, form.Ignored = state.CheckResolution(d, *earlier)
		if form.Ignored != "" && earlier.Author == v.User {
			form.Input = compose.Decision{Action: earlier.Action, TaskID: earlier.TaskID, Note: earlier.Note}
		}
	}

	if posted := v.Request.PostForm; posted.Has("resourceVersion") {
		form.Input = parseDecision(posted)
		form.Input.TaskID = posted.Get("task")
		if posted.Get("attempt") != form.Attempt {
			form.Input.Action = "" // no choice carries over to another attempt
		}
	}

	form.Job, form.Question = v.readAnswered(ctx, d)
	form.choices = compose.Choices(d, form.Job)
	return form
}

// Offers reports whether the form has a choice.
func (f decisionForm) Offers(action v1alpha1.ResolutionAction) bool {
	return slices.Contains(f.choices, action)
}

// readAnswered returns the job and the question that a reply answers. Each may be nil.
func (v *visit) readAnswered(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.Delegation, *v1alpha1.Question) {
	if d.Spec.Continues == nil {
		return nil, nil
	}

	job, err := v.getDelegation(ctx, d.Spec.Continues.Name)
	v.noteReadError(err)
	if err != nil || state.IsForOtherJob(d, job) {
		return nil, nil
	}

	return job, state.FindQuestion(job, d.Spec.Continues.Digest)
}
