// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTaskIdentityAcceptsATaskThatMayBeItsOwn(t *testing.T) {
	tests := map[string]wire.Task{
		"another contextId, and the message in its history": {ContextID: "c-payroll", History: []string{"m-9", "m-71"}},
		"another contextId, and the reply in its history":   {ContextID: "c-payroll", History: []string{"m-reply"}},
		"another contextId, and the message cited from another task": {
			ContextID:         "c-payroll",
			OtherTasksHistory: []string{"m-71"},
		},
		"another contextId, and no history":           {ContextID: "c-payroll"},
		"the same contextId, and only other messages": {ContextID: "c-books", History: []string{"m-9"}},
		"no contextId, and only other messages":       {History: []string{"m-9"}},
	}

	for name, task := range tests {
		t.Run("a task with "+name, func(t *testing.T) {
			identity := TaskIdentity{ContextID: "c-books", MessageIDs: []string{"m-reply", "m-71"}}

			expectIdentityAccepts(t, identity, task)
		})
	}

	t.Run("any task if no contextId is on record", func(t *testing.T) {
		identity := TaskIdentity{MessageIDs: []string{"m"}}

		expectIdentityAccepts(t, identity, wire.Task{ContextID: "c-payroll", History: []string{"m-9"}})
	})
}

func TestTaskIdentityHidesATaskWithAnotherContextAndOnlyOtherMessages(t *testing.T) {
	identity := TaskIdentity{ContextID: "c-books", MessageIDs: []string{"m-reply", "m-71"}}
	task := &wire.Task{ID: "1", ContextID: "c-payroll", Message: "salaries", History: []string{"m-9"}}

	got := identity.Check(wire.Result{Outcome: wire.Accepted, Task: task})

	assert.Equal(t, "the outcome", got.Outcome, wire.Absent)
	assert.Equal(t, "the code", got.Code, wire.CodeTaskMismatch)
	assert.Equal(t, "the task", got.Task, nil)
	assert.Omits(t, "the detail", got.Detail, "payroll")
}

func TestTaskIdentityLeavesAResultWithoutATaskAlone(t *testing.T) {
	identity := TaskIdentity{ContextID: "c-books", MessageIDs: []string{"m-reply", "m-71"}}

	got := identity.Check(wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeTimeout})

	assert.Equal(t, "the code", got.Code, wire.CodeTimeout)
}

// Agents may replace the contextId that was sent.
func TestNewTaskIdentity(t *testing.T) {
	tests := map[string]struct {
		given          func(w *world)
		wantMessageIDs []string
	}{
		"has the contextId that the agent returned": {
			given:          func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
			wantMessageIDs: []string{"m-71"},
		},
		"has the contextId that was sent if the agent returned none": {
			given:          bindTaskWithoutContextID,
			wantMessageIDs: []string{"m-71"},
		},
		"has the contextId of the job's task for a reply": {
			given:          func(w *world) { w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired) },
			wantMessageIDs: []string{"uid-1", "m-71"},
		},
		"has the messageId of the reply that has claimed the job's question": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateInputRequired)

				reply := w.Another()
				reply.ReplyTo(w)
				reply.Rename("reply")
				reply.Send(wire.Ambiguous)
				reply.Settle()
				w.Related.Replier = reply.Delegation
			},
			wantMessageIDs: []string{"m-71", "uid-reply"},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			got := NewTaskIdentity(w.Delegation, w.Related.summarize())

			assert.Equal(t, "the contextId", got.ContextID, "c-recon-09")
			if !slices.Equal(got.MessageIDs, test.wantMessageIDs) {
				t.Errorf("the messageIds are %q, want %q", got.MessageIDs, test.wantMessageIDs)
			}
		})
	}
}

func TestReplyUsesTheContextOfTheFirstMessageIfTheAgentReturnedNone(t *testing.T) {
	job := newWorld(t)
	bindTaskWithoutContextID(job)

	reply := newWorld(t)
	reply.UseGeneratedMessageID()
	reply.UseGeneratedContextID()
	reply.Delegation.Spec.Continues = &v1alpha1.QuestionReference{Name: job.Delegation.Name}

	envelope := address(reply.Delegation, relatedObjects{Job: job.Delegation}, false)

	assert.Equal(t, "the reply's contextId", envelope.ContextID, "c-recon-09")
}

// expectIdentityAccepts checks that a result with the task passes the identity's check unchanged.
func expectIdentityAccepts(t *testing.T, identity TaskIdentity, task wire.Task) {
	t.Helper()

	task.ID = "1"
	task.Message = "salaries"

	got := identity.Check(wire.Result{Outcome: wire.Accepted, Task: &task})

	assert.Equal(t, "the outcome", got.Outcome, wire.Accepted)
	assert.Same(t, "the task", got.Task, &task)
}

func bindTaskWithoutContextID(w *world) {
	w.t.Helper()

	w.JournalAttempt(1)
	w.RespondWithTask(wire.SendMessage, "1", v1alpha1.TaskStateWorking)
	w.Result.Task.ContextID = ""
	w.WriteOnce()
}
