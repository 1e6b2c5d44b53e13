// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Some platforms run each conversation on a machine of its own, and route calls by a header. A call with another value
// reaches a machine that has none of the conversation's tasks. The contextId can't be that value, since the agent may
// choose it, and the first message needs the header already.

// Session returns the value of the RemoteAgent's sessionHeader for all calls about a Delegation. A reply and a
// refinement take it from their target. The journal and the status keep it, since that target may be deleted.
func Session(d *v1alpha1.Delegation, related Related) string {
	if journal, _ := ReadJournal(d); journal.Attempt != nil && isContextOf(d.Namespace, journal.Attempt.Session) {
		return journal.Attempt.Session
	}
	if recorded := d.Status.Delivery.Session; d.Status.TaskID != "" && isContextOf(d.Namespace, recorded) {
		return recorded
	}
	target := related.Job
	if len(related.Refined) > 0 {
		target = related.Refined[0]
	}
	if target != nil && (d.Spec.Continues != nil || len(d.Spec.Refines) > 0) {
		return Session(target, Related{})
	}
	return GenerateSession(d.Namespace, cmp.Or(mapContextID(d), GenerateContextID(d.Namespace, MessageID(d))))
}

// GenerateSession returns the session of a conversation that begins in a context. Two namespaces never get the same
// session.
func GenerateSession(namespace, contextID string) string {
	return makeContextID(namespace, "session", contextID)
}

// sessionToRecord returns the Session if the agent has any; empty otherwise.
func (dec *decision) sessionToRecord() string {
	if !dec.Agent.HasSessions {
		return ""
	}
	return Session(dec.Delegation, dec.Related)
}
