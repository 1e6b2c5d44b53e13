// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// jobInSession is a job without a contextId, whose task is in a context that the agent has chosen.
func jobInSession() *v1alpha1.Delegation {
	w := oldWorld()
	w.Delegation.Spec.ContextID, w.Agent.HasSessions, w.Agent.ChoosesContextIDs = "", true, true
	return w.bound(v1alpha1.TaskStateCompleted).Delegation
}

func refinementInSession(target *v1alpha1.Delegation, messageID string) *world {
	w := oldWorld()
	w.Delegation.Spec = v1alpha1.DelegationSpec{MessageID: messageID}
	w.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: target.Name}}
	w.Related.Refined, w.Agent.HasSessions = []*v1alpha1.Delegation{target}, true
	return w
}

func readSession(d *v1alpha1.Delegation, related relatedObjects) string {
	return record.Read(d).Session(related.summarize().Targets)
}

func TestConversationHasOneSession(t *testing.T) {
	job := jobInSession()
	want := job.Status.Delivery.Session
	if err := uuid.Validate(want); err != nil {
		t.Fatalf("the session %q is no UUID: %v", want, err)
	}
	rebuilt := &v1alpha1.Delegation{Spec: job.Spec}
	rebuilt.Namespace, rebuilt.UID = job.Namespace, "uid-2"
	retried := rebuilt.DeepCopy()
	mustWriteJournal(retried, record.Journal{Retry: record.Retry{Number: 1, EarlierTasks: 1}})

	// A refinement that a lookup has found has no attempt, and one that was restored has no status.
	found := refinementInSession(job, "m-2").task(wire.ListTasks, "t-5b", v1alpha1.TaskStateCompleted, start).
		about(job.Status.TaskID).advance().Delegation
	second := refinementInSession(found, "m-3")
	restored := second.Delegation.DeepCopy()
	c := newDecision(second.state())
	attempt := c.sendCall().Attempt
	attempt.Deadline = start
	mustWriteJournal(restored, record.Journal{Attempt: &attempt})

	for name, got := range map[string]string{
		"the job after a rebuild from Git": readSession(rebuilt, relatedObjects{}),
		"a retry":                          readSession(retried, relatedObjects{}),
		"a reply":                          readSession(continuationOf(job), relatedObjects{Job: job}),
		"a found refinement whose target is deleted":    readSession(found, relatedObjects{}),
		"a refinement of a refinement":                  readSession(second.Delegation, second.Related),
		"a restored refinement whose target is deleted": readSession(restored, relatedObjects{}),
	} {
		if got != want {
			t.Errorf("%s has the session %s; want %s", name, got, want)
		}
	}
}

func TestSessionsKeepConversationsAndNamespacesApart(t *testing.T) {
	session := func(namespace, messageID, contextID string) string {
		d := &v1alpha1.Delegation{Spec: v1alpha1.DelegationSpec{MessageID: messageID}}
		d.Namespace, d.Spec.ContextID = namespace, contextID
		return readSession(d, relatedObjects{})
	}
	books := session("books", "m-1", "c-1")
	if books != session("books", "m-2", "c-1") {
		t.Error("two jobs of one context have different sessions")
	}
	if books == session("books", "m-1", "c-2") || books == session("payroll", "m-1", "c-1") ||
		session("books", "m-1", "") == session("books", "m-2", "") {
		t.Error("different conversations share a session")
	}

	forged := oldWorld().bound(v1alpha1.TaskStateWorking).Delegation
	forged.Namespace, forged.Status.Delivery.Session = "payroll", books
	editAttempt(forged, func(a *record.Attempt) { a.Session = books })
	if readSession(forged, relatedObjects{}) == books {
		t.Error("a forged journal or status leads into another namespace's session")
	}
}
