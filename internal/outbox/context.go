// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file makes the messages of one context take turns: each waits until the earlier tasks in its context have ended.
// Many agents keep their state per context, and would take any message in it for the reply to an open question. That
// would let anybody approve. Replies and copies of an open attempt never wait.

// ListContextKeys returns the index keys by which other messages of the same context find an unfinished Delegation. The
// keys are the normalized contextIds that d uses or will use. An unsent Delegation with spec.refines also has a key for
// its target, since it doesn't know the target's context yet.
func ListContextKeys(d *v1alpha1.Delegation) []string {
	if d.Spec.Continues != nil {
		return nil
	}
	journal, _ := ReadJournal(d)
	sent := buildEnvelope(d, journal, Related{}, false).ContextID
	keys := []string{wire.NormalizeContextID(d.Status.ContextID), wire.NormalizeContextID(sent)}
	if len(d.Spec.Refines) > 0 && journal.Attempt == nil {
		keys = append(keys, "refines "+d.Spec.Refines[0].Name)
	}
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return key == "" })
}

// hasOwnContext reports whether the context of an envelope was generated for its message.
func hasOwnContext(d *v1alpha1.Delegation, e Envelope) bool {
	isGenerated := d.Spec.ContextID == "" && len(d.Spec.Refines) == 0
	return isGenerated && e.ContextID == GenerateContextID(d.Namespace, e.MessageID)
}

// needsFreeContext reports whether the next attempt would start a task in a context that others can name.
func (dec *decision) needsFreeContext() bool {
	return dec.startsTask() && dec.envelope.ContextID != ""
}

// awaitContext holds a message back until its context is free. It returns nil if the message may be sent.
func (dec *decision) awaitContext() Step {
	if !dec.needsFreeContext() {
		return dec.renewLookups()
	}
	if other := FindContextBlocker(dec.Delegation, dec.envelope, dec.Related.InContext); other != nil {
		return dec.reportWaitForContext(dec.explain(textContextTaken, "other", other.Name), dec.waitForDeadline())
	}
	if step := dec.renewLookups(); step != nil {
		return step
	}
	return dec.awaitContextAtAgent()
}

// FindContextBlocker returns the Delegation that the unsent message of d waits for; nil if there is none. others is
// Related.InContext. Each waiting message names its direct predecessor, so that only one status changes when the queue
// moves.
func FindContextBlocker(d *v1alpha1.Delegation, e Envelope, others []*v1alpha1.Delegation) *v1alpha1.Delegation {
	var before, holder *v1alpha1.Delegation
	isOwn := hasOwnContext(d, e)
	for _, other := range others {
		switch o, _ := newDecision(State{Delegation: other}); {
		case other.UID == d.UID, StaysFinished(other), other.Status.State.Terminal():
		case other.Status.TaskID != "", !o.isUnsent(), o.hasOwnContext():
			if holder == nil || isOlder(other, holder) {
				holder = other
			}
		case !isOwn && isOlder(other, d) && o.isAsReadyAs(d) && (before == nil || isOlder(before, other)):
			before = other
		}
	}
	if before != nil {
		return before
	}
	return holder
}

func (dec *decision) hasOwnContext() bool { return hasOwnContext(dec.Delegation, dec.envelope) }

// isAsReadyAs reports whether this unsent message could be sent as soon as d, which only waits for the context. A
// message that also waits for something else must not block d.
func (dec *decision) isAsReadyAs(d *v1alpha1.Delegation) bool {
	if isCanceledOrDeleted(dec.Delegation) || (dec.spec.Suspend && dec.attempt == nil) {
		return false
	}
	switch dec.status.Reason() {
	case "", v1alpha1.ReasonWaitingForContext, v1alpha1.ReasonAgentBusy, v1alpha1.ReasonAgentUnreachable,
		v1alpha1.ReasonQueued, v1alpha1.ReasonSuspended:
		return true
	case v1alpha1.ReasonWaitingForDelegation: // its status doesn't show yet that the targets have finished
		return slices.Equal(dec.spec.Refines, d.Spec.Refines) && !slices.ContainsFunc(dec.spec.Message.Parts,
			func(p v1alpha1.Part) bool { return p.ValueFrom != nil && p.ValueFrom.ArtifactRef != nil })
	}
	return false
}

