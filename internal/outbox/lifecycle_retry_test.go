// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func sendsMessage(id string, attempt int32) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, step Step, s *v1alpha1.DelegationStatus) {
		call, _ := step.(Call)
		if call.Envelope.MessageID != id || s.Delivery.MessageID != id || call.Attempt.Number != attempt {
			t.Errorf("attempt %d sends message %q, and the status has %q; want attempt %d of %s",
				call.Attempt.Number, call.Envelope.MessageID, s.Delivery.MessageID, attempt, id)
		}
	}
}

func beginsRetry(want record.Retry) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		begin, _ := step.(BeginRetry)
		if begin.Journal.Retry.Started = (time.Time{}); begin.Journal.Retry != want {
			t.Errorf("the retry is %+v, want %+v", begin.Journal.Retry, want)
		}
	}
}

func TestAutomaticRetry(t *testing.T) {
	const failed, pending, scheduled = v1alpha1.PhaseFailed, v1alpha1.PhasePending, v1alpha1.ReasonRetrying
	polled := func(state v1alpha1.TaskState) *world {
		return retryingJob(2).runTask("t-5a", v1alpha1.TaskStateWorking).task(wire.GetTask, "t-5a", state, start)
	}
	limit := func(n int32) func(*v1alpha1.DelegationSpec) {
		return func(s *v1alpha1.DelegationSpec) { s.Retry.Limit = n }
	}
	duplicate := jobBeforeRetry().at(retryDue).result(wire.CancelTask, wire.NotSent).about("t-5b")
	duplicate.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-5b"}}
	runRows(t,
		row{
			name:    "the write that sees a failed task makes the job Pending, not Failed",
			world:   polled(v1alpha1.TaskStateFailed),
			want:    Wait{},
			writes:  1,
			phase:   pending,
			reason:  scheduled,
			message: "begins at",
			check:   all(waits(retryDue), isUnfinished, stalled(false), names("retry 1 of 2", "the task has failed")),
		},
		row{
			name:    "the retry begins in the journal after the backoff",
			world:   jobBeforeRetry().at(retryDue),
			want:    BeginRetry{},
			phase:   pending,
			reason:  scheduled,
			message: "begins at",
			check:   beginsRetry(record.Retry{Number: 1, EarlierTasks: 1, EarlierAttempts: 1}),
		},
		row{
			name:   "the retry has a new messageId, and its attempts count on",
			world:  jobBeforeRetry().at(retryDue).advance().pinged(),
			want:   Call{Operation: wire.SendMessage},
			phase:  pending,
			reason: v1alpha1.ReasonRetrying,
			check:  sendsMessage("m-71-retry-1", 2),
		},
		row{
			name:   "the retry looks its messageId up first, since a rebuilt cluster may have sent it",
			world:  jobBeforeRetry().lookup(v1alpha1.LookupBestEffort).at(retryDue).advance(),
			want:   Call{Operation: wire.ListTasks},
			phase:  pending,
			reason: v1alpha1.ReasonRetrying,
			check:  looksFor("m-71-retry-1"),
		},
		row{
			name: "the job is Failed when the task of its last retry fails",
			world: retryingJob(1).runTask("t-5a", v1alpha1.TaskStateFailed).at(retryDue).
				runTask("t-5b", v1alpha1.TaskStateFailed),
			want:   Wait{},
			phase:  failed,
			reason: "Failed",
			check:  suggests("retry reconcile"),
		},
		row{
			name:   "a rejected task isn't retried",
			world:  polled(v1alpha1.TaskStateRejected),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseRejected,
			reason: "Rejected",
		},
		row{
			name:   "a task that the agent canceled isn't retried",
			world:  polled(v1alpha1.TaskStateCanceled),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCanceled,
			reason: v1alpha1.ReasonCanceledByAgent,
		},
		row{
			name:   "a task that the agent lost isn't retried",
			world:  jobWithLostTask().at(time.Hour),
			want:   Wait{},
			phase:  failed,
			reason: v1alpha1.ReasonTaskNotFound,
		},
		row{
			name:    "an undelivered message isn't retried",
			world:   undeliveredJob().at(2 * time.Hour),
			want:    Wait{},
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			message: "did not accept the message within",
		},
		row{
			name:   "a limit that is lowered before the retry makes the job Failed",
			world:  jobBeforeRetry().withSpec(limit(0)),
			want:   Wait{},
			writes: 1,
			phase:  failed,
			reason: "Failed",
		},
		row{
			name:   "a policy that is removed before the retry makes the job Failed",
			want:   Wait{},
			writes: 1,
			phase:  failed,
			reason: "Failed",
			world:  jobBeforeRetry().withSpec(func(s *v1alpha1.DelegationSpec) { s.Retry = nil }),
		},
		row{
			name:   "a limit that is raised doesn't reopen a Failed job",
			world:  failedJob().withSpec(limit(5)).at(time.Hour),
			want:   Wait{},
			phase:  failed,
			reason: "Failed",
		},
		row{
			name:   "the task of a requested retry counts for the limit",
			want:   Wait{},
			phase:  failed,
			reason: "Failed",
			world:  failedJob().withSpec(limit(1)).requestRetry().runTask("t-5b", v1alpha1.TaskStateFailed),
		},
		row{
			name:   "spec.suspend holds the message of a retry back",
			want:   Wait{},
			phase:  pending,
			reason: v1alpha1.ReasonSuspended,
			world:  jobBeforeRetry().withSpec(func(s *v1alpha1.DelegationSpec) { s.Suspend = true }).at(retryDue).advance(),
		},
		row{
			name:    "the retry waits until a duplicate task is canceled",
			world:   duplicate,
			want:    Wait{},
			phase:   pending,
			reason:  scheduled,
			message: "begins at",
			check:   waits(retryDue + maxBackoff),
		},
		row{
			name:    "the TTL doesn't run between two retries",
			want:    Wait{},
			phase:   pending,
			reason:  scheduled,
			message: "begins at",
			world: jobBeforeRetry().
				withSpec(func(s *v1alpha1.DelegationSpec) { s.TTLSecondsAfterFinished = new(int32(0)) }).at(time.Second),
		},
		row{
			name:   "activeDeadlineSeconds counts from the start of each task",
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			world: jobBeforeRetry().withSpec(func(s *v1alpha1.DelegationSpec) { s.ActiveDeadlineSeconds = new(int64(60)) }).
				at(time.Hour).runTask("t-5b", v1alpha1.TaskStateWorking),
		},
	)
}

