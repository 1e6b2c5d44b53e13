// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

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
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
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

// Targets are the Delegations that a message continues or refines.
type Targets struct {
	// Job is the Delegation that spec.continues names; nil if there is none.
	Job *Summary
	// Refined are the Delegations of spec.refines, in order; nil for one that doesn't exist.
	Refined []*Summary
}

// First returns the target whose context and session the message takes; nil if there is none.
func (t Targets) First() *Summary {
	if len(t.Refined) > 0 {
		return t.Refined[0]
	}
	return t.Job
}

// Address returns the envelope of the message. The first attempt of each retry fixes the envelope in the journal.
// Before that, it comes from the spec, from the targets, and from the object's UID. Nothing in it is random, so all
// replicas compute the same envelope.
func (r *Record) Address(targets Targets, agentChoosesContextIDs bool) Envelope {
	if a := r.Attempt; a != nil && !r.JournalInferred {
		return Envelope{
			MessageID: r.SentMessageID(), ContextID: *cmp.Or(a.Context, new(MapContextID(r.Delegation))),
			TaskID: a.Task, References: a.References, Encoding: max(a.Encoding, 1),
		}
	}
	return r.addressNew(r.SentMessageID(), targets, agentChoosesContextIDs)
}

// AddressNextRetry returns the envelope of the retry that would follow the latest task, as far as the spec decides it.
func (r *Record) AddressNextRetry(agentChoosesContextIDs bool) Envelope {
	return r.addressNew(nameMessage(MessageID(r.Delegation), r.Retry.EarlierTasks+1), Targets{}, agentChoosesContextIDs)
}

func (r *Record) addressNew(messageID string, targets Targets, agentChoosesContextIDs bool) Envelope {
	e := Envelope{MessageID: messageID, ContextID: MapContextID(r.Delegation), Encoding: LatestEncoding}
	if e.ContextID == "" && !r.HasTargets() && !agentChoosesContextIDs {
		e.ContextID = GenerateContextID(r.Namespace, e.MessageID)
	}
	if first := targets.First(); first != nil {
		e.ContextID = cmp.Or(first.ContextID, e.ContextID)
	}
	if targets.Job != nil {
		e.TaskID = targets.Job.TaskID
	}
	for _, target := range targets.Refined {
		if target != nil {
			e.References = append(e.References, target.TaskID)
		}
	}
	return e
}

// HasTargets reports whether the message continues or refines other Delegations.
func (r *Record) HasTargets() bool { return r.IsReply() || len(r.Spec.Refines) > 0 }

// SetEnvelope records where the attempt goes.
func (a *Attempt) SetEnvelope(e Envelope) {
	a.Context, a.Task, a.References, a.Encoding = &e.ContextID, e.TaskID, e.References, e.Encoding
}

// Session returns the value of the RemoteAgent's sessionHeader for all calls about the Delegation. A reply and a
// refinement take it from their target. The journal and the status keep it, since that target may be deleted.
//
// Some platforms run each conversation on a machine of its own, and route calls by that header. The contextId can't be
// its value, since the agent may choose the contextId, and the first message needs the header already.
func (r *Record) Session(targets Targets) string {
	d := r.Delegation
	if recorded := r.findRecordedSession(); recorded != "" {
		return recorded
	}
	if first := targets.First(); first != nil && first.Session != "" {
		return first.Session
	}
	return GenerateSession(d.Namespace, cmp.Or(MapContextID(d), GenerateContextID(d.Namespace, MessageID(d))))
}

// findRecordedSession returns the session that an attempt or a task has used; empty if there is none.
func (r *Record) findRecordedSession() string {
	switch inStatus := r.Status.Delivery.Session; {
	case r.Attempt != nil && isContextOf(r.Namespace, r.Attempt.Session):
		return r.Attempt.Session
	case r.Status.TaskID != "" && isContextOf(r.Namespace, inStatus):
		return inStatus
	}
	return ""
}

