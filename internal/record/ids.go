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

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// An agent sees all namespaces that share a RemoteAgent as a single caller, so the ID format has to isolate them.
// A tenant's messageIds start with its namespace name, and its contextIds start with a hash of that name.

// retryInfix separates a job's messageId from the number of its earlier tasks.
const retryInfix = "-retry-"

// uuidV8Pattern matches the hex digits of a version 8 UUID.
var uuidV8Pattern = regexp.MustCompile(`^[0-9a-f]{12}8[0-9a-f]{3}[89ab][0-9a-f]{15}$`)

// Envelope holds the fields of a message other than its content.
type Envelope struct {
	// MessageID is the messageId as sent to the agent.
	MessageID string
	// ContextID is the contextId as sent to the agent. It is empty if the agent chooses one.
	ContextID string
	// TaskID is the task that the message continues. It is empty if the message starts a new task.
	TaskID string
	// References are the tasks that the message refines. A job that was answered without a task adds none.
	References []string
	// Encoding is the encoding version of the message. After a rollback it may exceed LatestEncoding.
	Encoding int32
}

// Targets are the Delegations that a message continues or refines.
type Targets struct {
	// Job is the Delegation referenced by spec.continues, if any.
	Job *Summary
	// Refined are the Delegations referenced by spec.refines, in order. A missing Delegation is nil.
	Refined []*Summary
}

// First returns the target from which the message inherits its context and session, or nil if there is none.
func (t Targets) First() *Summary {
	if len(t.Refined) > 0 {
		return t.Refined[0]
	}
	return t.Job
}

// HasTargets reports whether the message continues or refines other Delegations.
func (r *Record) HasTargets() bool {
	return r.IsReply() || len(r.Spec.Refines) > 0
}

// Envelope returns the envelope of the message. The first attempt of each retry pins the envelope in the journal. Until
// then it is derived deterministically from the spec, the targets and the object's UID, so all replicas agree on it.
func (r *Record) Envelope(targets Targets, agentChoosesContextIDs bool) Envelope {
	if r.Attempt == nil || r.JournalInferred {
		return r.newEnvelope(r.SentMessageID(), targets, agentChoosesContextIDs)
	}

	contextID := MapContextID(r.Delegation)
	if r.Attempt.Context != nil {
		contextID = *r.Attempt.Context
	}

	return Envelope{
		MessageID:  r.SentMessageID(),
		ContextID:  contextID,
		TaskID:     r.Attempt.Task,
		References: r.Attempt.References,
		Encoding:   max(r.Attempt.Encoding, 1),
	}
}

// NextRetryEnvelope returns the envelope of the retry that would follow the latest task, ignoring any targets.
func (r *Record) NextRetryEnvelope(agentChoosesContextIDs bool) Envelope {
	messageID := retryMessageID(MessageID(r.Delegation), r.Retry.EarlierTasks+1)
	return r.newEnvelope(messageID, Targets{}, agentChoosesContextIDs)
}

func (r *Record) newEnvelope(messageID string, targets Targets, agentChoosesContextIDs bool) Envelope {
	contextID := MapContextID(r.Delegation)
	if contextID == "" && !r.HasTargets() && !agentChoosesContextIDs {
		contextID = GenerateContextID(r.Namespace, messageID)
	}
	if first := targets.First(); first != nil {
		contextID = cmp.Or(first.ContextID, contextID)
	}

	envelope := Envelope{
		MessageID: messageID,
		ContextID: contextID,
		Encoding:  LatestEncoding,
	}

	if targets.Job != nil {
		envelope.TaskID = targets.Job.TaskID
	}
	for _, target := range targets.Refined {
		if target != nil && target.TaskID != "" {
			envelope.References = append(envelope.References, target.TaskID)
		}
	}
	return envelope
}

// SetEnvelope records the envelope in the attempt.
func (a *Attempt) SetEnvelope(envelope Envelope) {
	a.Context = &envelope.ContextID
	a.Task = envelope.TaskID
	a.References = envelope.References
	a.Encoding = envelope.Encoding
}

// SpecMessageID returns spec.messageId, or the value that it will be defaulted to on the first attempt.
func SpecMessageID(d *v1alpha1.Delegation) string {
	return cmp.Or(d.Spec.MessageID, string(d.UID))
}