func TestJobThatFailsTwiceAndCompletes(t *testing.T) {
	w := retryingJob(2).withSpec(func(s *v1alpha1.DelegationSpec) { s.ContextID = "" }).runTask("t-1", v1alpha1.TaskStateFailed)
	w.at(time.Minute).runTask("t-2", v1alpha1.TaskStateFailed).at(2*time.Minute).runTask("t-3", v1alpha1.TaskStateCompleted)
	s := w.Delegation.Status
	if s.Phase != v1alpha1.PhaseCompleted || s.TaskID != "t-3" || s.Delivery.MessageID != "m-71-retry-2" ||
		s.ContextID != record.GenerateContextID("books", "m-71-retry-2") ||
		s.Delivery.Retry != 2 || s.Attempts != 3 || s.RecoveredBy != "" {
		t.Errorf("the status is %+v", s)
	}
	want := []v1alpha1.RetryRecord{
		{MessageID: "m-71", TaskID: "t-1", Reason: "Failed", Time: *stampTime(start.Add(time.Minute))},
		{MessageID: "m-71-retry-1", TaskID: "t-2", Reason: "Failed", Time: *stampTime(start.Add(2 * time.Minute))},
	}
	if !slices.Equal(s.RetryHistory, want) {
		t.Errorf("the history is %+v, want %+v", s.RetryHistory, want)
	}
}