// GenerateSession returns the session of a conversation that begins in a context. Two namespaces never get the same
// session.
func GenerateSession(namespace, contextID string) string {
	return makeContextID(namespace, "session", contextID)
}

// Namespaces that share a RemoteAgent are one caller to the agent. The form of their ids keeps them apart: a tenant's
// messageIds begin with the name of its namespace, and its contextIds with a hash of that name.

// SpecMessageID returns the spec.messageId that d has, or will have with its first attempt.
func SpecMessageID(d *v1alpha1.Delegation) string { return cmp.Or(d.Spec.MessageID, string(d.UID)) }

// HasIDFromUID reports whether the messageId is the Delegation's UID, which no earlier Delegation can have used.
func HasIDFromUID(d *v1alpha1.Delegation) bool { return SpecMessageID(d) == string(d.UID) }

// MessageID returns the id under which the message of d's first task is sent.
func MessageID(d *v1alpha1.Delegation) string {
	if d.UsesCrossNamespaceAgent() {
		return d.Namespace + "/" + SpecMessageID(d)
	}
	return SpecMessageID(d)
}

// retryInfix stands between a job's messageId and the number of its earlier tasks.
const retryInfix = "-retry-"

// SentMessageID returns the id under which the message of the latest retry is sent.
func (r *Record) SentMessageID() string {
	return nameMessage(MessageID(r.Delegation), r.Retry.EarlierTasks)
}

// nameMessage returns the id under which the message of a retry is sent. It depends only on the number of earlier
// tasks, so a cluster that is rebuilt from Git computes the same ids.
func nameMessage(first string, earlierTasks int32) string {
	if earlierTasks == 0 {
		return first
	}
	return first + retryInfix + strconv.Itoa(int(earlierTasks))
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

// ListOtherContexts returns the contexts that the job may have used apart from ContextID. Each retry gets a context of
// its own, and a job that hasn't completed may have had one more retry after the backup that it comes from. areKnown
// is false if these contexts didn't derive from the job's messageIds.
func (s *Summary) ListOtherContexts() (others []string, areKnown bool) {
	_, latest := SplitMessageID(s.SentMessageID)
	last := latest
	if s.Phase != v1alpha1.PhaseCompleted {
		last++
	}
	if s.HasFixedContext || last == 0 {
		return nil, true
	}
	for tasks := range last + 1 {
		if tasks != latest {
			others = append(others, GenerateContextID(s.Namespace, nameMessage(s.MessageID, tasks)))
		}
	}
	return others, s.ContextID == GenerateContextID(s.Namespace, s.SentMessageID)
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
	return id != "" && readContextOwner(id) != "" && strings.HasPrefix(id, makeContextID(namespace, "", "")[:firstHalf])
}

// MapContextID returns spec.contextId as it is sent. If the RemoteAgent is in another namespace, the id is hashed into
// a UUID of the Delegation's namespace. A version 8 UUID is sent unchanged, because the user has copied it from a
// status. MayUseContextID checks which namespace owns it.
func MapContextID(d *v1alpha1.Delegation) string {
	id := d.Spec.ContextID
	if id == "" || !d.UsesCrossNamespaceAgent() || readContextOwner(id) != "" {
		return id
	}
	return makeContextID(d.Namespace, "context", id)
}

// MayUseContextID reports whether d may send a contextId. Each namespace has its own version 8 UUIDs, and all other ids
// belong to the RemoteAgent's namespace.
func MayUseContextID(d *v1alpha1.Delegation, id string) bool {
	return id == "" || isContextOf(d.Namespace, id) || (!d.UsesCrossNamespaceAgent() && readContextOwner(id) == "")
}

// MayUseMessageID reports whether d may send a messageId to a shared agent. The RemoteAgent's own namespace may use all
// ids that don't begin with the name of another namespace.
func MayUseMessageID(d *v1alpha1.Delegation, id string) bool {
	namespace, _, hasPrefix := strings.Cut(id, "/")
	return !hasPrefix || namespace == d.Namespace || len(validation.IsDNS1123Label(namespace)) > 0
}