// HasIDFromUID reports whether the messageId is the Delegation's UID, which no earlier Delegation can have used.
func HasIDFromUID(d *v1alpha1.Delegation) bool {
	return SpecMessageID(d) == string(d.UID)
}

// MessageID returns the messageId that is sent to the agent for d's first task.
func MessageID(d *v1alpha1.Delegation) string {
	return messageIDAt(d.AgentKey(), d.Namespace, SpecMessageID(d))
}

// messageIDAt returns a namespace's messageId as it is sent to an agent.
func messageIDAt(agent types.NamespacedName, namespace, id string) string {
	if agent.Namespace != namespace {
		return namespace + "/" + id
	}
	return id
}

// UnprefixedMessageID returns d's messageId without the prefix of its own namespace. Within that namespace, it names
// the work wherever the RemoteAgent is. It means nothing in another namespace.
//
// The prefix can occur more than once, because spec.messageId may begin with it too, as that of a backfill does.
func UnprefixedMessageID(d *v1alpha1.Delegation) string {
	prefix := d.Namespace + "/"

	id := SpecMessageID(d)
	for strings.HasPrefix(id, prefix) {
		id = id[len(prefix):]
	}
	return id
}

// MessageIDVariants returns the ids under which d's namespace may send d's work: from its UnprefixedMessageID up to one
// prefix more than its MessageID has.
func MessageIDVariants(d *v1alpha1.Delegation) []string {
	prefix := d.Namespace + "/"
	longest := prefix + MessageID(d)

	var variants []string
	for id := UnprefixedMessageID(d); len(id) <= len(longest); id = prefix + id {
		variants = append(variants, id)
	}
	return variants
}

// SharesMessageID reports whether two Delegations compete for a messageId. Across namespaces, only the ids that are
// sent count, so that tenants can choose their ids independently.
func SharesMessageID(a, b *v1alpha1.Delegation) bool {
	if a.Namespace != b.Namespace {
		return MessageID(a) == MessageID(b)
	}
	return UnprefixedMessageID(a) == UnprefixedMessageID(b)
}

// SentMessageID returns the messageId that is sent to the agent for the latest retry.
func (r *Record) SentMessageID() string {
	return retryMessageID(MessageID(r.Delegation), r.Retry.EarlierTasks)
}

// retryMessageID returns the messageId of a retry. The suffix depends only on the number of earlier tasks, so a cluster
// that is rebuilt from Git computes the same IDs.
func retryMessageID(messageID string, earlierTasks int32) string {
	if earlierTasks == 0 {
		return messageID
	}
	return messageID + retryInfix + strconv.Itoa(int(earlierTasks))
}

// SplitMessageID splits a sent messageId into the job's messageId and the number of its earlier tasks.
func SplitMessageID(sent string) (messageID string, earlierTasks int32) {
	i := strings.LastIndex(sent, retryInfix)
	if i < 0 {
		return sent, 0
	}

	// 31 bits hold any non-negative int32.
	count, err := strconv.ParseUint(sent[i+len(retryInfix):], 10, 31)
	if err != nil {
		return sent, 0
	}
	return sent[:i], int32(count)
}

// MayUseMessageID reports whether d is allowed to send a messageId to a shared agent. The RemoteAgent's own namespace
// may use any ID that isn't prefixed with the name of another namespace.
func MayUseMessageID(d *v1alpha1.Delegation, id string) bool {
	prefix, _, hasPrefix := strings.Cut(id, "/")
	if !hasPrefix || prefix == d.Namespace {
		return true
	}

	isNamespaceName := len(validation.IsDNS1123Label(prefix)) == 0
	return !isNamespaceName
}

// GenerateContextID returns the contextId of a message whose Delegation doesn't specify one.
func GenerateContextID(namespace, messageID string) string {
	return makeContextID(namespace, "message", messageID)
}

// MapContextID returns spec.contextId as it is sent to the agent. For a cross-namespace agent, the ID is hashed into a
// UUID that belongs to the Delegation's namespace.
func MapContextID(d *v1alpha1.Delegation) string {
	id := d.Spec.ContextID
	if id == "" || !d.UsesCrossNamespaceAgent() {
		return id
	}

	// A version 8 UUID was copied from a status, so it is already mapped. MayUseContextID checks its owner.
	if isUUIDv8(id) {
		return id
	}
	return makeContextID(d.Namespace, "context", id)
}

