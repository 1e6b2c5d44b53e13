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
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file makes the messages of one context take turns: each waits until the earlier tasks in its context have ended.
// Many agents keep their state per context, and would take any message in it for the reply to an open question. That
// would let anybody approve. Replies, copies and resends never wait.

// ListContextKeys returns the index keys by which other messages of the same context find a job that may block them.
// The keys are the normalized contextIds that d uses or will use. An unsent Delegation with spec.refines also has a key
// for its target, since it doesn't know the target's context yet.
func ListContextKeys(d *record.Summary) []string {
	r := d.Record
	switch {
	case d.HasLeftQuestionOpen:
		return []string{wire.NormalizeContextID(d.ContextID)}
	case r == nil, r.IsReply():
		return nil
	}
	sent := r.Address(record.Targets{}, false).ContextID
	keys := []string{wire.NormalizeContextID(d.ContextID), wire.NormalizeContextID(sent)}
	if len(r.Spec.Refines) > 0 && (r.Attempt == nil || r.JournalInferred) {
		keys = append(keys, "refines "+r.Spec.Refines[0].Name)
	}
	return slices.DeleteFunc(slices.Compact(keys), func(key string) bool { return key == "" })
}

// hasOwnContext reports whether the context of an envelope was generated for its message.
func hasOwnContext(d *v1alpha1.Delegation, e record.Envelope) bool {
	isGenerated := d.Spec.ContextID == "" && len(d.Spec.Refines) == 0
	return isGenerated && e.ContextID == record.GenerateContextID(d.Namespace, e.MessageID)
}

// needsFreeContext reports whether the next attempt would start a task in a context that others can name.
func (dec *decision) needsFreeContext() bool {
	return !dec.record.IsReply() && dec.record.IsUnsent() && dec.envelope.ContextID != ""
}

// requireFreeContext holds a message back until no other Delegation of its context goes first.
func (dec jobDecision) requireFreeContext() Step {
	other := dec.findContextBlocker()
	if other == nil {
		return nil
	}
	t := textContextTaken
	if other.HasLeftQuestionOpen {
		t = textContextHasQuestion
	}
	return dec.reportWaitForContext(dec.explain(t, "other", other.Name), dec.waitForDeadline())
}

func (dec jobDecision) findContextBlocker() *record.Summary {
	if !dec.needsFreeContext() || len(dec.Related.InContext) == 0 {
		return nil
	}
	return FindContextBlocker(dec.record, dec.envelope, dec.Related.InContext)
}

// FindContextBlocker returns the Delegation that the unsent message of d waits for; nil if there is none. others is
// Related.InContext. Messages go in the order of their creation, and a job keeps its position from one retry to the
// next. Each waiting message names its direct predecessor, so that only one status changes when the queue moves.
func FindContextBlocker(job *record.Record, e record.Envelope, others []*record.Summary) *record.Summary {
	var before, holder *record.Summary
	d, isOwn := job.Summarize(), hasOwnContext(job.Delegation, e)
	for _, other := range others {
		switch {
		case other.UID == d.UID:
		case other.HasLeftQuestionOpen:
			return other
		case other.Lifecycle.IsFinished():
		case holdsContext(other.Record):
			if holder == nil || other.IsOlderThan(holder) {
				holder = other
			}
		case !isOwn && other.IsOlderThan(d) && isAsReady(other.Record, job) && (before == nil || before.IsOlderThan(other)):
			before = other
		}
	}
	return cmp.Or(before, holder)
}

// holdsContext reports whether an unfinished job may have an open task, or is about to begin the conversation.
func holdsContext(r *record.Record) bool {
	return !r.Status.State.Terminal() &&
		(r.Status.TaskID != "" || !r.IsUnsent() || hasOwnContext(r.Delegation, r.Address(record.Targets{}, false)))
}

// isAsReady reports whether an unsent message could be sent as soon as a job that only waits for the context. A message
// that also waits for something else must not block that job.
func isAsReady(other, job *record.Record) bool {
	if other.IsStopped() || other.Spec.Suspend {
		return false
	}
	switch other.Status.Delivery.WaitsFor {
	case v1alpha1.WaitsForContext, v1alpha1.WaitsForTurn, v1alpha1.WaitsForAgent, v1alpha1.WaitsForAgentSettings,
		v1alpha1.WaitsForPlace, v1alpha1.WaitsForResumption, v1alpha1.WaitsForRetry:
		return true
	case v1alpha1.WaitsForDelegation: // its status doesn't show yet that the targets have finished
		return slices.Equal(other.Spec.Refines, job.Spec.Refines) && !slices.ContainsFunc(other.Spec.Message.Parts,
			func(p v1alpha1.Part) bool { return p.ValueFrom != nil && p.ValueFrom.ArtifactRef != nil })
	}
	return other.Status.Phase == ""
}

