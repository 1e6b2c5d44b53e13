// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package record reads what the cluster has stored about a Delegation, and names its state.
//
// The operator stores its knowledge in two places. The journal is an annotation that it writes before it acts. The
// status says what came of that. The two can disagree: a crash may come between their writes, and a restore may drop
// either. [Read] compares them, repairs what is missing, and returns a [Record] with two named states. [Life] says
// whether the Delegation is finished, and [Delivery] says what is known about its message.
//
// The package does no I/O and reads no clock.
//
//	record.go   the states, and the repair after a restore; start here
//	journal.go  the journal, and the token that permits a send
//	ids.go      messageIds, contextIds and sessions, and how they keep namespaces apart
//	resolve.go  which decision of a person applies
//	retry.go    whether a job may run again
//	summary.go  what is known of every Delegation, also of a finished one that the manager's cache has stripped
//	report.go   what the operator says about a Delegation
package record

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Lifecycle says whether a Delegation is finished.
type Lifecycle string

// The states of a Delegation's life.
const (
	// Active is the state until the phase is terminal.
	Active Lifecycle = "Active"
	// RetryRequested says that the job has failed, and that the operator has yet to carry out spec.retryRequest.
	RetryRequested Lifecycle = "RetryRequested"
	// RetryBegun says that the journal has a retry which the status doesn't show yet.
	RetryBegun Lifecycle = "RetryBegun"
	// CancelingDuplicates says that the Delegation is finished, but that the agent has a duplicate task to cancel.
	CancelingDuplicates Lifecycle = "CancelingDuplicates"
	// Done says that the operator has no reason to call the agent, unless a person requests a retry.
	Done Lifecycle = "Done"
)

// IsFinished reports whether the work has ended, and no retry is about to begin.
func (l Lifecycle) IsFinished() bool { return l == CancelingDuplicates || l == Done }

// Delivery says what is known about the message of a Delegation's latest retry.
type Delivery string

// The states of a delivery.
const (
	// Fresh says that there is no attempt yet.
	Fresh Delivery = "Fresh"
	// InDoubt says that the agent may have the message, and that the operator is finding out.
	InDoubt Delivery = "InDoubt"
	// NotAccepted says that the agent has certainly accepted none of the attempts.
	NotAccepted Delivery = "NotAccepted"
	// Unknown says that the agent may have the message, and that the operator can't find out.
	Unknown Delivery = "Unknown"
	// Resending says that a person has decided to send the message again, although the agent may have it.
	Resending Delivery = "Resending"
	// Accepted says that the agent has the message. The task of a job hasn't ended, as far as the status shows.
	Accepted Delivery = "Accepted"
	// Storing says that the task has ended, and that its results couldn't be stored yet.
	Storing Delivery = "Storing"
	// TaskEnded says that the task has ended. A retry may follow.
	TaskEnded Delivery = "TaskEnded"
	// EndedLocally says that the journal records an end that the agent can't show.
	EndedLocally Delivery = "EndedLocally"
	// Unreadable says that the journal can't be read, so that the agent may have the message.
	Unreadable Delivery = "Unreadable"
)

// Record is a Delegation with its journal and its state. It shares memory with the Delegation.
type Record struct {
	*v1alpha1.Delegation
	// Journal is repaired: if the annotation was lost or is unreadable, it is rebuilt from the rest of the object.
	Journal
	Lifecycle Lifecycle
	Delivery  Delivery
	// JournalError says why the annotation can't be read; nil if it can, or if there is none.
	JournalError error
	// JournalInferred says that Attempt doesn't come from the annotation, and so doesn't know where the message went.
	JournalInferred bool
}

// Read returns the record of a Delegation. If the journal is missing or unreadable but other fields show an attempt,
// it assumes that the message may have been sent.
func Read(d *v1alpha1.Delegation) *Record {
	r := &Record{Delegation: d}
	r.Journal, r.JournalError = parseJournal(d)
	r.repairJournal()
	r.Lifecycle, r.Delivery = r.nameLife(), r.nameDelivery()
	return r
}

// IsFinished returns Read(d).Life.IsFinished(). It reads the journal only of a job that has failed.
func IsFinished(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() && (!d.Status.Phase.Retryable() || Read(d).Lifecycle.IsFinished())
}

// IsDone reports whether Read(d).Life is Done. It is as cheap as IsFinished.
func IsDone(d *v1alpha1.Delegation) bool { return IsFinished(d) && !HasUncanceledDuplicates(&d.Status) }

