// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestARefinementNeedsFinishedTasks(t *testing.T) {
	runCases(t, map[string]testCase{
		"is sent with references to the finished tasks": {
			given:         func(w *world) { refineTasksIn(w, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateFailed) },
			wantWrites:    new(0),
			wantCall:      wire.SendMessage,
			wantContextID: "c-recon-09",
			check: func(t *testing.T, got observed) {
				assert.Equal(t, "the message's taskId", got.Call.Envelope.TaskID, "")
				if diff := cmp.Diff([]string{defaultTaskID, defaultTaskID}, got.Call.Attempt.References); diff != "" {
					t.Errorf("unexpected references (-want +got):\n%s", diff)
				}
			},
		},
		"is rejected if a job has neither a task nor a known context": {
			given: func(w *world) {
				refineTasksIn(w, v1alpha1.TaskStateCompleted)
				w.Related.Refined[0].Status = v1alpha1.DelegationStatus{
					Phase:    v1alpha1.PhaseCompleted,
					Delivery: v1alpha1.DeliveryStatus{State: v1alpha1.DeliveryAccepted},
				}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"no response that shows its context"},
		},
		"waits until all its tasks have finished": {
			given:       func(w *world) { refineTasksIn(w, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateWorking) },
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForDelegation,
			wantMessage: []string{"to finish"},
		},
		"waits while a target doesn't exist": {
			given: func(w *world) {
				refineTasksIn(w, v1alpha1.TaskStateCompleted)
				w.Delegation.Spec.MessageID = "from-git"
				w.Related.Refined[0] = nil
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonWaitingForObjects,
			wantMessage: []string{"the work may have been done"},
		},
		"waits for a retry if the agent has lost the task": {
			given: func(w *world) {
				refineTasksIn(w, v1alpha1.TaskStateWorking)
				w.Related.Refined[0].Status.Phase = v1alpha1.PhaseFailed
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonDependencyFailed,
			wantMessage: []string{"retry of Delegation job"},
			wantStalled: new(true),
		},
		"is rejected if the agent has lost the task of a canceled job": {
			given: func(w *world) {
				refineTasksIn(w, v1alpha1.TaskStateWorking)
				w.Related.Refined[0].Status.Phase = v1alpha1.PhaseFailed
				w.Related.Refined[0].Spec.Cancel = true
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"isn't known"},
		},
		"is rejected if it refines a reply, and names that reply's job": {
			given: func(w *world) {
				refineTasksIn(w, v1alpha1.TaskStateCompleted)
				w.Related.Refined[0].Spec.Continues = &v1alpha1.QuestionReference{Name: "first"}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"is a reply", "refines: [{name: first}]"},
		},
	})
}

func TestTargetsAreAtTheSameAgent(t *testing.T) {
	runCases(t, map[string]testCase{
		"rejects a refinement if one of its tasks is at another RemoteAgent": {
			given: func(w *world) {
				refineTasksIn(w, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted)
				w.Related.Refined[1].Spec.AgentRef.Name = "elsewhere"
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"spec.agentRef differs"},
		},
		"accepts a tenant's refinement of a task at the same RemoteAgent": {
			given:      func(w *world) { refineAsTenant(w, v1alpha1.AgentReference{Name: "finance", Namespace: "books"}) },
			wantWrites: new(0),
			wantCall:   wire.ListTasks,
		},
		"rejects a tenant's refinement of a task at a RemoteAgent of the same name in another namespace": {
			given:      func(w *world) { refineAsTenant(w, v1alpha1.AgentReference{Name: "finance"}) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
	})
}

// refineTasksIn makes the Delegation a refinement with generated ids, and with one target for each state.
func refineTasksIn(w *world, states ...v1alpha1.TaskState) {
	w.t.Helper()

	w.UseGeneratedMessageID()
	w.UseGeneratedContextID()
	for _, state := range states {
		w.Refine(w.JobWithTask(state))
	}
}

// refineAsTenant makes the Delegation a tenant's refinement of a job that has completed at an agent.
func refineAsTenant(w *world, targetAgent v1alpha1.AgentReference) {
	sendAsTenant(w, "m-2", "")

	job := w.Delegation.DeepCopy()
	job.Name = "job"
	job.UID = "uid-job"
	job.Spec.AgentRef = targetAgent
	job.Status = v1alpha1.DelegationStatus{
		Phase:     v1alpha1.PhaseCompleted,
		State:     v1alpha1.TaskStateCompleted,
		TaskID:    "t-own",
		ContextID: "c-own",
	}

	w.Refine(job)
}