func TestRetryHistoryKeepsTheBeginningOfTheFailure(t *testing.T) {
	w := failedJob()
	w.Delegation.Status.StateMessage = "no column line_id" + strings.Repeat("ä", 256)
	w.requestRetry().runTask("t-5a", v1alpha1.TaskStateCompleted)
	got := w.Delegation.Status.RetryHistory[0].Message
	if !strings.HasPrefix(got, "no column line_id") || len(got) > 256 || !utf8.ValidString(got) {
		t.Errorf("the message in the history is %q", got)
	}
}

func TestRetryHistoryKeepsTheLatestEntries(t *testing.T) {
	w := failedJob()
	for range maxRetryHistory + 1 {
		w.requestRetry().runTask("t-5a", v1alpha1.TaskStateFailed)
	}
	if history := w.Delegation.Status.RetryHistory; len(history) != maxRetryHistory || history[0].MessageID != "m-71-retry-1" {
		t.Errorf("the history has %d entries from %+v", len(history), history[0])
	}
}

func TestCancelAndDeletionStopRetries(t *testing.T) {
	const canceled, unsent = v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled
	retryWorks := func() *world { return jobBeforeRetry().at(retryDue).runTask("t-5b", v1alpha1.TaskStateWorking) }
	cancelsRetry := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); call.Operation != wire.CancelTask || call.TaskID != "t-5b" {
			t.Errorf("the next call is %+v, want CancelTask of t-5b", call)
		}
	}
	runRows(t,
		row{
			name:    "a job that is canceled between two retries is Canceled",
			world:   jobBeforeRetry().withCancel().at(retryDue),
			want:    Wait{},
			writes:  1,
			phase:   canceled,
			reason:  unsent,
			message: "canceled before",
			check:   stalled(false),
		},
		row{
			name:    "a job that is canceled after the journal write of its retry sends nothing",
			world:   jobBeforeRetry().at(retryDue).planBeginRetry().withCancel(),
			want:    Wait{},
			writes:  2,
			phase:   canceled,
			reason:  unsent,
			message: "canceled before",
		},
		row{
			name:   "a job that is canceled during a retry cancels the task of that retry",
			world:  retryWorks().withCancel(),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  cancelsRetry,
		},
		row{
			name:   "a task that fails after a cancel isn't retried",
			want:   Wait{},
			writes: 2,
			phase:  canceled,
			reason: unsent,
			world: retryingJob(2).runTask("t-5a", v1alpha1.TaskStateWorking).withCancel().
				task(wire.GetTask, "t-5a", v1alpha1.TaskStateFailed, start),
			check: suggests("create NEW-NAME --from reconcile"),
		},
		row{
			name:    "a job that is deleted between two retries loses its finalizer",
			world:   jobBeforeRetry().deleted(0).at(retryDue),
			want:    RemoveFinalizer{},
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonRetrying,
			message: "begins at",
		},
		row{
			name:   "a job that is deleted after the journal write of its retry loses its finalizer",
			world:  jobBeforeRetry().at(retryDue).planBeginRetry().deleted(retryDue),
			want:   RemoveFinalizer{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonRetrying,
		},
		row{
			name:   "a job that is deleted during a retry cancels the task of that retry",
			world:  retryWorks().deleted(retryDue),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  cancelsRetry,
		},
		row{
			name:   "a deleted job ignores a request for a retry",
			world:  failedJob().requestRetry().deleted(0),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseFailed,
			reason: "Failed",
		},
	)
}