// repairJournal rebuilds what a restore or an edit has dropped from the journal.
func (r *Record) repairJournal() {
	isLost := r.Attempt == nil && r.Retry.Number == 0
	if r.Retry.Number < r.Status.Delivery.Retry {
		isLost, r.Journal = true, Journal{Retry: r.rebuildRetry()}
	}
	// These are written together with the first attempt, so dropping the annotation doesn't make a message new.
	// The finalizer is also written for a task that a lookup has found, and then it shows no attempt.
	wasAttempted := r.Spec.Attempted || r.Status.Attempts > 0 || (r.HasFinalizer() && r.FoundAt == "")
	hasLostTask := r.Attempt == nil && r.FoundAt != "" && r.Status.TaskID == ""
	if hasLostTask || (isLost && (wasAttempted || r.JournalError != nil)) {
		r.Attempt, r.JournalInferred = r.rebuildAttempt(), true
	}
}

// rebuildRetry returns the retry that the status describes.
func (r *Record) rebuildRetry() Retry {
	s := &r.Status
	retry := Retry{Number: s.Delivery.Retry}
	_, retry.EarlierTasks = SplitMessageID(s.Delivery.MessageID)
	if n := len(s.RetryHistory); n > 0 {
		retry.Started = s.RetryHistory[n-1].Time.Time
	}
	if request := r.Spec.RetryRequest; request != nil {
		retry.Author = request.Author
		// The request counts as carried out, because it may have started this retry. The exception is a request that was made
		// after the job ended, which a generation above observedGeneration shows. A restore resets the generation.
		if !s.Phase.Finished() || s.ObservedGeneration >= r.Generation {
			retry.Request = request.Number
		}
	}
	return retry
}

// rebuildAttempt returns the latest attempt that may have been made. Its deadline is in the past, since no process is
// assumed to be still sending it.
func (r *Record) rebuildAttempt() *Attempt {
	delivery := &r.Status.Delivery
	a := &Attempt{Number: max(r.Status.Attempts, 1), First: r.CreationTimestamp.Time}
	if delivery.FirstAttemptTime != nil {
		a.First = delivery.FirstAttemptTime.Time
	}
	a.Started = a.First
	if delivery.LastAttemptTime != nil {
		a.Started = delivery.LastAttemptTime.Time
	}
	a.Deadline = a.Started
	if delivery.State == v1alpha1.DeliveryNotAccepted && delivery.LastError.Code != wire.CodeMessageNotFound {
		a.Number++ // the status has the outcome of all its attempts, but the journal may have had one more
	}
	a.Number = max(a.Number, r.Retry.EarlierAttempts+1)
	return a
}

func (r *Record) nameLife() Lifecycle {
	s := &r.Status
	switch {
	case s.Phase.Finished() && !s.Phase.Retryable(): // such an end never changes, whatever a journal says
	case r.Retry.Number > s.Delivery.Retry:
		return RetryBegun
	case !s.Phase.Finished():
		return Active
	case r.HasNewRetryRequest() && r.ExplainRefusedRetry() == "":
		return RetryRequested
	}
	if HasUncanceledDuplicates(s) {
		return CancelingDuplicates
	}
	return Done
}

// HasUncanceledDuplicates reports whether the agent has yet to respond to a request to cancel a duplicate task.
func HasUncanceledDuplicates(s *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(s.Delivery.Duplicates, func(t v1alpha1.DuplicateTask) bool { return t.Cancellation == "" })
}

func (r *Record) nameDelivery() Delivery {
	s := &r.Status
	switch {
	case r.End != nil && (s.TaskID == "" || s.TaskID == r.End.Task) && !r.hasLostResponse():
		return EndedLocally
	case IsStoring(r.Delegation):
		return Storing
	case s.State.Terminal():
		return TaskEnded
	case s.TaskID != "", s.Delivery.State == v1alpha1.DeliveryAccepted:
		return Accepted
	case r.JournalError != nil:
		return Unreadable
	case r.Attempt == nil:
		return Fresh
	case s.Phase == v1alpha1.PhaseUnknown:
		return Unknown
	case r.IsUnsent():
		return NotAccepted
	case r.IsResendWanted():
		return Resending
	}
	return InDoubt
}

