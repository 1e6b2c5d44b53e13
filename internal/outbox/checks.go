// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file has the checks that come before an attempt. Each returns why the message can't be sent, or nil. The
// functions in send.go call them in order.

// tieBreakWait is how long two Delegations with the same messageId and the same creation second wait before they send.
// In that time each of them can see the other in the cache.
const tieBreakWait = 2 * time.Second

// firstProblem returns the first problem that the checks find; nil if there is none.
func firstProblem(checks ...func() *Problem) *Problem {
	for _, check := range checks {
		if p := check(); p != nil {
			return p
		}
	}
	return nil
}

func (dec *decision) checkAgent() *Problem { return dec.Agent.Problem }

func (dec *decision) checkBody() *Problem { return dec.Body.Problem }

// checkEncoding blocks a message whose first attempt a newer version of the manager has made. This version might encode
// a copy differently.
func (dec *decision) checkEncoding() *Problem {
	if dec.canEncode() {
		return nil
	}
	return dec.explain(textNewerEncoding, "encoding", fmt.Sprint(dec.envelope.Encoding))
}

func (dec *decision) canEncode() bool { return dec.envelope.Encoding <= LatestEncoding }

func (dec *decision) checkSuspend() *Problem {
	if dec.spec.Suspend && !dec.spec.Cancel {
		return dec.explain(textSuspended)
	}
	return nil
}

// checkExpiry ends a message whose spec.notAfter has passed, so that an old manifest isn't sent.
func (dec *decision) checkExpiry() *Problem {
	if !dec.hasPassed(dec.notAfter()) {
		return nil
	}
	return dec.explainUndelivered(dec.explain(textExpired))
}

// notAfter is when spec.notAfter stops the message; zero for never. It stops the job's first attempt, and an automatic
// retry as long as the agent certainly doesn't have it. It doesn't stop a retry that a person has requested.
func (dec *decision) notAfter() time.Time {
	isUnsent := dec.attempt == nil || (dec.retry.isAutomatic() && dec.isUnsent())
	if dec.spec.NotAfter == nil || dec.retry.IsRequested || !isUnsent {
		return time.Time{}
	}
	return dec.spec.NotAfter.Time
}

// explainUndelivered extends p, which ends an unsent message, with a warning if an earlier Delegation may have sent the
// same messageId. If the agent supports lookups, a retry finds that out. Otherwise a retry may repeat the work.
func (dec *decision) explainUndelivered(p *Problem) *Problem {
	// If notAfter is before the creation, an old manifest was applied again. The agent may have done the work long ago,
	// and forgotten the task.
	isOldManifest := dec.spec.NotAfter != nil && dec.spec.NotAfter.Before(&dec.Delegation.CreationTimestamp) &&
		!dec.hasIDFromUID() && dec.spec.Continues == nil && !dec.retry.IsRequested
	r := dec.lookupResult()
	canTell := dec.canLookUp() && (r == nil || (r.Outcome != wire.Refused && r.Outcome != wire.Absent))
	switch {
	case dec.attempt == nil && isOldManifest, dec.mayExistAlready() && !canTell:
		return dec.explain(textEarlierDeliveryUnknown, "why", p.Message)
	case dec.attempt == nil && dec.mayExistAlready(): // with an attempt, the lookup before it has already ruled this out
		return dec.explain(textUndeliveredUnasked, "why", p.Message)
	}
	return p
}

// checkMessageID refuses a messageId that another Delegation to the same endpoint uses. If that Delegation may be about
// to make its first attempt, checkMessageID returns a time until which to wait instead.
func (dec *decision) checkMessageID() (*Problem, time.Time) {
	var wait time.Time
	for _, other := range dec.Related.SameMessage {
		// If the job already had a task, it owns the ids of its retries.
		if dec.retry.EarlierTasks > 0 || dec.leavesIDUnused(other, dec.envelope.MessageID) {
			continue
		}
		isSameNamespace := other.Namespace == dec.Delegation.Namespace
		// If a job has ended without a task, another Delegation of the namespace may have taken its messageId. A retry
		// of the job is then refused.
		if dec.mustYieldTo(other) || (isSameNamespace && dec.retry.Number > 0) {
			holder := "a Delegation of another namespace"
			if isSameNamespace {
				holder = fmt.Sprintf("Delegation %s/%s", other.Namespace, other.Name)
			}
			return dec.explain(textMessageIDInUse, "holder", holder, "id", dec.envelope.MessageID), time.Time{}
		}
		if end := dec.findTieBreakEnd(other); dec.Now.Before(end) {
			wait = latest(wait, end)
		}
	}
	return nil, wait
}

