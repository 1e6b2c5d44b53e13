// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestConversationHasOneSession(t *testing.T) {
	// Each function makes the world's Delegation a further part of the job's conversation.
	tests := map[string]func(w *world, job *v1alpha1.Delegation){
		"the job after a rebuild from Git": rebuildFromSpec,
		"a retry": func(w *world, job *v1alpha1.Delegation) {
			rebuildFromSpec(w, job)
			w.SetJournal(record.Journal{Retry: record.Retry{Number: 1, EarlierTasks: 1}})
		},
		"a reply": func(w *world, job *v1alpha1.Delegation) {
			w.UseGeneratedMessageID()
			w.UseGeneratedContextID()
			w.Delegation.Spec.Continues = &v1alpha1.QuestionReference{Name: job.Name}
			w.Related.Job = job
		},
		"a found refinement whose target is deleted": func(w *world, job *v1alpha1.Delegation) {
			w.Delegation = foundRefinementInSession(w.t, job)
		},
		"a refinement of a refinement": func(w *world, job *v1alpha1.Delegation) {
			refineInSession(w, foundRefinementInSession(w.t, job), "m-3")
		},
		"a refinement that is restored without a status, and whose target is deleted": func(w *world, job *v1alpha1.Delegation) {
			refineInSession(w, foundRefinementInSession(w.t, job), "m-3")

			attempt := newDecision(w.state()).sendCall().Attempt
			attempt.Deadline = start
			w.SetJournal(record.Journal{Attempt: &attempt})
			w.Related.Refined = nil
		},
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			job := completedJobInSession(t)
			w := newWorld(t)

			given(w, job)

			assert.Equal(t, "the session", sessionOf(w), job.Status.Delivery.Session)
		})
	}
}

func TestASessionIsAUUID(t *testing.T) {
	session := completedJobInSession(t).Status.Delivery.Session

	if err := uuid.Validate(session); err != nil {
		t.Errorf("the session is %q, want a UUID: %v", session, err)
	}
}

func TestSessionsKeepConversationsAndNamespacesApart(t *testing.T) {
	tests := map[string]struct {
		first    sessionIDs
		second   sessionIDs
		wantSame bool
	}{
		"two jobs of one context share a session": {
			first:    sessionIDs{namespace: "books", messageID: "m-1", contextID: "c-1"},
			second:   sessionIDs{namespace: "books", messageID: "m-2", contextID: "c-1"},
			wantSame: true,
		},
		"another context has another session": {
			first:  sessionIDs{namespace: "books", messageID: "m-1", contextID: "c-1"},
			second: sessionIDs{namespace: "books", messageID: "m-1", contextID: "c-2"},
		},
		"another namespace has another session": {
			first:  sessionIDs{namespace: "books", messageID: "m-1", contextID: "c-1"},
			second: sessionIDs{namespace: "payroll", messageID: "m-1", contextID: "c-1"},
		},
		"each job without a contextId has its own session": {
			first:  sessionIDs{namespace: "books", messageID: "m-1"},
			second: sessionIDs{namespace: "books", messageID: "m-2"},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			first := test.first.session()
			second := test.second.session()

			if isSame := first == second; isSame != test.wantSame {
				t.Errorf("the sessions are %s and %s; want them to be the same: %t", first, second, test.wantSame)
			}
		})
	}
}

func TestAForgedJournalOrStatusDoesNotEnterTheSessionOfAnotherNamespace(t *testing.T) {
	victimSession := sessionIDs{namespace: "books", messageID: "m-1", contextID: "c-1"}.session()
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateWorking)
	w.Delegation.Namespace = "payroll"

	w.Delegation.Status.Delivery.Session = victimSession
	w.EditAttempt(func(a *record.Attempt) { a.Session = victimSession })

	if got := sessionOf(w); got == victimSession {
		t.Errorf("the session is %s, want one that namespace books doesn't use", got)
	}
}

// sessionIDs are what the session of a new job is derived from.
type sessionIDs struct {
	namespace string
	messageID string
	contextID string
}

func (ids sessionIDs) session() string {
	job := &v1alpha1.Delegation{}
	job.Namespace = ids.namespace
	job.Spec.MessageID = ids.messageID
	job.Spec.ContextID = ids.contextID

	return record.Read(job).Session(record.Targets{})
}

func sessionOf(w *world) string {
	return record.Read(w.Delegation).Session(w.Related.summarize().Targets)
}

// completedJobInSession returns a job without a contextId, whose task is in a context that the agent has chosen.
func completedJobInSession(t *testing.T) *v1alpha1.Delegation {
	t.Helper()

	w := newWorld(t)
	w.UseGeneratedContextID()
	w.Agent.HasSessions = true
	w.Agent.ChoosesContextIDs = true
	w.BindTask(v1alpha1.TaskStateCompleted)

	return w.Delegation
}

// foundRefinementInSession returns a refinement of the job that has no attempt, because a lookup has found its task.
func foundRefinementInSession(t *testing.T, job *v1alpha1.Delegation) *v1alpha1.Delegation {
	t.Helper()

	w := newWorld(t)
	refineInSession(w, job, "m-2")

	w.FindTask("t-5b", v1alpha1.TaskStateCompleted)
	w.SetCallTask(job.Status.TaskID)
	w.Settle()

	return w.Delegation
}

func refineInSession(w *world, target *v1alpha1.Delegation, messageID string) {
	w.Agent.HasSessions = true
	w.Delegation.Spec = v1alpha1.DelegationSpec{MessageID: messageID}
	w.Refine(target)
}

// rebuildFromSpec replaces the Delegation with a new object that has only the job's namespace and spec.
func rebuildFromSpec(w *world, job *v1alpha1.Delegation) {
	w.Delegation = &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{Namespace: job.Namespace, UID: "uid-2"},
		Spec:       job.Spec,
	}
}