func TestNotAfterStopsAutomaticRetries(t *testing.T) {
	const undelivered = v1alpha1.PhaseUndelivered
	begun := func() *world { return jobBeforeRetry().withNotAfter(time.Minute).at(retryDue).advance() }
	runRows(t,
		row{
			name:   "a task fails for good if its retry would begin after notAfter",
			want:   Wait{},
			phase:  v1alpha1.PhaseFailed,
			reason: "Failed",
			world:  retryingJob(2).withNotAfter(10*time.Second).runTask("t-5a", v1alpha1.TaskStateFailed),
		},
		row{
			name:   "a job is Failed if notAfter passes before its retry begins",
			world:  jobBeforeRetry().withNotAfter(time.Minute).at(time.Minute),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: "Failed",
		},
		row{
			name:   "a retry that has begun isn't sent after notAfter",
			world:  begun().at(time.Minute),
			want:   Wait{},
			writes: 1,
			phase:  undelivered,
			reason: v1alpha1.ReasonEarlierDeliveryUnknown,
		},
		row{
			name:    "a retry that didn't reach the agent isn't sent again after notAfter",
			world:   begun().sendNext(wire.NotSent).advance().at(time.Minute),
			want:    Wait{},
			writes:  1,
			phase:   undelivered,
			reason:  v1alpha1.ReasonEarlierDeliveryUnknown,
			message: "spec.notAfter",
		},
		row{
			name:   "a retry that the agent may have is recovered after notAfter",
			world:  begun().deduplicating().sendNext(wire.Ambiguous).advance().at(time.Minute),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  sendsMessage("m-71-retry-1", 3),
		},
		row{
			name:   "a requested retry is sent after notAfter",
			world:  failedJob().withNotAfter(time.Minute).at(time.Hour).requestRetry().advance().pinged(),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonRetrying,
		},
	)
}

func TestRequestedRetry(t *testing.T) {
	retried := func(name string, w *world, id string, attempt int32) row {
		return row{
			name:   name,
			world:  w.advance().pinged(),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonRetrying,
			check:  all(sendsMessage(id, attempt), isUnfinished),
		}
	}
	manyAttempts := retryingJob(0).recorded(20, wire.Refused)
	manyAttempts.Delegation.Status.Phase = v1alpha1.PhaseUndelivered
	manyAttempts.Delegation.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
	byAnna := func(r *v1alpha1.RetryRequest) { r.Author = "anna" }
	runRows(t,
		row{
			name:   "the journal records the request and its author",
			world:  failedJob().requestRetry(byAnna),
			want:   BeginRetry{},
			phase:  v1alpha1.PhaseFailed,
			reason: "Failed",
			check: beginsRetry(record.Retry{
				Number:          1,
				EarlierTasks:    1,
				EarlierAttempts: 1,
				Requested:       true,
				Request:         1,
				Author:          "anna",
			}),
		},
		retried("a failed task is followed by a new messageId", failedJob().requestRetry(), "m-71-retry-1", 2),
		retried("a rejected task is followed by a new messageId",
			retryingJob(0).runTask("t-5a", v1alpha1.TaskStateRejected).requestRetry(), "m-71-retry-1", 2),
		retried("a lost task is followed by a new messageId with force",
			jobWithLostTask().requestRetry(withForce), "m-71-retry-1", 2),
		retried("a refused message keeps its messageId",
			retryingJob(0).sendNext(wire.Refused).advance().requestRetry(), "m-71", 2),
		retried("an undelivered message keeps its messageId, and its deadline starts again",
			undeliveredJob().requestRetry(withForce), "m-71", 2),
		retried("a message that an earlier Delegation may have sent keeps its messageId with force",
			retryingJob(0).at(time.Hour).advance().requestRetry(withForce), "m-71", 1),
		retried("the messageId counts tasks, not retries",
			undeliveredJob().requestRetry(withForce).runTask("t-5a", v1alpha1.TaskStateRejected).requestRetry(),
			"m-71-retry-1", 3),
		retried("a request wins against the TTL",
			failedJob().withSpec(func(s *v1alpha1.DelegationSpec) { s.TTLSecondsAfterFinished = new(int32(0)) }).
				requestRetry(), "m-71-retry-1", 2),
		row{
			name:    "a request is carried out once, even if the messageId is still the latest",
			want:    Wait{},
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "the agent refused the message",
			world:   undeliveredJob().requestRetry(withForce).sendNext(wire.Refused).advance(),
		},
		row{
			name:    "an automatic retry doesn't forget the last request",
			want:    BeginRetry{},
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonRetrying,
			message: "begins at",
			world: undeliveredJob().requestRetry(byAnna, withForce).runTask("t-5a", v1alpha1.TaskStateFailed).
				at(2 * time.Hour),
			check: beginsRetry(record.Retry{Number: 2, EarlierTasks: 1, EarlierAttempts: 2, Request: 1, Author: "anna"}),
		},
		row{
			name:    "the backoff of a retry's attempts starts again",
			want:    Wait{},
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentUnreachable,
			message: "NotSentReason",
			world:   manyAttempts.requestRetry().sendNext(wire.NotSent).advance(),
			check: func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
				if wait, _ := step.(Wait); wait.Until.Sub(start) > 3*time.Second {
					t.Errorf("the second attempt of the retry is after %s", wait.Until.Sub(start))
				}
			},
		},
	)
}

