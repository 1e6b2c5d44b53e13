// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// jobInSession is a job without a contextId, whose task is in a context that the agent has chosen.
func jobInSession() *v1alpha1.Delegation {
	w := newWorld()
	w.Delegation.Spec.ContextID, w.Agent.HasSessions, w.Agent.NamesContexts = "", true, true
	return w.bound(v1alpha1.TaskStateCompleted).Delegation
}

func refinementInSession(target *v1alpha1.Delegation, messageID string) *world {
	w := newWorld()
	w.Delegation.Spec = v1alpha1.DelegationSpec{MessageID: messageID}
	w.Delegation.Spec.Refines = []v1alpha1.DelegationReference{{Name: target.Name}}
	w.Related.Refined, w.Agent.HasSessions = []*v1alpha1.Delegation{target}, true
	return w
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
	mustWriteJournal(retried, Journal{Retry: Retry{Number: 1, EarlierTasks: 1}})

	// A refinement that a lookup has found has no attempt, and one that was restored has no status.
	found := refinementInSession(job, "m-2").task(ListTasks, "t-5b", v1alpha1.TaskStateCompleted, start).about(job.Status.TaskID).advance().Delegation
	second := refinementInSession(found, "m-3")
	restored := second.Delegation.DeepCopy()
	c, _ := newDecision(second.State)
	attempt := c.buildSendCall(1, start).Attempt
	attempt.Deadline = start
	mustWriteJournal(restored, Journal{Attempt: &attempt})

	for name, got := range map[string]string{
		"the job after a rebuild from Git": Session(rebuilt, Related{}),
		"a retry":                          Session(retried, Related{}),
		"a reply":                          Session(continuationOf(job), Related{Job: job}),
		"a found refinement whose target is deleted":    Session(found, Related{}),
		"a refinement of a refinement":                  Session(second.Delegation, second.Related),
		"a restored refinement whose target is deleted": Session(restored, Related{}),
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
		return Session(d, Related{})
	}
	books := session("books", "m-1", "c-1")
	if books != session("books", "m-2", "c-1") {
		t.Error("two jobs of one context have different sessions")
	}
	if books == session("books", "m-1", "c-2") || books == session("payroll", "m-1", "c-1") || session("books", "m-1", "") == session("books", "m-2", "") {
		t.Error("different conversations share a session")
	}

	forged := newWorld().bound(v1alpha1.TaskStateWorking).Delegation
	forged.Namespace, forged.Status.Delivery.Session = "payroll", books
	editAttempt(forged, func(a *Attempt) { a.Session = books })
	if Session(forged, Related{}) == books {
		t.Error("a forged journal or status leads into another namespace's session")
	}
}
