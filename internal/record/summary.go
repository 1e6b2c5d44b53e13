// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Summary holds the fields that are available for every Delegation. To save memory, the manager's cache strips a Done
// Delegation down to what its Summary needs. Code that takes a Summary therefore can't read a stripped field.
type Summary struct {
	// These fields are copied from the object's metadata.
	Namespace       string
	Name            string
	UID             types.UID
	ResourceVersion string
	Created         time.Time

	// Lifecycle indicates whether the Delegation is finished.
	Lifecycle Lifecycle
	// Record gives access to the full object. It is nil if the Delegation is Done.
	Record *Record
	// HasNewerJournal is true if only a newer manager may act on the Delegation.
	HasNewerJournal bool

	// Agent is the key of the RemoteAgent.
	Agent types.NamespacedName
	// Author is spec.author.
	Author string
	// Continues is spec.continues. It is nil for a job.
	Continues *v1alpha1.QuestionReference
	// Store is spec.output.store.
	Store v1alpha1.OutputStore
	// DeletionPolicy is spec.deletionPolicy.
	DeletionPolicy v1alpha1.DeletionPolicy
	// Stopped is true if the user has canceled or deleted the Delegation.
	Stopped bool
	// Deleted is true if the Delegation has a deletion timestamp.
	Deleted bool
	// HasFinalizer is true if the Delegation has the operator's finalizer.
	HasFinalizer bool
	// HasFixedContext is true if all tasks of the job use the context from spec.contextId.
	HasFixedContext bool
	// SpecObserved is true if the status reflects the latest spec.
	SpecObserved bool
	// NeedsMigration is true if the status has to be rewritten in the current format.
	NeedsMigration bool
	// LacksOutcome is true if the outcome in the status has to be written to the journal.
	LacksOutcome bool

	// MessageID is the ID of the first message.
	MessageID string
	// SentMessageID is the ID of the latest retry's message.
	SentMessageID string
	// HasIDFromUID is true if the messageId is the Delegation's UID.
	HasIDFromUID bool
	// IDUse indicates whether the messageId and the contextId have been used.
	IDUse IDUse
	// LeavesReceipt is true if a DelegationReceipt has to be written before the Delegation disappears.
	LeavesReceipt bool
	// Session is the value of the session header, if the Delegation has used one.
	Session string

	// Phase is status.phase.
	Phase v1alpha1.Phase
	// Succeeded is true if the Succeeded condition is.
	Succeeded bool
	// Completed is the completion time. It is zero while the Delegation is unfinished.
	Completed time.Time
	// MessageIDTaken is true if the Delegation was Rejected because its messageId belongs to another message.
	MessageIDTaken bool
	// HasLeftQuestionOpen is true if the job has ended while its task is still waiting for a reply.
	HasLeftQuestionOpen bool
	// Declined is true if the job has failed by an approver's decision.
	Declined bool
	// InDoubt is true if, according to the status, the agent may or may not have the message.
	InDoubt bool
	// HasDirectResponse is true if the agent has responded to the job without a task, in the context ContextID.
	HasDirectResponse bool

	// TaskID is status.taskId.
	TaskID string
	// ContextID is status.contextId.
	ContextID string
	// State is the A2A state of the latest task.
	State v1alpha1.TaskState
	// Tasks are the IDs of the earlier tasks, followed by that of the latest task.
	Tasks []string
	// Claims are the claims on the latest task's questions, in question order.
	Claims []Claim

	// CanRetry is true if the user can request a retry.
	CanRetry bool

	// Expiry is when the Delegation's TTL expires. Zero means never.
	Expiry time.Time
	// ResultsExpiry is when the TTL of the stored results expires. Zero means never.
	ResultsExpiry time.Time
}

// Claim reserves a question for one reply.
type Claim struct {
	// Question is the question number.
	Question int32
	*v1alpha1.Reply
}

// IDUse indicates whether a Delegation has used its messageId and contextId.
type IDUse string

// The values of IDUse.
const (
	// IDUnused means that the Delegation ended without the agent accepting any of its messages.
	IDUnused IDUse = "Unused"
	// IDWanted means that the Delegation is waiting for its first attempt.
	IDWanted IDUse = "Wanted"
	// IDAttempted means that the Delegation has begun, but the agent hasn't accepted any of its messages yet.
	IDAttempted IDUse = "Attempted"
	// IDDelivered means that the agent may have a message with the ID.
	IDDelivered IDUse = "Delivered"
)

// Summarize returns the summary of d, which may have been stripped by the cache. It returns nil if d is nil.
func Summarize(d *v1alpha1.Delegation) *Summary {
	if d == nil {
		return nil
	}
	return Read(d).Summarize()
}

