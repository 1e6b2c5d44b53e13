// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// Envelope is what a message carries apart from its content.
type Envelope struct {
	MessageID string
	ContextID string
	// TaskID is the task that the message continues; empty for a new one.
	TaskID string
	// References are the tasks that the message refines.
	References []string
	// Encoding is the version of the message's encoding. After a rollback it may be above LatestEncoding.
	Encoding int32
}

// Address returns the envelope of a Delegation's message. The first attempt of each retry fixes the envelope in the
// journal. Before that, it comes from the spec, from the Delegations that the message continues or refines, and from
// the object's UID. Nothing in it is random, so all replicas compute the same envelope.
func Address(d *v1alpha1.Delegation, related Related, agentNamesContexts bool) Envelope {
	dec, _ := newDecision(State{Delegation: d, Related: related, Agent: Agent{NamesContexts: agentNamesContexts}})
	return dec.envelope
}

// buildEnvelope is Address for a journal that the caller has already read.
func buildEnvelope(d *v1alpha1.Delegation, journal Journal, related Related, agentNamesContexts bool) Envelope {
	e := Envelope{MessageID: journal.Retry.messageID(d), ContextID: mapContextID(d), Encoding: LatestEncoding}
	if attempt := journal.Attempt; attempt != nil {
		e.TaskID, e.References, e.Encoding = attempt.Task, attempt.References, max(attempt.Encoding, 1)
		if attempt.Context != nil {
			e.ContextID = *attempt.Context
		}
		return e
	}
	switch {
	case d.Spec.Continues != nil:
		if job := related.Job; job != nil {
			e.TaskID, e.ContextID = job.Status.TaskID, cmp.Or(job.Status.ContextID, e.ContextID)
		}
	case len(d.Spec.Refines) > 0:
		for i, target := range related.Refined {
			if target == nil {
				continue
			}
			e.References = append(e.References, target.Status.TaskID)
			if i == 0 {
				e.ContextID = cmp.Or(target.Status.ContextID, e.ContextID)
			}
		}
	case e.ContextID == "" && !agentNamesContexts:
		e.ContextID = GenerateContextID(d.Namespace, e.MessageID)
	}
	return e
}

// Namespaces that share a RemoteAgent are one caller to the agent. The form of their ids keeps them apart: a tenant's
// messageIds begin with the name of its namespace, and its contextIds with a hash of that name.

// SpecMessageID returns the spec.messageId that d has, or will have with its first attempt.
func SpecMessageID(d *v1alpha1.Delegation) string { return cmp.Or(d.Spec.MessageID, string(d.UID)) }

// MessageID returns the id under which the message of d's first task is sent.
func MessageID(d *v1alpha1.Delegation) string {
	if d.UsesForeignAgent() {
		return d.Namespace + "/" + SpecMessageID(d)
	}
	return SpecMessageID(d)
}

// retryInfix stands between a job's messageId and the number of its earlier tasks.
const retryInfix = "-retry-"

// SentMessageID returns the id under which the message of d's latest retry is sent.
func SentMessageID(d *v1alpha1.Delegation) string { return readRetry(d).messageID(d) }

// messageID returns the id under which the message of this retry is sent. It depends only on the number of earlier
// tasks, so a cluster that is rebuilt from Git computes the same ids.
func (r Retry) messageID(d *v1alpha1.Delegation) string {
	if r.EarlierTasks == 0 {
		return MessageID(d)
	}
	return MessageID(d) + retryInfix + strconv.Itoa(int(r.EarlierTasks))
}

// SplitMessageID splits an id as it was sent into the job's messageId and the number of its earlier tasks.
func SplitMessageID(sent string) (messageID string, earlierTasks int32) {
	i := strings.LastIndex(sent, retryInfix)
	if i < 0 {
		return sent, 0
	}
	n, err := strconv.ParseUint(sent[i+len(retryInfix):], 10, 31)
	if err != nil {
		return sent, 0
	}
	return sent[:i], int32(n)
}