func TestRefusedRetryRequest(t *testing.T) {
	earlierID := func(r *v1alpha1.RetryRequest) { r.MessageID = "m-71" }
	replayInDoubt := retryingJob(0).deduplicating().sendNext(wire.Ambiguous).advance().at(time.Minute).
		sendNext(wire.Refused).code(wire.CodeDigestMismatch).advance()
	edited := failedJob()
	mustWriteJournal(edited.Delegation, record.Journal{Retry: record.Retry{Number: math.MaxInt32, Started: start}})
	edited.Delegation.Status.Delivery.Retry = math.MaxInt32
	for _, c := range []struct {
		name  string
		world *world
		why   string
	}{
		{"the number in an edited journal doesn't overflow", edited.requestRetry(), "too many retries"},
		{
			"a request about an earlier messageId is refused",
			failedJob().requestRetry().runTask("t-5b", v1alpha1.TaskStateFailed).requestRetry(earlierID),
			"the latest one is m-71-retry-1",
		},
		{"a lost task needs force", jobWithLostTask().requestRetry(), "lacks force"},
		{
			"a message that an earlier Delegation may have sent needs force",
			retryingJob(0).at(time.Hour).advance().requestRetry(),
			"lacks force",
		},
		{"a message with an attempt in doubt needs force", replayInDoubt.requestRetry(), "lacks force"},
		{
			"a messageId that another Delegation uses needs force",
			rival(-time.Hour, nil).advance().requestRetry(),
			"lacks force",
		},
		{"a canceled job isn't retried", failedJob().withCancel().requestRetry(withForce), "canceled"},
		{
			"a completed job isn't retried",
			retryingJob(0).runTask("t-5a", v1alpha1.TaskStateCompleted).requestRetry(withForce),
			"Completed",
		},
		{"a reply isn't retried", replyTo(v1alpha1.TaskStateCompleted).advance().requestRetry(withForce), "Rejected"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := c.world.Delegation
			if record.IsRetryPending(d) || !record.IsFinished(d) {
				t.Error("the job counts as unfinished")
			}
			u, _ := Next(c.world.state()).(Update)
			if e := u.Event; e == nil || !e.Warning || e.Reason != "RetryRefused" ||
				!strings.Contains(e.Message, c.why) || u.Status.Phase != d.Status.Phase {
				t.Errorf("the phase becomes %q with the Event %+v, want a RetryRefused with %q", u.Status.Phase, e, c.why)
			}
			if step := Next(c.world.advance().state()); step != (Wait{}) {
				t.Errorf("the step after the Event is %+v, want a Wait", step)
			}
		})
	}
}

func TestRequestAfterARefusedOneHasTheNextNumber(t *testing.T) {
	w := jobWithLostTask().requestRetry().advance()
	if got, want := record.Read(w.Delegation).NextRetryRequest(), (v1alpha1.RetryRequest{Number: 2, MessageID: "m-71"}); got != want {
		t.Errorf("the next request is %+v, want %+v", got, want)
	}
}