// IsStoring reports whether the operator has seen the task end, and has yet to store its results.
func IsStoring(d *v1alpha1.Delegation) bool {
	return d.Status.State.Terminal() && d.Status.Phase == v1alpha1.PhaseWorking
}

// hasLostResponse reports whether the journal's end says that the agent has responded to a job without a task. If the
// status has lost that response, a copy may return it again.
func (r *Record) hasLostResponse() bool {
	return r.End.Phase == v1alpha1.PhaseCompleted && r.End.Delivery == v1alpha1.DeliveryAccepted && r.End.Task == "" &&
		!r.IsReply() && r.Attempt != nil
}

// IsReply reports whether the Delegation replies to the question of another one. Otherwise it is a job.
func (r *Record) IsReply() bool { return r.Spec.Continues != nil }

// IsUnsent reports whether the latest retry has no attempt that may have arrived. Apart from Fresh and NotAccepted,
// that can be so for a message that has ended, or whose task a lookup has found.
func (r *Record) IsUnsent() bool { return r.Attempt == nil || r.HaveAttemptsFailed(r.Attempt.Number) }

// HaveAttemptsFailed reports whether the status shows that the agent accepted none of the latest retry's attempts up to
// and including a number. An attempt that is in the journal and not in the status has no known outcome.
func (r *Record) HaveAttemptsFailed(number int32) bool {
	return number <= r.Retry.EarlierAttempts ||
		(r.Status.Attempts >= number && r.Status.Delivery.State == v1alpha1.DeliveryNotAccepted)
}

// CountAttempts returns how many attempts the latest retry has made.
func (r *Record) CountAttempts() int32 {
	if r.Attempt == nil {
		return 0
	}
	return r.Attempt.Number - r.Retry.EarlierAttempts
}

// LatestAttempt returns the number of the latest attempt of any retry; 0 if there is none.
func (r *Record) LatestAttempt() int32 { return r.Retry.EarlierAttempts + r.CountAttempts() }

// HasBegun reports whether the Delegation has an attempt, a retry or a task.
func (r *Record) HasBegun() bool {
	return r.Attempt != nil || r.Retry.Number > 0 || r.FoundAt != "" || r.Status.TaskID != ""
}

// IsWaiting reports whether the Delegation waits for its first attempt, and is neither suspended nor being deleted.
func (r *Record) IsWaiting() bool {
	return r.Lifecycle == Active && !r.HasBegun() && r.DeletionTimestamp == nil && !r.Spec.Suspend
}

// IsStopped reports whether a person has canceled or deleted the Delegation.
func (r *Record) IsStopped() bool { return r.Spec.Cancel || r.DeletionTimestamp != nil }

// HasFinalizer reports whether the operator's finalizer holds the Delegation.
func (r *Record) HasFinalizer() bool {
	return slices.Contains(r.Finalizers, v1alpha1.DeliveryFinalizer)
}

// HasLeftQuestionOpen reports whether a job is Canceled although its task still waits for a reply.
func HasLeftQuestionOpen(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseCanceled && d.Status.State.Interrupted()
}

// IsReleased reports whether the Delegation is deleted, and only other finalizers keep it.
func (r *Record) IsReleased() bool { return r.DeletionTimestamp != nil && !r.HasFinalizer() }

// IsFromBackup reports whether the attempt was made before the Delegation was created from a backup.
func (r *Record) IsFromBackup() bool {
	return r.Attempt != nil && r.Attempt.Object != "" && r.Attempt.Object != r.UID
}

// HasMissedTaskStart reports whether a job finds its task after a restore or a rebuild, and didn't see it begin.
func (r *Record) HasMissedTaskStart() bool {
	return r.Attempt == nil || r.JournalInferred || r.IsFromBackup()
}

// FirstAttemptTime returns when the first attempt of the latest retry began, or else the creation time.
func (r *Record) FirstAttemptTime() time.Time {
	if r.Attempt == nil {
		return r.CreationTimestamp.Time
	}
	return r.Attempt.First
}

// DeliveryStart returns when the delivery of the latest message began: at the creation of the Delegation, or at the
// start of its latest retry. After a restore the first attempt may be older than that, and then its time counts.
func (r *Record) DeliveryStart() time.Time {
	start := cmp.Or(r.Retry.Started, r.CreationTimestamp.Time)
	if a := r.Attempt; a != nil && !a.First.IsZero() && a.First.Before(start) {
		return a.First
	}
	return start
}
