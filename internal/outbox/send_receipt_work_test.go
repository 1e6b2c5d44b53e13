// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAReceiptIsAboutOneMessageInOneConversation(t *testing.T) {
	const (
		resumes    = v1alpha1.Reason("")
		isRejected = v1alpha1.ReasonMessageIDInUse
	)
	force := func(w *world) { w.EnterRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true}) }
	refineJobIn := func(w *world, contextID string) {
		target := w.JobWithTask(v1alpha1.TaskStateCompleted)
		target.Status.ContextID = contextID
		w.Delegation.Spec.ContextID = ""
		w.Refine(target)
	}

	// The deleted job has used the context c-recon-09, unless sent changes its attempt.
	tests := map[string]struct {
		sent  func(*record.Attempt)
		given func(*world)
		want  v1alpha1.Reason
	}{
		"another contextId is rejected": {
			given: func(w *world) { w.Delegation.Spec.ContextID = "c-recon-10" },
			want:  isRejected,
		},
		"a job that drops the contextId is rejected": {
			given: func(w *world) { w.Delegation.Spec.ContextID = "" },
			want:  isRejected,
		},
		"a job that adds a contextId is rejected": {
			sent:  func(a *record.Attempt) { a.Context = new("") },
			given: func(*world) {},
			want:  isRejected,
		},
		"a generated context stays the same conversation if the agent now chooses contexts": {
			sent: func(a *record.Attempt) { a.Context = new(record.GenerateContextID("books", "m-71")) },
			given: func(w *world) {
				w.Delegation.Spec.ContextID = ""
				w.Agent.ChoosesContextIDs = true
			},
			want: resumes,
		},
		"a context that the agent chose for a task that a lookup found isn't compared": {
			sent: func(a *record.Attempt) {
				a.Body = ""
				a.Context = new("chosen")
			},
			given: func(w *world) { w.Agent.ChoosesContextIDs = true },
			want:  resumes,
		},
		"a refinement in the same conversation resumes": {
			given: func(w *world) { refineJobIn(w, "c-recon-09") },
			want:  resumes,
		},
		"a refinement in another conversation is rejected": {
			given: func(w *world) { refineJobIn(w, "c-recon-10") },
			want:  isRejected,
		},
		"a refinement waits for a missing job, whose conversation may differ": {
			given: func(w *world) {
				refineJobIn(w, "c-recon-10")
				w.Related.Refined[0] = nil
			},
			want: v1alpha1.ReasonWaitingForObjects,
		},
		"force doesn't permit another message": {
			given: func(w *world) {
				force(w)
				w.Body.Content.Message = "sha256:pay-900"
			},
			want: isRejected,
		},
		"force doesn't permit other inputs": {
			sent: func(a *record.Attempt) { a.Inputs = map[int]string{0: "sha256:100"} },
			given: func(w *world) {
				force(w)
				w.Body.Inputs = map[int]string{0: "sha256:900"}
			},
			want: isRejected,
		},
		"force doesn't permit another conversation": {
			given: func(w *world) {
				force(w)
				w.Delegation.Spec.ContextID = "c-recon-10"
			},
			want: isRejected,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			deleted.BindTask(v1alpha1.TaskStateCompleted)
			deleted.EditAttempt(func(a *record.Attempt) { a.Context = new("c-recon-09") })
			if test.sent != nil {
				deleted.EditAttempt(test.sent)
			}
			w := reapplyAfterDeletion(deleted)
			test.given(w)

			got := w.Decide()

			assert.Equal(t, "the reason", got.Status.Reason(), test.want)
			assert.Equal(t, "whether the job resumes", describeStep(got.Step) == "ResumeFromReceipt", test.want == resumes)
		})
	}
}

func TestAReceiptFromAnotherEndpoint(t *testing.T) {
	reapplyAfterMove := func(w *world) {
		*w = *reapplyAfterDeletion(w)
		w.MoveAgent("endpoint-2")
		resumeFromReceipt(w)
	}

	runCases(t, map[string]testCase{
		"completes the job if the new endpoint has the task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				reapplyAfterMove(w)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"doesn't vouch for a task that the new endpoint lacks": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				reapplyAfterMove(w)
				w.Respond(wire.GetTask, wire.Absent)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			wantMessage: []string{"another endpoint"},
		},
		"doesn't vouch for a response without a task": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.Send(wire.Accepted)
				w.Result.DirectMessage = new("paid")
				w.Settle()
				reapplyAfterMove(w)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		"keeps a failure": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateFailed)
				reapplyAfterMove(w)
				w.Respond(wire.GetTask, wire.Absent)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"keeps the Done with which a user has answered that doubt": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				reapplyAfterMove(w)
				w.Respond(wire.GetTask, wire.Absent)
				w.Settle()
				w.Resolve(v1alpha1.ResolutionDone)
				w.Settle()
				w.Delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}

				reapplyAfterMove(w)
				w.Respond(wire.GetTask, wire.Absent)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}
