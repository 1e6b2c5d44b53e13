// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Summary is what is known of every Delegation. The manager's cache strips a Delegation that is Done to save memory,
// and keeps just enough to summarize it. So code that takes a Summary can't read a field that the cache has dropped.
type Summary struct {
	Namespace, Name string
	UID             types.UID
	ResourceVersion string
	Created         time.Time
	Lifecycle       Lifecycle
	// Record has everything else. It is nil if the Delegation is Done.
	Record *Record

	Agent          types.NamespacedName
	Author         string
	Continues      *v1alpha1.QuestionReference
	Store          v1alpha1.OutputStore
	DeletionPolicy v1alpha1.DeletionPolicy
	// IsStopped says that a person has canceled or deleted the Delegation.
	IsStopped, IsDeleted, HasFinalizer bool
	// HasFixedContext says that all tasks of the job are in the context that its spec names.
	HasFixedContext bool
	// IsSpecObserved says that the status reflects the latest spec.
	IsSpecObserved bool

	// MessageID is the id of the first message, and SentMessageID that of the latest retry.
	MessageID, SentMessageID string
	HasIDFromUID             bool
	IDUse                    IDUse
	// Session is the value of the session header; empty if the Delegation has used none.
	Session string

	Phase v1alpha1.Phase
	// Completed is when the Delegation has finished; zero if it hasn't.
	Completed time.Time
	// IsMessageIDTaken says that the Delegation is Rejected, because its messageId belongs to another message.
	IsMessageIDTaken bool
	// HasLeftQuestionOpen says that the job is Canceled although its task still waits for a reply.
	HasLeftQuestionOpen bool
	// IsOpen says that the agent may have the message, as far as the status shows.
	IsOpen            bool
	TaskID, ContextID string
	State             v1alpha1.TaskState
	// Tasks are the ids of the earlier tasks and of the latest one.
	Tasks []string
	// Claims are the questions of the latest task that a reply has claimed, in their order.
	Claims               []Claim
	CanRetry, NeedsForce bool
	// Expiry is when the Delegation's time to live ends, and ResultsExpiry when that of its stored results ends; zero for
	// never.
	Expiry, ResultsExpiry time.Time
}

// Claim reserves a question for one reply.
type Claim struct {
	// Question is the number of the question.
	Question int32
	*v1alpha1.Reply
}

// IDUse says whether a Delegation has used its messageId and its contextId.
type IDUse string

// The uses of an id.
const (
	// IDUnused says that the Delegation has ended, and that the agent has accepted none of its messages.
	IDUnused IDUse = "Unused"
	// IDWanted says that the Delegation waits for its first attempt.
	IDWanted IDUse = "Wanted"
	// IDAttempted says that the Delegation has begun, but that the agent has accepted none of its messages yet.
	IDAttempted IDUse = "Attempted"
	// IDDelivered says that the agent may have a message with the id.
	IDDelivered IDUse = "Delivered"
)

// Summarize returns the summary of a Delegation, which the cache may have stripped; nil for nil.
func Summarize(d *v1alpha1.Delegation) *Summary {
	if d == nil {
		return nil
	}
	return Read(d).Summarize()
}

