// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package record derives the state of a Delegation from what is stored in the cluster.
//
// The operator persists its state in two places: the journal, an annotation that is written before an action, and the
// status, which records the outcome. The two can disagree, because the manager may crash between the writes and a
// restore may drop either one. [Read] compares them, infers what is missing, and returns a [Record] with two states.
// [Lifecycle] indicates whether the Delegation is finished, and [Delivery] what is known about its message.
//
// The package does no I/O and reads no clock.
package record

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Lifecycle indicates whether a Delegation is finished.
type Lifecycle string

// The lifecycle states of a Delegation.
const (
	// Active means that the phase is not terminal.
	Active Lifecycle = "Active"
	// RetryRequested means that the job has failed and spec.retryRequest has not been processed yet.
	RetryRequested Lifecycle = "RetryRequested"
	// RetryBegun means that the journal records a retry that the status doesn't reflect yet.
	RetryBegun Lifecycle = "RetryBegun"
	// CancelingDuplicates means that the Delegation is finished, but a duplicate task still has to be canceled.
	CancelingDuplicates Lifecycle = "CancelingDuplicates"
	// Done means that the operator won't call the agent again unless the user requests a retry.
	Done Lifecycle = "Done"
)

// IsFinished reports whether the work has ended and no retry is pending.
func (l Lifecycle) IsFinished() bool {
	return l == CancelingDuplicates || l == Done
}

// Delivery describes what is known about the message of a Delegation's latest retry.
type Delivery string

// The delivery states.
const (
	// Fresh means that no attempt has been made.
	Fresh Delivery = "Fresh"
	// InDoubt means that the agent may have the message, and the operator is trying to find out.
	InDoubt Delivery = "InDoubt"
	// NotAccepted means that the agent is known to have accepted none of the attempts.
	NotAccepted Delivery = "NotAccepted"
	// Unknown means that the agent may have the message, and the operator has no way to find out.
	Unknown Delivery = "Unknown"
	// Resending means that the user has chosen to resend the message even though the agent may have it.
	Resending Delivery = "Resending"
	// Accepted means that the agent has the message. For a job, the status shows no terminal task state yet.
	Accepted Delivery = "Accepted"
	// Storing means that the task has ended, but its results are not stored yet.
	Storing Delivery = "Storing"
	// TaskEnded means that the task is in a terminal state. A retry may follow.
	TaskEnded Delivery = "TaskEnded"
	// EndedLocally means that there is a terminal outcome that only the journal records. See [End].
	EndedLocally Delivery = "EndedLocally"
	// Unreadable means that the journal is invalid, so the agent may have the message.
	Unreadable Delivery = "Unreadable"
)

// Record is a Delegation together with its journal and derived state. The Delegation is shared, not copied.
type Record struct {
	*v1alpha1.Delegation
	// Journal is parsed from the annotation. If that is lost or invalid, it is inferred from the rest of the object.
	Journal

	// Lifecycle indicates whether the Delegation is finished.
	Lifecycle Lifecycle
	// Delivery is the state of the latest message.
	Delivery Delivery

	// JournalError is the error from parsing the annotation. A missing annotation is not an error.
	JournalError error
	// JournalInferred is true if Attempt was inferred rather than parsed, in which case its destination is unknown.
	JournalInferred bool
}

// Read returns the record of a Delegation. If the journal is missing or invalid but other fields indicate an attempt,
// it assumes that the message may have been sent.
func Read(d *v1alpha1.Delegation) *Record {
	r := &Record{Delegation: d}
	r.Journal, r.JournalError = parseJournal(d)
	r.repairJournal()

	r.Lifecycle = r.lifecycleState()
	r.Delivery = r.deliveryState()
	return r
}

func (r *Record) lifecycleState() Lifecycle {
	phase := r.Status.Phase

	// Completed and Canceled are final, regardless of the journal.
	if phase.Finished() && !phase.Retryable() {
		return r.finishedState()
	}

	switch {
	case r.Retry.Number > r.Status.Delivery.Retry:
		return RetryBegun
	case !phase.Finished():
		return Active
	case r.HasNewRetryRequest() && r.ExplainRefusedRetry() == "":
		return RetryRequested
	default:
		return r.finishedState()
	}
}

func (r *Record) finishedState() Lifecycle {
	if HasUncanceledDuplicates(&r.Status) {
		return CancelingDuplicates
	}
	return Done
}

