// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAReplyIsSentOnlyWithTheClaimOnItsQuestion(t *testing.T) {
	runCases(t, map[string]testCase{
		"claims its question before it is sent": {
			given:      func(w *world) { w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired) },
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"claims a request for credentials before it is sent": {
			given:      func(w *world) { w.ReplyToTaskIn(v1alpha1.TaskStateAuthRequired) },
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"is sent with the task's id and contextId once it has the claim": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.ClaimQuestion()
			},
			wantWrites:     new(0),
			wantCall:       wire.SendMessage,
			wantCallTaskID: defaultTaskID,
			wantContextID:  "c-recon-09",
			check: func(t *testing.T, got observed) {
				assert.Equal(t, "the attempt's task", got.Call.Attempt.Task, defaultTaskID)
				if got.Call.Attempt.QuestionTime == nil {
					t.Error("the attempt has no question time, want the question's timestamp")
				}
			},
		},
		"doesn't journal a timestamp in whole seconds, which a later question may share": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.ClaimQuestion()
				w.Related.Job.Status.StateTime = &metav1.MicroTime{Time: start.Truncate(time.Second)}
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			check: func(t *testing.T, got observed) {
				assert.Equal(t, "the attempt's question time", got.Call.Attempt.QuestionTime, nil)
			},
		},
	})
}

func TestRepliesCompeteForTheClaim(t *testing.T) {
	runCases(t, map[string]testCase{
		"waits for an older reply to the same task": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Related.Replies = append(w.Related.Replies, w.OlderReply(v1alpha1.PhasePending))
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"an older reply"},
		},
		"is sent with the claim even if another reply is older": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.ClaimQuestion()
				w.Related.Replies = append(w.Related.Replies, w.OlderReply(v1alpha1.PhasePending))
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
		},
		"waits while another reply has the claim": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseSending))
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"waiting for the outcome of reply"},
		},
		"waits while the reply with the claim is Unknown, even if the agent asks again": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseUnknown))
				w.AddNextQuestion()
				w.ReadLatestQuestion()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"waiting for the outcome of reply"},
		},
		"takes over the claim of a deleted reply": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseSending))
				w.Related.Replier = nil
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"takes over the claim of a rejected reply": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseRejected))
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"takes over the claim of an abandoned reply": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseFailed))
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
		"is rejected once the agent has accepted another reply to its question": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseCompleted))
				w.MarkQuestionReplied()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonQuestionClosed,
			wantMessage: []string{"Delegation other has replied"},
		},
		"claims the next question once the agent has accepted the reply to the last one": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.GiveClaimTo(w.OlderReply(v1alpha1.PhaseSending))
				w.MarkQuestionReplied()
				w.AddNextQuestion()
				w.ReadLatestQuestion()
			},
			wantWrites: new(0),
			wantStep:   UpdateJob{},
		},
	})
}

func TestAReplyNeedsAMatchingJobThatAsks(t *testing.T) {
	runCases(t, map[string]testCase{
		"waits while the job doesn't exist": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Related.Job = nil
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForObjects,
			wantMessage: []string{"doesn't exist"},
		},
		"is rejected if the task doesn't ask": {
			given:      func(w *world) { w.ReplyToTaskIn(v1alpha1.TaskStateWorking) },
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
		"is rejected if the task has finished": {
			given:            func(w *world) { w.ReplyToTaskIn(v1alpha1.TaskStateCompleted) },
			wantWrites:       new(1),
			wantPhase:        v1alpha1.PhaseRejected,
			wantReason:       v1alpha1.ReasonQuestionClosed,
			wantMessage:      []string{"accepts no more messages", "outcome"},
			wantNotInMessage: []string{"kubectl"},
		},
		"is rejected if it continues a reply, and names that reply's job": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Related.Job.Spec.Continues = &v1alpha1.QuestionReference{Name: "first"}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"is a reply", "continues: {name: first}"},
		},
		"is rejected if the task is at another RemoteAgent": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Related.Job.Spec.AgentRef.Name = "elsewhere"
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"spec.agentRef differs", "agentRef: {name: elsewhere}"},
		},
		"is rejected if the task has another contextId": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Delegation.Spec.ContextID = "c-other"
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"spec.contextId is"},
		},
	})
}