// Summarize returns the summary of the record.
func (r *Record) Summarize() *Summary {
	d := r.Delegation
	status := &d.Status
	waitsForForce := status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForForce

	summary := &Summary{
		Namespace:       d.Namespace,
		Name:            d.Name,
		UID:             d.UID,
		ResourceVersion: d.ResourceVersion,
		Created:         d.CreationTimestamp.Time,
		Lifecycle:       r.Lifecycle,
		HasNewerJournal: errors.Is(r.JournalError, errNewerFormat),

		Agent:           d.AgentKey(),
		Author:          d.Spec.Author,
		Continues:       d.Spec.Continues,
		Store:           d.Spec.Output.Store,
		DeletionPolicy:  d.Spec.DeletionPolicy,
		Stopped:         r.IsStopped(),
		Deleted:         d.DeletionTimestamp != nil,
		HasFinalizer:    r.HasFinalizer(),
		HasFixedContext: d.Spec.ContextID != "",
		SpecObserved:    status.ObservedGeneration == d.Generation,
		NeedsMigration:  NeedsMigration(d),
		LacksOutcome:    LacksOutcome(d),

		MessageID:     MessageID(d),
		SentMessageID: r.SentMessageID(),
		HasIDFromUID:  HasIDFromUID(d),
		IDUse:         r.idUse(),
		Session:       r.recordedSession(),

		Phase:               status.Phase,
		Succeeded:           HasSucceeded(status),
		MessageIDTaken:      status.Phase == v1alpha1.PhaseRejected && waitsForForce,
		HasLeftQuestionOpen: HasLeftQuestionOpen(d),
		Declined:            IsDeclined(d),
		InDoubt:             status.Delivery.State == v1alpha1.DeliveryInDoubt,
		HasDirectResponse:   HasDirectResponse(status),

		TaskID:    status.TaskID,
		ContextID: status.ContextID,
		State:     status.State,
		Tasks:     TaskIDs(d),
		Claims:    claimsOn(status.Questions),

		CanRetry: CanRetry(d),
	}
	if r.Lifecycle != Done {
		summary.Record = r
	}
	summary.LeavesReceipt = summary.IDUse == IDDelivered && UsesReceipts(d)

	if status.CompletionTime != nil {
		summary.Completed = status.CompletionTime.Time
	}
	summary.Expiry = expiryTime(summary.Completed, d.Spec.TTLSecondsAfterFinished)
	if status.StoredBytes > 0 {
		summary.ResultsExpiry = expiryTime(summary.Completed, d.Spec.Output.TTLSecondsAfterFinished)
	}

	return summary
}

func claimsOn(questions []v1alpha1.Question) []Claim {
	var claims []Claim
	for _, question := range questions {
		if question.Reply != nil {
			claims = append(claims, Claim{Question: question.Number, Reply: question.Reply})
		}
	}
	return claims
}

func expiryTime(completed time.Time, ttlSeconds *int32) time.Time {
	if ttlSeconds == nil || completed.IsZero() {
		return time.Time{}
	}
	return completed.Add(time.Duration(*ttlSeconds) * time.Second)
}

func (r *Record) idUse() IDUse {
	if r.Retry.EarlierTasks > 0 || (r.Retry.Number > 0 && r.IsMarkedDone()) {
		return IDDelivered
	}

	ended := r.Status.Phase.Finished() && r.Lifecycle.IsFinished()
	state := r.Status.Delivery.State
	if r.End != nil && r.Status.Phase == "" {
		// The Delegation was restored without its status.
		ended = true
		state = r.End.Delivery
	}
	neverAccepted := state == "" || state == v1alpha1.DeliveryNotAccepted

	switch {
	case ended && neverAccepted:
		return IDUnused
	case ended, r.Status.TaskID != "", !r.IsUnsent():
		return IDDelivered
	case r.HasBegun():
		return IDAttempted
	default:
		return IDWanted
	}
}

// Key returns the namespace and name of the Delegation.
func (s *Summary) Key() types.NamespacedName {
	return types.NamespacedName{Namespace: s.Namespace, Name: s.Name}
}

// IsOlderThan reports whether s was created before other. Ties within the same second are broken by name, so that the
// numbered steps of one manifest keep their order and all replicas agree.
func (s *Summary) IsOlderThan(other *Summary) bool {
	order := cmp.Or(
		s.Created.Compare(other.Created),
		cmp.Compare(s.Name, other.Name),
		cmp.Compare(s.UID, other.UID),
	)
	return order < 0
}

// HasTaskEnded reports whether the job's latest task no longer accepts replies.
func (s *Summary) HasTaskEnded() bool {
	return s.State.Terminal() || s.Phase.Finished()
}

// OpenQuestion returns the question that is waiting for a reply, or nil if there is none.
func (s *Summary) OpenQuestion() *v1alpha1.Question {
	if s.Record == nil {
		return nil
	}
	return s.Record.Status.OpenQuestion()
}

// LatestClaim returns the claim on the latest claimed question, or nil if there is none.
func (s *Summary) LatestClaim() *Claim {
	if len(s.Claims) == 0 {
		return nil
	}
	return &s.Claims[len(s.Claims)-1]
}

// ClaimOf returns the claim held by the reply with the given UID, or nil if it holds none.
func (s *Summary) ClaimOf(reply types.UID) *Claim {
	for i := range s.Claims {
		if s.Claims[i].UID == reply {
			return &s.Claims[i]
		}
	}
	return nil
}

// QuestionOf returns the question that a reply answers, or nil if it isn't in the job's status.
func QuestionOf(reply, job *v1alpha1.Delegation) *v1alpha1.Question {
	var found *v1alpha1.Question
	for i := range job.Status.Questions {
		question := &job.Status.Questions[i]

		// A claim takes precedence, because the digest changes if the agent adds a result to a claimed question.
		if question.Reply != nil && question.Reply.UID == reply.UID {
			return question
		}
		if question.Digest == reply.Spec.Continues.Digest {
			found = question
		}
	}
	return found
}

// QuestionDeadline returns when the wait for a reply to one of a job's questions times out. It returns the zero time if
// the question is nil or has been answered, or if the job has no timeout.
func QuestionDeadline(job *v1alpha1.Delegation, question *v1alpha1.Question) time.Time {
	timeout := job.Spec.InputTimeout.Duration
	if timeout <= 0 || question == nil || question.HasFinalReply() {
		return time.Time{}
	}
	return question.Time.Add(timeout)
}