// deliveryState derives the delivery state. The cases overlap, and are listed in order of precedence.
func (r *Record) deliveryState() Delivery {
	status := &r.Status

	switch {
	case r.hasEndedLocally():
		return EndedLocally
	case IsStoring(r.Delegation):
		return Storing
	case status.State.Terminal():
		return TaskEnded
	case status.TaskID != "", status.Delivery.State == v1alpha1.DeliveryAccepted:
		return Accepted
	case r.JournalError != nil:
		return Unreadable
	case r.Attempt == nil:
		return Fresh
	case status.Phase == v1alpha1.PhaseUnknown:
		return Unknown
	case r.IsUnsent():
		return NotAccepted
	case r.IsResendWanted():
		return Resending
	default:
		return InDoubt
	}
}

// hasEndedLocally reports whether the journal records a terminal outcome that still applies.
func (r *Record) hasEndedLocally() bool {
	if r.End == nil {
		return false
	}

	taskMatches := r.Status.TaskID == "" || r.Status.TaskID == r.End.Task
	return taskMatches && !r.endedWithDirectMessage()
}

// endedWithDirectMessage reports whether, according to r.End, the agent completed a job without creating a task. If
// the status has lost that response, a replay may recover it.
func (r *Record) endedWithDirectMessage() bool {
	if r.IsReply() || r.Attempt == nil {
		return false
	}

	completed := IsReportedSuccess(r.End.Phase, r.End.Reason)
	return completed && r.End.Delivery == v1alpha1.DeliveryAccepted && r.End.Task == ""
}

// HasDirectResponse reports whether the agent has responded to a job without a task, in a known context.
func HasDirectResponse(status *v1alpha1.DelegationStatus) bool {
	return status.Delivery.State == v1alpha1.DeliveryAccepted && status.TaskID == "" && status.ContextID != ""
}

// IsReportedSuccess reports whether an outcome follows a report of success, whether or not that has met spec.expect.
func IsReportedSuccess(phase v1alpha1.Phase, reason v1alpha1.Reason) bool {
	lacksEvidence := reason == v1alpha1.ReasonExpectationNotMet || reason == v1alpha1.ReasonApprovalRejected
	return phase == v1alpha1.PhaseCompleted || lacksEvidence
}

// IsFinished is equivalent to Read(d).Lifecycle.IsFinished(), but parses the journal only if the job has failed.
func IsFinished(d *v1alpha1.Delegation) bool {
	if d.Status.Phase.Retryable() {
		return Read(d).Lifecycle.IsFinished()
	}
	return d.Status.Phase.Finished()
}

// IsDone reports whether Read(d).Lifecycle is Done. It is as cheap as IsFinished.
func IsDone(d *v1alpha1.Delegation) bool {
	return IsFinished(d) && !HasUncanceledDuplicates(&d.Status)
}

// HasUncanceledDuplicates reports whether the agent has yet to respond to the cancellation of a duplicate task.
func HasUncanceledDuplicates(status *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(status.Delivery.Duplicates, func(task v1alpha1.DuplicateTask) bool {
		return task.Cancellation == ""
	})
}

// IsStoring reports whether the operator has seen the task end but has not stored its results yet.
func IsStoring(d *v1alpha1.Delegation) bool {
	return d.Status.State.Terminal() && d.Status.Phase == v1alpha1.PhaseWorking
}

// HasLeftQuestionOpen reports whether a job was canceled, was rejected or has timed out while its task is still waiting
// for a reply.
func HasLeftQuestionOpen(d *v1alpha1.Delegation) bool {
	status := &d.Status
	if !status.State.Interrupted() {
		return false
	}

	reason := status.Reason()
	gaveUp := reason == v1alpha1.ReasonDeadlineExceeded || reason == v1alpha1.ReasonApprovalRejected
	return gaveUp || status.Phase == v1alpha1.PhaseCanceled
}

// IsReply reports whether the Delegation replies to another Delegation's question. Otherwise it is a job.
func (r *Record) IsReply() bool {
	return r.Spec.Continues != nil
}

// IsUnsent reports whether no attempt of the latest retry can have arrived. This holds for Fresh and NotAccepted, and
// can also hold for a Delegation that has ended or whose task was found by a lookup.
func (r *Record) IsUnsent() bool {
	return r.Attempt == nil || r.HaveAttemptsFailed(r.Attempt.Number)
}

// HaveAttemptsFailed reports whether the status shows that the agent accepted none of the latest retry's attempts, up
// to and including the given number. An attempt that is in the journal but not in the status is in doubt.
func (r *Record) HaveAttemptsFailed(number int32) bool {
	if number <= r.Retry.EarlierAttempts {
		return true
	}
	return r.Status.Attempts >= number && r.Status.Delivery.State == v1alpha1.DeliveryNotAccepted
}

// IsIDUnresolved reports whether the agent has said that it holds the latest messageId, and can't tell what became of
// the message. It then accepts no message with that id.
func (r *Record) IsIDUnresolved() bool {
	return r.Status.Delivery.LastError.Code == wire.CodeReplayUnresolved
}