// ListNextInContext returns the waiting Delegations of a context that a change of d may unblock. For each agent these
// are the first waiting message, the message after d, and the message that the context was generated for.
func ListNextInContext(d *v1alpha1.Delegation, others []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	type place struct {
		agent            types.NamespacedName
		isAfter, isOwner bool
	}
	oldest := map[place]*v1alpha1.Delegation{}
	for _, other := range others {
		if other.UID == d.UID || other.Status.Reason() != v1alpha1.ReasonWaitingForContext {
			continue
		}
		at := place{other.AgentKey(), isOlder(d, other), other.Spec.ContextID == "" && other.Spec.Refines == nil}
		if oldest[at] == nil || isOlder(other, oldest[at]) {
			oldest[at] = other
		}
	}
	return slices.SortedFunc(maps.Values(oldest), func(a, b *v1alpha1.Delegation) int { return cmp.Compare(a.UID, b.UID) })
}

// awaitContextAtAgent asks the agent for unfinished tasks that no Delegation shows, such as the task of a deleted one.
func (dec *decision) awaitContextAtAgent() Step {
	if !dec.canLookUp() || !dec.mayShareContext() {
		return nil
	}
	call := Call{
		Operation: ListContext, Query: wire.Query{MessageID: dec.envelope.MessageID, ContextID: dec.envelope.ContextID},
		Envelope: dec.envelope, NeedsFreeContext: true, Until: dec.capAtDeadline(time.Time{}),
	}
	r := dec.Calls[call.Key()]
	switch {
	case r == nil:
		return call
	case !r.isConclusive() && r.Code != wire.CodeLookupUnsupported:
		if dec.hasOwnContext() && dec.hasLookupFailedTooLong(r) {
			return nil
		}
		return dec.repeatLookup(call, r)
	case r.isFromEarlierPass:
		next := r.At.Add(lookupInterval(r.At.Sub(r.Since)))
		if r.Outcome == wire.Accepted && dec.status.Reason() == v1alpha1.ReasonWaitingForContext && dec.Now.Before(next) {
			return limitWait(dec.waitForDeadline(), next)
		}
		return call
	case r.Outcome != wire.Accepted,
		// A task without a history may belong to this message. Sending is safe, since the agent deduplicates, and it is the
		// only way to find out.
		r.Code == wire.CodeHistoryMissing && dec.Agent.Deduplicates && dec.mayHaveArrivedUnrecorded():
		return nil
	}
	wait := limitWait(dec.waitForDeadline(), r.At.Add(lookupInterval(r.At.Sub(r.Since))))
	return dec.reportWaitForContext(dec.explain(textContextBusy, "task", strings.Join(r.Others, ", ")), wait)
}

// mayShareContext reports whether the agent may have the task of another message in the context. Anybody who knows a
// messageId can compute its generated contextId. A messageId that is the UID is safe for the first task: nobody knows
// it in advance, and other messages wait until this Delegation ends.
func (dec *decision) mayShareContext() bool {
	switch {
	case !dec.hasOwnContext():
		return true
	case dec.hasIDFromUID():
		return dec.retry.Number > 0
	}
	// The lookup has already listed the context. List it again only if the lookup saw a task without a history, or if it
	// is from an earlier pass, since another message may have arrived since then.
	r := dec.lookupResult()
	return r != nil && r.Outcome == wire.Absent &&
		(r.Code == wire.CodeHistoryMissing || (r.isFromEarlierPass && dec.attempt == nil))
}

// reportWaitForContext writes that the message waits for its context. It also writes status.contextId, by which the
// other messages of the context find a Delegation with spec.refines.
func (dec *decision) reportWaitForContext(p *Problem, ifUnchanged Step) Step {
	s := dec.newDraft()
	s.ContextID, s.Delivery.NextAttemptTime = dec.envelope.ContextID, nil
	s.report(p)
	return dec.updateStatus(s, ifUnchanged)
}