// ListNextInContext returns the waiting Delegations of a context that a change of d may unblock. For each agent these
// are the first waiting message, the message after d, and the message that the context was generated for.
func ListNextInContext(d *record.Summary, others []*record.Summary) []*record.Summary {
	type position struct {
		agent            types.NamespacedName
		isAfter, isOwner bool
	}
	oldest := map[position]*record.Summary{}
	for _, other := range others {
		r := other.Record
		if other.UID == d.UID || r == nil || r.Status.Delivery.WaitsFor != v1alpha1.WaitsForContext {
			continue
		}
		at := position{other.Agent, d.IsOlderThan(other), r.Spec.ContextID == "" && r.Spec.Refines == nil}
		if oldest[at] == nil || other.IsOlderThan(oldest[at]) {
			oldest[at] = other
		}
	}
	return slices.SortedFunc(maps.Values(oldest), func(a, b *record.Summary) int { return cmp.Compare(a.UID, b.UID) })
}

// requireFreeContextAtAgent asks the agent for unfinished tasks that no Delegation shows, such as the task of a deleted one.
func (dec jobDecision) requireFreeContextAtAgent() Step {
	if !dec.needsFreeContext() || !dec.canLookUp() || !dec.mayShareContext() {
		return nil
	}
	call := Call{
		Operation: wire.ListContext, Query: wire.Query{MessageID: dec.envelope.MessageID, ContextID: dec.envelope.ContextID},
		Envelope: dec.envelope, NeedsFreeContext: true, Until: dec.capAtDeadline(time.Time{}),
	}
	if r := dec.Calls[call.Key()]; r != nil && !r.isConclusive() && r.Outcome != wire.Refused {
		if hasOwnContext(dec.Delegation, dec.envelope) && dec.hasLookupFailedTooLong(r) {
			return nil
		}
		return dec.repeatLookup(call)
	}
	r, step := dec.planCall(call, func(r *CallResult) time.Time {
		if r.Outcome == wire.Accepted && dec.waitsFor(v1alpha1.WaitsForContext) {
			return withGrowingPauses(r)
		}
		return dec.inEachPass(r)
	})
	switch {
	case step != nil:
		return limitWait(step, dec.waitForDeadline().Until)
	case r.Outcome != wire.Accepted,
		// A task without a history may belong to this message. Sending is safe, since the agent deduplicates, and it is the
		// only way to find out.
		r.Code == wire.CodeHistoryMissing && dec.Agent.Deduplicates && dec.mayHaveArrivedUnrecorded():
		return nil
	}
	wait := limitWait(dec.waitForDeadline(), withGrowingPauses(r.CallResult))
	return dec.reportWaitForContext(dec.explain(textContextBusy, "task", strings.Join(r.Others, ", ")), wait)
}

// mayShareContext reports whether the agent may have the task of another message in the context. Anybody who knows a
// messageId can compute its generated contextId. A messageId that is the UID is safe for the first task: nobody knows
// it in advance, and other messages wait until this Delegation ends.
func (dec jobDecision) mayShareContext() bool {
	switch {
	case !hasOwnContext(dec.Delegation, dec.envelope):
		return true
	case dec.hasIDFromUID():
		return dec.retry.Number > 0
	}
	// The lookup has already listed the context. List it again only if the lookup saw a task without a history, or if it
	// is from an earlier pass, since another message may have arrived since then.
	r := dec.lookupResult()
	return r != nil && r.Outcome == wire.Absent &&
		(r.Code == wire.CodeHistoryMissing || (r.isFromEarlierPass && dec.record.Delivery == record.Fresh))
}

// reportWaitForContext writes that the message waits for its context. It also writes status.contextId, by which the
// other messages of the context find a Delegation with spec.refines.
func (dec jobDecision) reportWaitForContext(p *record.Report, ifUnchanged Step) Step {
	s := dec.newDraft()
	s.ContextID, s.Delivery.NextAttemptTime = dec.envelope.ContextID, nil
	s.report(p)
	return dec.planUpdate(s, ifUnchanged)
}