// Summarize returns the summary of the record.
func (r *Record) Summarize() *Summary {
	d, status := r.Delegation, &r.Status
	s := &Summary{
		Namespace: d.Namespace, Name: d.Name, UID: d.UID, ResourceVersion: d.ResourceVersion,
		Created: d.CreationTimestamp.Time, Lifecycle: r.Lifecycle,
		Agent: d.AgentKey(), Author: d.Spec.Author, Continues: d.Spec.Continues, Store: d.Spec.Output.Store,
		IsStopped: r.IsStopped(), IsDeleted: d.DeletionTimestamp != nil, HasFinalizer: r.HasFinalizer(),
		IsSpecObserved: status.ObservedGeneration == d.Generation, HasFixedContext: d.Spec.ContextID != "",
		HasLeftQuestionOpen: HasLeftQuestionOpen(d), DeletionPolicy: d.Spec.DeletionPolicy,
		MessageID: MessageID(d), SentMessageID: r.SentMessageID(), HasIDFromUID: HasIDFromUID(d),
		IDUse:   r.nameIDUse(),
		Session: r.findRecordedSession(),
		Phase:   status.Phase, IsOpen: status.Delivery.State == v1alpha1.DeliveryOpen,
		TaskID: status.TaskID, ContextID: status.ContextID, State: status.State, Tasks: ListTasks(d),
		CanRetry: CanRetry(d), NeedsForce: NeedsForce(d),
		IsMessageIDTaken: status.Phase == v1alpha1.PhaseRejected && status.Delivery.WaitsFor == v1alpha1.WaitsForForce,
	}
	if status.CompletionTime != nil {
		s.Completed = status.CompletionTime.Time
	}
	s.Expiry = s.findExpiry(d.Spec.TTLSecondsAfterFinished)
	if r.Lifecycle != Done {
		s.Record = r
	}
	if status.StoredBytes > 0 {
		s.ResultsExpiry = s.findExpiry(d.Spec.Output.TTLSecondsAfterFinished)
	}
	for _, q := range status.Questions {
		if q.Reply != nil {
			s.Claims = append(s.Claims, Claim{q.Number, q.Reply})
		}
	}
	return s
}

func (s *Summary) findExpiry(seconds *int32) time.Time {
	if seconds == nil || s.Completed.IsZero() {
		return time.Time{}
	}
	return s.Completed.Add(time.Duration(*seconds) * time.Second)
}

func (r *Record) nameIDUse() IDUse {
	hasEnded, state := r.Status.Phase.Finished() && r.Lifecycle.IsFinished(), r.Status.Delivery.State
	if r.End != nil && r.Status.Phase == "" { // restored without its status
		hasEnded, state = true, r.End.Delivery
	}
	switch {
	case r.Retry.EarlierTasks > 0:
	case hasEnded && (state == "" || state == v1alpha1.DeliveryNotAccepted):
		return IDUnused
	case hasEnded, r.Status.TaskID != "", !r.IsUnsent():
	case r.HasBegun():
		return IDAttempted
	default:
		return IDWanted
	}
	return IDDelivered
}

// Key returns the namespace and the name of the Delegation.
func (s *Summary) Key() types.NamespacedName {
	return types.NamespacedName{Namespace: s.Namespace, Name: s.Name}
}

// IsOlderThan reports whether s was created before other. Within a second the names decide, so that the numbered steps
// of one manifest keep their order, and all replicas agree.
func (s *Summary) IsOlderThan(other *Summary) bool {
	return cmp.Or(s.Created.Compare(other.Created), cmp.Compare(s.Name, other.Name), cmp.Compare(s.UID, other.UID)) < 0
}

// HasTaskEnded reports whether the job's latest task takes no more replies.
func (s *Summary) HasTaskEnded() bool { return s.State.Terminal() || s.Phase.Finished() }

// OpenQuestion returns the question that waits for a reply; nil if there is none.
func (s *Summary) OpenQuestion() *v1alpha1.Question {
	if s.Record == nil {
		return nil
	}
	return s.Record.Status.OpenQuestion()
}

// LatestClaim returns the claim on the latest question that has one; nil if there is none.
func (s *Summary) LatestClaim() *Claim {
	if len(s.Claims) == 0 {
		return nil
	}
	return &s.Claims[len(s.Claims)-1]
}

// FindClaimOf returns the claim of the reply with a UID; nil if it has none.
func (s *Summary) FindClaimOf(reply types.UID) *Claim {
	if i := slices.IndexFunc(s.Claims, func(c Claim) bool { return c.UID == reply }); i >= 0 {
		return &s.Claims[i]
	}
	return nil
}

// FindQuestionOf returns the question that a reply is for; nil if the job doesn't show it. A claim counts too, because
// the digest of a claimed question changes if the agent adds a result to it.
func FindQuestionOf(reply, job *v1alpha1.Delegation) *v1alpha1.Question {
	var found *v1alpha1.Question
	for i := range job.Status.Questions {
		switch q := &job.Status.Questions[i]; {
		case q.Reply != nil && q.Reply.UID == reply.UID:
			return q
		case q.Digest == reply.Spec.Continues.Digest:
			found = q
		}
	}
	return found
}