// IsReplayFutile reports whether the agent has refused a replay of the latest message, or has lost track of it.
func (r *Record) IsReplayFutile() bool {
	return r.Status.Delivery.LastError.Code == wire.CodeReplayRefused || r.IsIDUnresolved()
}

// AttemptsInRetry returns the number of attempts in the latest retry.
func (r *Record) AttemptsInRetry() int32 {
	if r.Attempt == nil {
		return 0
	}
	return r.Attempt.Number - r.Retry.EarlierAttempts
}

// LatestAttempt returns the number of the latest attempt across all retries, or 0 if there is none.
func (r *Record) LatestAttempt() int32 {
	return r.Retry.EarlierAttempts + r.AttemptsInRetry()
}

// LeftOut returns the jobs of valueFrom.resultsOf that the latest attempt left out, and whether that is recorded.
func (r *Record) LeftOut() (names []string, isRecorded bool) {
	batch := r.Spec.Message.ResultsOf()
	if batch == nil || r.Attempt == nil || r.Attempt.LeftOut == nil {
		return nil, false
	}

	for _, position := range r.Attempt.LeftOut {
		if position >= 0 && position < len(batch.Delegations) {
			names = append(names, batch.Delegations[position])
		}
	}
	return names, true
}

// HasBegun reports whether the Delegation has an attempt, a retry or a task.
func (r *Record) HasBegun() bool {
	hasTask := r.FoundAt != "" || r.Status.TaskID != ""
	return r.Attempt != nil || r.Retry.Number > 0 || hasTask
}

// IsWaiting reports whether the Delegation is waiting for its first attempt, and is neither suspended nor deleted.
func (r *Record) IsWaiting() bool {
	if r.DeletionTimestamp != nil || r.Spec.Suspend {
		return false
	}
	return r.Lifecycle == Active && !r.HasBegun()
}

// IsStopped reports whether the user has canceled or deleted the Delegation.
func (r *Record) IsStopped() bool {
	return r.Spec.Cancel || r.DeletionTimestamp != nil
}

// HasFinalizer reports whether the Delegation has the operator's finalizer.
func (r *Record) HasFinalizer() bool {
	return slices.Contains(r.Finalizers, v1alpha1.DeliveryFinalizer)
}

// IsFinalized reports whether the Delegation is being deleted and only other controllers' finalizers remain.
func (r *Record) IsFinalized() bool {
	return r.DeletionTimestamp != nil && !r.HasFinalizer()
}

// IsFromBackup reports whether the attempt was made before the Delegation was restored from a backup.
func (r *Record) IsFromBackup() bool {
	return r.Attempt != nil && r.Attempt.DelegationUID != "" && r.Attempt.DelegationUID != r.UID
}

// HasMissedTaskStart reports whether the job didn't observe the start of its task, as after a restore or a rebuild.
func (r *Record) HasMissedTaskStart() bool {
	return r.Attempt == nil || r.JournalInferred || r.IsFromBackup()
}

// FirstAttemptTime returns the start of the latest retry's first attempt, or the creation time if there is none.
func (r *Record) FirstAttemptTime() time.Time {
	if r.Attempt == nil {
		return r.CreationTimestamp.Time
	}
	return r.Attempt.First
}

// DeliveryDeadline returns when spec.deliveryDeadline passes, or the zero time if it is unset or paused.
func (r *Record) DeliveryDeadline() time.Time {
	paused := r.Status.Delivery.Internal.DeadlinePaused && r.IsUnsent()
	if paused || r.Spec.DeliveryDeadline.Duration <= 0 {
		return time.Time{}
	}
	return r.DeliveryStart().Add(r.Spec.DeliveryDeadline.Duration)
}

// DeliveryStart returns the time at which delivery of the latest message began: at the creation, at the start of the
// latest retry, at spec.notBefore, or at the end of a wait that paused the deadline.
func (r *Record) DeliveryStart() time.Time {
	// The status shows no pause if no manager was running before the start time.
	return r.postponeToStart(r.recordedDeliveryStart())
}

func (r *Record) recordedDeliveryStart() time.Time {
	if r.Status.Delivery.Internal.DeadlinePaused && !r.IsUnsent() {
		// The attempt has ended the wait, but the status doesn't reflect it yet.
		return r.Attempt.Started
	}
	if r.Status.Delivery.Internal.ResumeTime != nil {
		return r.Status.Delivery.Internal.ResumeTime.Time
	}

	start := cmp.Or(r.Retry.Started, r.CreationTimestamp.Time)

	// After a restore, the first attempt can predate the object.
	if r.Attempt != nil && !r.Attempt.First.IsZero() && r.Attempt.First.Before(start) {
		return r.Attempt.First
	}
	return start
}