// findTieBreakEnd returns how long to wait for a possible attempt of another unsent Delegation with the same messageId;
// zero if the other is younger and has to yield. Two Delegations of the same second may not have seen each other yet.
// An older Delegation of another namespace gets twice as long, so that it sends first.
func (dec *decision) findTieBreakEnd(other *v1alpha1.Delegation) time.Time {
	switch created := dec.Delegation.CreationTimestamp; {
	case isOlder(other, dec.Delegation):
		return created.Add(2 * tieBreakWait)
	case created.Equal(&other.CreationTimestamp):
		return created.Add(tieBreakWait)
	}
	return time.Time{}
}

// checkContextID refuses a contextId of another namespace. Namespaces that share the operator's identity at the agent
// must not reach each other's tasks with a copied id.
func (dec *decision) checkContextID() *Problem {
	for _, other := range dec.Related.SameContext {
		if !dec.leavesIDUnused(other, dec.envelope.ContextID) && dec.mustYieldTo(other) {
			return dec.explain(textContextIDInUse, "id", dec.envelope.ContextID)
		}
	}
	return nil
}

// leavesIDUnused reports whether the other Delegation has never delivered a message with this id, and never will.
func (dec *decision) leavesIDUnused(other *v1alpha1.Delegation, id string) bool {
	d := dec.Delegation
	switch {
	case other.UID == d.UID:
		return true
	case other.Namespace != d.Namespace && strings.HasPrefix(id, d.Namespace+"/"):
		return true // the id has this namespace's prefix, so the other Delegation can't have sent it
	}
	hasEnded, state := other.Status.Phase.Finished() && StaysFinished(other), other.Status.Delivery.State
	if journal, _ := ReadJournal(other); journal.End != nil && other.Status.Phase == "" { // restored without its status
		hasEnded, state = true, journal.End.Delivery
	}
	return hasEnded && (state == "" || state == v1alpha1.DeliveryNotAccepted) && readRetry(other).EarlierTasks == 0
}

// mustYieldTo reports whether another Delegation with the same id has priority. The other has priority whenever the
// agent may have its message.
// Within a namespace it is also enough that the other was attempted, is older, or has the id as its UID.
// Across namespaces these rules would let a stranger block any id without ever reaching the agent.
func (dec *decision) mustYieldTo(other *v1alpha1.Delegation) bool {
	o, _ := newDecision(State{Delegation: other})
	switch {
	case !o.isUnsent() || other.Status.TaskID != "" || o.retry.EarlierTasks > 0:
		return true
	case other.Namespace != dec.Delegation.Namespace:
		return false
	}
	return HasBegun(other) || o.hasIDFromUID() || (isOlder(other, dec.Delegation) && !dec.hasIDFromUID())
}

// isOlder reports whether a was created before b. Within a second the UIDs decide, so that all replicas agree.
func isOlder(a, b *v1alpha1.Delegation) bool {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.UID, b.UID)) < 0
}

// checkTargets checks that the targets of spec.continues or spec.refines exist, and have the tasks that the message
// needs.
func (dec *decision) checkTargets() *Problem {
	switch {
	case dec.spec.Continues != nil:
		return dec.checkJob()
	case len(dec.spec.Refines) > 0:
		return dec.checkRefines()
	}
	return nil
}

// checkRefines waits until every job that the message refines has finished, including its retries.
func (dec *decision) checkRefines() *Problem {
	names := dec.spec.Refines
	for i, ref := range names {
		target := dec.Related.Refined[i]
		switch {
		case target == nil:
			return dec.explain(textNotFound, "field", "refines", "target", ref.Name, "event", "is finished")
		case !StaysFinished(target):
			return dec.explain(textNotFinished, "target", ref.Name)
		case target.Spec.Continues != nil:
			return dec.explain(textRefinesReply, "target", ref.Name, "job", target.Spec.Continues.Name)
		case target.Status.State.Terminal():
		case CanRetry(target):
			return ExplainFailedDependency(target)
		case target.Status.TaskID == "":
			return dec.explain(textNoTask, "target", ref.Name)
		default:
			return dec.explain(textLostTask, "target", ref.Name, "task", target.Status.TaskID)
		}
	}
	for i, target := range dec.Related.Refined[1:] {
		if p := dec.checkSameAgent(target, names[i+1].Name); p != nil {
			return p
		}
	}
	return dec.checkSameContext(dec.Related.Refined[0], names[0].Name)
}