// MayUseContextID reports whether d is allowed to send a contextId. Each namespace owns a range of version 8 UUIDs, and
// all other IDs belong to the RemoteAgent's namespace.
func MayUseContextID(d *v1alpha1.Delegation, id string) bool {
	if id == "" || isContextOf(d.Namespace, id) {
		return true
	}
	return !d.UsesCrossNamespaceAgent() && !isUUIDv8(id)
}

// OtherContexts returns the contexts other than ContextID that the job may have used, since each retry gets its
// own context. known is false if the job's contexts were not derived from its messageIds.
func (s *Summary) OtherContexts() (others []string, known bool) {
	_, current := SplitMessageID(s.SentMessageID)

	// If the job was restored, it may have been retried once more after the backup was taken.
	last := current
	if s.Phase != v1alpha1.PhaseCompleted {
		last++
	}
	if s.HasFixedContext || last == 0 {
		return nil, true
	}

	for earlierTasks := range last + 1 {
		if earlierTasks != current {
			messageID := retryMessageID(s.MessageID, earlierTasks)
			others = append(others, GenerateContextID(s.Namespace, messageID))
		}
	}

	known = s.ContextID == GenerateContextID(s.Namespace, s.SentMessageID)
	return others, known
}

// makeContextID returns a version 8 UUID (RFC 9562), because LangGraph's Agent Server rejects a contextId that isn't
// a UUID (see docs/platforms.md).
//
// The first half is a hash of the namespace, and the second half is a hash of the name. kind prevents collisions
// between messageIds and user-provided contextIds. See https://www.rfc-editor.org/rfc/rfc9562 for the layout.
func makeContextID(namespace, kind, name string) string {
	namespaceHash := sha256.Sum256([]byte(namespace))
	nameHash := sha256.Sum256([]byte(namespace + "/" + kind + "/" + name))

	id := slices.Concat(namespaceHash[:8], nameHash[:8])
	id[6] = id[6]&0x0f | 0x80 // version
	id[8] = id[8]&0x3f | 0x80 // variant

	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// isContextOf reports whether makeContextID could have generated the ID for the namespace.
func isContextOf(namespace, id string) bool {
	if id == "" || !isUUIDv8(id) {
		return false
	}

	const firstHalf = len("00000000-0000-8000-")
	namespacePrefix := makeContextID(namespace, "", "")[:firstHalf]
	return strings.HasPrefix(id, namespacePrefix)
}

func isUUIDv8(id string) bool {
	return uuidV8Pattern.MatchString(wire.NormalizeContextID(id))
}

// Session returns the value of the RemoteAgent's sessionHeader for all calls about the Delegation. Replies and
// refinements inherit it from their target. It is kept in the journal and the status because the target may be deleted.
//
// Platforms such as AWS AgentCore Runtime run each conversation on its own machine and route calls by this header (see
// docs/platforms.md). The contextId can't serve as the value, because the agent may choose it and the first message
// already needs the header.
func (r *Record) Session(targets Targets) string {
	if recorded := r.recordedSession(); recorded != "" {
		return recorded
	}
	if first := targets.First(); first != nil && first.Session != "" {
		return first.Session
	}

	contextID := MapContextID(r.Delegation)
	if contextID == "" {
		contextID = GenerateContextID(r.Namespace, MessageID(r.Delegation))
	}
	return GenerateSession(r.Namespace, contextID)
}

// recordedSession returns the session that an attempt or a task has already used, if any.
func (r *Record) recordedSession() string {
	if r.Attempt != nil && isContextOf(r.Namespace, r.Attempt.Session) {
		return r.Attempt.Session
	}
	if r.Status.TaskID != "" && isContextOf(r.Namespace, r.Status.Delivery.Session) {
		return r.Status.Delivery.Session
	}
	return ""
}

// GenerateSession returns the session for a conversation that starts in the given context. Different namespaces never
// share a session.
func GenerateSession(namespace, contextID string) string {
	return makeContextID(namespace, "session", contextID)
}