// makeContextID returns a version 8 UUID (RFC 9562), since some agents accept only UUIDs. Its first half is a hash of
// the namespace, and its second half a hash of a name. The kind keeps messageIds and users' contextIds apart.
func makeContextID(namespace, kind, name string) string {
	owner, rest := sha256.Sum256([]byte(namespace)), sha256.Sum256([]byte(namespace+"/"+kind+"/"+name))
	id := slices.Concat(owner[:8], rest[:8])
	id[6], id[8] = id[6]&0x0f|0x80, id[8]&0x3f|0x80 // the version and the variant
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// GenerateContextID returns the contextId of a message whose Delegation names none.
func GenerateContextID(namespace, messageID string) string {
	return makeContextID(namespace, "message", messageID)
}

// version8 matches the digits of a version 8 UUID, and captures the first half.
var version8 = regexp.MustCompile(`^([0-9a-f]{12}8[0-9a-f]{3})[89ab][0-9a-f]{15}$`)

// readContextOwner returns the half of a version 8 UUID that stands for a namespace; empty for any other id.
func readContextOwner(id string) string {
	if match := version8.FindStringSubmatch(wire.NormalizeContextID(id)); match != nil {
		return match[1]
	}
	return ""
}

// isContextOf reports whether a contextId has the form that makeContextID gives those of a namespace.
func isContextOf(namespace, id string) bool {
	const firstHalf = len("00000000-0000-8000-")
	return readContextOwner(id) != "" && strings.HasPrefix(id, makeContextID(namespace, "", "")[:firstHalf])
}

// mapContextID returns spec.contextId as it is sent. If the RemoteAgent is in another namespace, the id is hashed into
// a UUID of the Delegation's namespace. A version 8 UUID is sent unchanged, because the user has copied it from a
// status. mayUseContextID checks which namespace owns it.
func mapContextID(d *v1alpha1.Delegation) string {
	id := d.Spec.ContextID
	if id == "" || !d.UsesForeignAgent() || readContextOwner(id) != "" {
		return id
	}
	return makeContextID(d.Namespace, "context", id)
}

// mayUseContextID reports whether d may send a contextId. Each namespace has its own version 8 UUIDs, and all other ids
// belong to the RemoteAgent's namespace.
func mayUseContextID(d *v1alpha1.Delegation, id string) bool {
	return id == "" || isContextOf(d.Namespace, id) || (!d.UsesForeignAgent() && readContextOwner(id) == "")
}

// mayUseMessageID reports whether d may send a messageId to a shared agent. The RemoteAgent's own namespace may use all
// ids that don't begin with the name of another namespace.
func mayUseMessageID(d *v1alpha1.Delegation, id string) bool {
	namespace, _, hasPrefix := strings.Cut(id, "/")
	return !hasPrefix || namespace == d.Namespace || len(validation.IsDNS1123Label(namespace)) > 0
}

// isShared reports whether Delegations of several namespaces use the agent.
func (dec *decision) isShared() bool { return dec.Agent.IsShared || dec.Delegation.UsesForeignAgent() }

// checkIDs returns why the message, or its journal, may reach beyond the namespace. Users can write the
// annotations of their Delegations, so the journal isn't trusted here.
func (dec *decision) checkIDs() *Problem {
	switch {
	case dec.namesForeignTask():
		return dec.explain(textJournalForged, "task", dec.envelope.TaskID)
	case (dec.isShared() || dec.attempt == nil) &&
		!mayUseContextID(dec.Delegation, dec.envelope.ContextID) && !dec.usesTargetContext():
		return dec.explain(textContextIDOfOthers, "id", dec.envelope.ContextID)
	case !dec.isShared():
		return nil
	case dec.attempt != nil &&
		(dec.hasOtherAgent(dec.Related.Job) || slices.ContainsFunc(dec.Related.Refined, dec.hasOtherAgent)):
		return dec.explain(textJournalForged, "task", dec.envelope.TaskID)
	case !mayUseMessageID(dec.Delegation, dec.envelope.MessageID):
		return dec.explain(textMessageIDOfOthers, "id", dec.envelope.MessageID)
	case dec.attempt != nil && !dec.namesTargetTasks():
		return dec.explain(textJournalUnconfirmed)
	}
	return nil
}

// distrustJournal stops all calls for a message whose ids fail checkIDs. It also keeps these ids out of the status,
// which the checks of other messages trust. Only the ids that this process has sent itself remain.
func (dec *decision) distrustJournal(p *Problem) {
	if p.Phase.Finished() { // a message that may have been sent isn't rejected
		p = dec.explain(textJournalForeign)
	}
	dec.Agent.Problem, dec.hasForeignIDs = p, true
	dec.envelope.TaskID, dec.envelope.ContextID, dec.envelope.References = "", "", nil
	if sent := dec.Calls[CallKey{Operation: SendMessage}]; sent != nil && sent.Attempt.Context != nil {
		dec.envelope.TaskID, dec.envelope.ContextID = sent.Attempt.Task, *sent.Attempt.Context
	}
}

// hasOtherAgent reports whether a target was sent to another agent. The ids of such a target can't be trusted, since a
// tenant's own agent can give its tasks any ids.
func (dec *decision) hasOtherAgent(target *v1alpha1.Delegation) bool {
	return target != nil && target.AgentKey() != dec.Delegation.AgentKey()
}

// usesTargetContext reports whether the message's context is that of the Delegation that it continues or refines.
// Before the first attempt checkTargets compares them.
func (dec *decision) usesTargetContext() bool {
	target := dec.Related.Job
	if len(dec.spec.Refines) > 0 && len(dec.Related.Refined) > 0 {
		target = dec.Related.Refined[0]
	}
	if dec.attempt == nil {
		return dec.spec.Continues != nil || len(dec.spec.Refines) > 0
	}
	return isJob(target) && target.Status.ContextID == dec.envelope.ContextID
}

// namesForeignTask reports whether the journal names a task that spec.continues doesn't lead to. The operator never
// writes such a journal. It would let somebody reply to a question who may write Delegations but not replies.
func (dec *decision) namesForeignTask() bool {
	job := dec.Related.Job
	if dec.attempt == nil || dec.envelope.TaskID == "" {
		return false
	}
	return dec.spec.Continues == nil || (job != nil && (job.Spec.Continues != nil || !HasTask(job, dec.envelope.TaskID)))
}

// namesTargetTasks reports whether the tasks in the journal are those of the Delegations that the spec names.
func (dec *decision) namesTargetTasks() bool {
	isTaskOf := func(task string, target *v1alpha1.Delegation) bool { return isJob(target) && HasTask(target, task) }
	return (dec.envelope.TaskID == "" || isTaskOf(dec.envelope.TaskID, dec.Related.Job)) &&
		(len(dec.envelope.References) == 0 || slices.EqualFunc(dec.envelope.References, dec.Related.Refined, isTaskOf))
}

func isJob(d *v1alpha1.Delegation) bool { return d != nil && d.Spec.Continues == nil }