// checkSameAgent refuses a target that was sent to another agent. An agent doesn't know the tasks of another agent, and
// must not learn their ids.
func (dec *decision) checkSameAgent(target *v1alpha1.Delegation, name string) *Problem {
	other := target.AgentKey()
	if dec.Delegation.AgentKey() == other {
		return nil
	}
	ref := "name: " + other.Name
	if target.UsesForeignAgent() {
		ref += ", namespace: " + other.Namespace
	}
	return dec.explain(textOtherAgent, "target", name, "agentRef", ref)
}

// checkSameContext refuses a contextId that differs from the target's, as agents must (A2A 1.0, section 3.4.3).
func (dec *decision) checkSameContext(target *v1alpha1.Delegation, name string) *Problem {
	if p := dec.checkSameAgent(target, name); p != nil {
		return p
	}
	given, context := dec.spec.ContextID, target.Status.ContextID
	if given == "" || given == context || mapContextID(dec.Delegation) == context {
		return nil
	}
	return dec.explain(textOtherContext, "target", name, "given", given, "context", context)
}

// checkCopy returns why the message can't be sent again as it was. Its body is fixed once an attempt may have arrived.
func (dec *decision) checkCopy() *Problem {
	if dec.Body.Problem == nil && dec.hasOtherBody() {
		return dec.explain(textSourceChange, "digest", dec.attempt.Body)
	}
	return dec.Body.Problem
}

// hasOtherBody reports whether the message as it would be built now differs from an attempt that may have arrived.
func (dec *decision) hasOtherBody() bool {
	return !dec.isUnsent() && dec.attempt.Body != "" && dec.Body.Digest != dec.attempt.Body
}

// awaitCorrection holds a message back until its RemoteAgent was corrected, or until a person decides to send it
// anyway. No timer sends it, since the agent would respond the same. It returns nil if the message may be sent.
func (dec *decision) awaitCorrection() Step {
	wantsResend := dec.isResolutionNew() && dec.spec.Resolution.Action == v1alpha1.ResolutionResend &&
		dec.isAboutLatestAttempt(dec.spec.Resolution)
	switch {
	case wantsResend:
		return dec.carryOutResolution(dec.spec.Resolution)
	case dec.Agent.Problem != nil:
		return dec.reportBlockedAttempt(dec.Agent.Problem)
	case !dec.usedInterfaceOf(&dec.Agent):
		return nil
	}
	p := dec.explainCorrection(dec.status.Delivery.LastError.Message)
	return dec.reportNotSent(p, Wait{Until: dec.capAtDeadline(time.Time{})})
}

// explainCorrection says what to correct in the RemoteAgent. The detail is the agent's, and names a URL or version.
func (dec *decision) explainCorrection(detail string) *Problem {
	if dec.Delegation.UsesForeignAgent() {
		return dec.explain(textWrongForeignEndpoint)
	}
	return dec.explain(textWrongEndpoint, "detail", detail)
}

// explainCredentials says how to correct rejected credentials. It doesn't name those of another namespace.
func (dec *decision) explainCredentials(code wire.Code) *Problem {
	id := dec.Agent.Identity
	switch {
	case dec.Delegation.UsesForeignAgent():
		return dec.explain(textForeignCredentials, "code", code)
	case code == wire.CodeCredentialsRefused:
		return dec.explain(textTokenRefused)
	case id.SecretCommand != "":
		return dec.explain(textWrongSecret, "code", code, "command", id.SecretCommand)
	case id.IsFederated:
		return dec.explain(textWrongAccessToken, "code", code)
	case id.ServiceAccount != "":
		return dec.explain(textWrongToken, "code", code, "account", id.ServiceAccount, "audience", id.Audience)
	}
	return dec.explain(textNoCredentials, "code", code)
}