func TestJobIsUnfinishedWhileItsRetryIsPending(t *testing.T) {
	for name, w := range map[string]*world{
		"after the request":       failedJob().requestRetry(),
		"after the journal write": failedJob().requestRetry().planBeginRetry(),
		"after the journal write, although the request was removed": failedJob().requestRetry().planBeginRetry().
			withSpec(func(s *v1alpha1.DelegationSpec) { s.RetryRequest = nil }),
	} {
		if d := w.Delegation; d.Status.Phase != v1alpha1.PhaseFailed || !record.IsRetryPending(d) ||
			record.IsFinished(d) || record.IsDone(d) {
			t.Errorf("%s: the job is %s; pending %t, over %t, done %t",
				name, d.Status.Phase, record.IsRetryPending(d), record.IsFinished(d), record.IsDone(d))
		}
	}
}

// A crash or a restore leaves a status that is older than the journal, or none.
func TestJournalAheadOfStatus(t *testing.T) {
	restored := func(status v1alpha1.DelegationStatus) *world {
		w := jobBeforeRetry().deduplicating().at(retryDue).runTask("t-5b", v1alpha1.TaskStateWorking).at(time.Hour)
		w.Delegation.Status = status
		return w
	}
	asked := retryingJob(2).runTask("t-5a", v1alpha1.TaskStateInputRequired)
	asked.task(wire.GetTask, "t-5a", v1alpha1.TaskStateFailed, start).advance()
	asked.Delegation.Status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "log"}}
	forgetsTask := func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if s.TaskID != "" || s.State != "" || s.Delivery.State != "" || s.Questions != nil || s.Artifacts != nil ||
			s.StartTime != nil || s.Delivery.Retry != 1 {
			t.Errorf("the status still describes the earlier task: %+v", s)
		}
	}
	resends := func(name string, status v1alpha1.DelegationStatus) row {
		return calling(name, restored(status).at(time.Minute), wire.SendMessage, sendsMessage("m-71-retry-1", 3))
	}
	withoutDeduplication := restored(undeliveredJob().Delegation.Status).at(2 * time.Minute)
	withoutDeduplication.Agent.Deduplicates = false
	completed := retryingJob(0).runTask("t-5a", v1alpha1.TaskStateCompleted).Delegation.Status
	runRows(t,
		row{
			name:   "the status forgets the earlier task, its questions and its results",
			world:  asked.at(retryDue).planBeginRetry().pinged(),
			want:   Call{Operation: wire.SendMessage},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonRetrying,
			check:  forgetsTask,
		},
		resends("a job without a status recovers the message of its latest retry", v1alpha1.DelegationStatus{}),
		resends("a job with the status of its failed task recovers the message of its latest retry",
			failedJob().Delegation.Status),
		row{
			name:   "failed attempts in an older status don't prove that the retry's attempt failed",
			world:  withoutDeduplication,
			want:   Wait{},
			writes: 2,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		row{
			name:   "a Completed job never changes, whatever its journal says",
			world:  restored(completed),
			want:   Wait{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
	)
}

func TestRetryWithALostJournal(t *testing.T) {
	withoutJournal := func(w *world) *world {
		w.Delegation.Annotations, w.Calls = nil, nil
		return w
	}
	lostResponse := func() *world { return jobBeforeRetry().at(retryDue).sendNext(wire.Ambiguous).advance() }
	older := lostResponse()
	older.Delegation.Annotations = jobBeforeRetry().Delegation.Annotations
	failedAgain := func() *world {
		return withoutJournal(undeliveredJob().requestRetry(withForce).runTask("t-5a", v1alpha1.TaskStateRejected))
	}
	runRows(t,
		calling("the lookup has the messageId that the status shows",
			withoutJournal(lostResponse()).lookup(v1alpha1.LookupBestEffort), wire.ListTasks,
			looksFor("m-71-retry-1")),
		calling("a journal that is older than the status counts as lost",
			older.lookup(v1alpha1.LookupBestEffort), wire.ListTasks, looksFor("m-71-retry-1")),
		row{
			name:   "a retry may have been sent although the status shows no attempt of it",
			world:  withoutJournal(jobBeforeRetry().at(retryDue).advance()),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		row{
			name:    "the next retry counts on from the status",
			want:    BeginRetry{},
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonRetrying,
			message: "begins at",
			world:   withoutJournal(jobBeforeRetry().at(retryDue).runTask("t-5b", v1alpha1.TaskStateFailed)).at(time.Hour),
			check:   beginsRetry(record.Retry{Number: 2, EarlierTasks: 2, EarlierAttempts: 2}),
		},
		row{
			name:   "a request that was carried out isn't carried out again",
			world:  failedAgain(),
			want:   Wait{},
			phase:  v1alpha1.PhaseRejected,
			reason: "Rejected",
		},
		row{
			name:   "a restore doesn't open that request again",
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseRejected,
			reason: "Rejected",
			world:  edited(failedAgain(), func(d *v1alpha1.Delegation) { d.Generation = 1 }),
		},
		row{
			name:   "a new request is carried out",
			world:  failedAgain().requestRetry(),
			want:   BeginRetry{},
			phase:  v1alpha1.PhaseRejected,
			reason: "Rejected",
		},
	)
}

func TestRetryAndAnotherDelegationWithItsMessageID(t *testing.T) {
	withRival := func(w *world, other *world) *world {
		other.Delegation.UID, other.Delegation.Name = "uid-2", "other"
		w.Related.SameMessage = []*v1alpha1.Delegation{other.Delegation}
		return w
	}
	younger := func() *world {
		w := retryingJob(0).at(time.Minute)
		w.Delegation.CreationTimestamp.Time = w.Now
		return w
	}
	inUse := func(name string, w *world) row {
		return row{
			name:   name,
			world:  w.advance(),
			want:   Wait{},
			phase:  v1alpha1.PhaseRejected,
			reason: v1alpha1.ReasonMessageIDInUse,
		}
	}
	runRows(t,
		inUse("a job that ended without a task doesn't take its messageId back, even with force",
			withRival(undeliveredJob().requestRetry(withForce), younger())),
		inUse("a messageId is in use while the retry of its job is pending",
			withRival(younger(), undeliveredJob().requestRetry(withForce))),
		inUse("a messageId stays in use if a later retry of its job was refused",
			withRival(younger(), failedJob().requestRetry().sendNext(wire.Refused).advance())),
		row{
			name:   "a job that had a task keeps its messageId",
			world:  withRival(failedJob().requestRetry(), younger()).advance().pinged(),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonRetrying,
		},
	)
}

func TestRefinementOfARetriedJob(t *testing.T) {
	refining := func(job *world) *world {
		w := withGeneratedID().
			withSpec(func(s *v1alpha1.DelegationSpec) { s.Refines = []v1alpha1.DelegationReference{{Name: "reconcile"}} })
		w.Related.Refined = []*v1alpha1.Delegation{job.Delegation}
		return w
	}
	waiting := func(name string, job *world, reason v1alpha1.Reason, message string) row {
		return row{
			name:    name,
			world:   refining(job),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  reason,
			message: message,
		}
	}
	runRows(t,
		waiting("a refinement waits between two retries",
			jobBeforeRetry(), v1alpha1.ReasonWaitingForDelegation, "to finish"),
		waiting("a refinement waits while a retry is requested",
			failedJob().requestRetry(), v1alpha1.ReasonWaitingForDelegation, "to finish"),
		waiting("a refinement waits for a retry of a job without a task",
			undeliveredJob(), v1alpha1.ReasonDependencyFailed, "waiting for a retry"),
		row{
			name:    "a refinement waits for a retry only until its own deadline",
			world:   expiring(refining(undeliveredJob()), time.Hour).at(time.Hour),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "did not accept the message within",
		},
		row{
			name:  "a refinement refers to the task of the last retry",
			world: refining(jobBeforeRetry().at(retryDue).runTask("t-5b", v1alpha1.TaskStateCompleted)),
			want:  Call{Operation: wire.SendMessage},
			check: func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
				if call, _ := step.(Call); !slices.Equal(call.Envelope.References, []string{"t-5b"}) {
					t.Errorf("the refinement refers to %q, want t-5b", call.Envelope.References)
				}
			},
		},
	)
}

func TestSplitMessageID(t *testing.T) {
	for _, c := range []struct {
		sent, messageID string
		earlierTasks    int32
	}{
		{"m-71", "m-71", 0},
		{"m-71-retry-12", "m-71", 12},
		{"no-retry-today", "no-retry-today", 0},
		{"no-retry-today-retry-1", "no-retry-today", 1},
	} {
		if id, n := record.SplitMessageID(c.sent); id != c.messageID || n != c.earlierTasks {
			t.Errorf("%s is %s after %d tasks, want %s after %d", c.sent, id, n, c.messageID, c.earlierTasks)
		}
	}
}

func TestRetryNeedsForceIfADuplicateHasCompleted(t *testing.T) {
	d := failedJob().Delegation
	d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{
		{TaskID: "t-5b", Cancellation: v1alpha1.CancellationRefused, State: v1alpha1.TaskStateCompleted},
	}
	if !record.NeedsForce(d) {
		t.Error("the retry needs no force")
	}
}

func TestRequestsAndResolutionsApplyToOneRetry(t *testing.T) {
	// requested is Undelivered again after request 1, and has lost its journal.
	requested := func(number int32, generation int64) *world {
		return edited(oldWorld(), func(d *v1alpha1.Delegation) {
			d.Generation, d.Spec.RetryRequest = generation, &v1alpha1.RetryRequest{Number: number, MessageID: "m-71"}
			d.Status = v1alpha1.DelegationStatus{
				Phase:              v1alpha1.PhaseUndelivered,
				Delivery:           v1alpha1.DeliveryStatus{MessageID: "m-71", Retry: 1},
				ObservedGeneration: 2,
			}
		})
	}
	// decided has a user's Resend, and the first attempt of its retry is Unknown.
	decided := func(attempt int32) *world {
		w := oldWorld().lookup(v1alpha1.LookupNone).at(timeout)
		mustWriteJournal(w.Delegation, record.Journal{
			Retry: record.Retry{Number: 1, EarlierTasks: 1, EarlierAttempts: 1, Started: start},
		})
		w.journalledBy("other", 2).advance()
		w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: attempt}
		return w.pinged()
	}
	runRows(t,
		row{
			name:  "a request isn't carried out again if the journal was removed",
			world: requested(1, 2),
			want:  Wait{},
			phase: v1alpha1.PhaseUndelivered,
		},
		row{
			name:  "a new request is carried out if the journal was removed",
			world: requested(2, 3),
			want:  BeginRetry{},
			phase: v1alpha1.PhaseUndelivered,
		},
		row{
			name:    "a resolution of an earlier attempt doesn't apply to the message of a retry",
			world:   decided(1),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "Decide again",
		},
		row{
			name:    "a resolution that names the attempt applies to the message of a retry",
			world:   decided(2),
			want:    Call{Operation: wire.SendMessage},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
		},
	)
}

func TestNoRetryAfterACompletedDuplicateOrACancel(t *testing.T) {
	duplicated := jobBeforeRetry().at(retryDue)
	duplicated.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{
		{TaskID: "t-5b", Cancellation: v1alpha1.CancellationRefused, State: v1alpha1.TaskStateCompleted},
	}
	canceled := oldWorld().bound(v1alpha1.TaskStateWorking).withCancel().polled(taskIn(v1alpha1.TaskStateCanceled)).advance()
	mustWriteJournal(canceled.Delegation, record.Journal{Retry: record.Retry{Number: 1, EarlierTasks: 1, Started: start}})
	runRows(t,
		resting("no automatic retry follows if a duplicate has completed",
			duplicated, v1alpha1.PhaseFailed, v1alpha1.ReasonFailed),
		resting("a canceled job ignores a retry in its journal",
			canceled, v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled, hasTaskID("t-5a")),
	)
}
