// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file has the schedules in which each task begins with a read, and ends with a call that fails. If it hasn't paid,
// that is the read. If it has, it is an email.

var (
	lookCall = wire.Call{CallKey: wire.CallKey{Name: "look", ID: "call-0"}, ReadOnly: true}
	mailCall = wire.Call{CallKey: wire.CallKey{Name: "mail", ID: "call-2"}}
)

const outage = `{"error":"503 Service Unavailable"}`

func TestManySchedulesRetryACompletedTask(t *testing.T) {
	const count, want = 280, 14

	retrying := 0
	playSeeds(1, count, defectHooks{}, func(s *sim) bool {
		if s.hasRetriedCompletedTask {
			retrying++
		}
		return true
	})

	t.Logf("%d of %d schedules retry a completed task automatically", retrying, count)
	if retrying < want {
		t.Errorf("want at least %d", want)
	}
}

// failLastCalls creates a job with spec.retry, which usually may run twice and asks nothing.
func (s *sim) failLastCalls() {
	s.plan.questions = pick(s, 0, 0, 0, 0, 0, 1)
	s.plan.replyPercent = 90
	s.plan.editPercent = pick(s, 0, 0, 20)
	s.plan.failurePercent = pick(s, 0, 0, 0, 30)

	s.submit("a", func(d *v1alpha1.Delegation) {
		d.Spec.DeliveryDeadline.Duration = longestDeadline
		d.Spec.NotAfter = nil
		d.Spec.SafeToRepeat = s.chance(85)
		d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: pick(s, time.Second, 30*time.Second)}}
	})
}

// addFailingCalls surrounds the calls in the snapshot of a task with the read and the email.
func (t *fakeTask) addFailingCalls(shown *wire.Task) {
	if t.answer != answerPaid {
		addCall(shown, lookCall, resultOf(lookCall, outage))
		return
	}

	payment := shown.ToolReports
	shown.ToolReports = nil
	addCall(shown, lookCall, resultOf(lookCall, `{"status":"open"}`))
	shown.ToolReports = append(shown.ToolReports, payment...)
	addCall(shown, mailCall, resultOf(mailCall, outage))
}

// mayRepeatFailedCall reports whether spec.retry covers a job's completed task: the job may run twice, the task has only
// failed to read, and nobody was asked.
func (s *sim) mayRepeatFailedCall(d *v1alpha1.Delegation) bool {
	task := s.taskOf(d)
	if task == nil || task.current().state != v1alpha1.TaskStateCompleted || d.Status.Phase.Finished() {
		return false
	}

	hasOnlyFailedToRead := s.plan.failsLastCalls && task.answer != answerPaid
	return d.Spec.SafeToRepeat && hasOnlyFailedToRead && len(task.replies) == 0
}

// hasDoneNoWork reports whether a job's task was rejected by nobody, and neither it nor an earlier task has paid.
func (s *sim) hasDoneNoWork(d *v1alpha1.Delegation) bool {
	task := s.taskOf(d)
	if task == nil || task.isRejected() || task.answer == answerPaid {
		return false
	}

	return !slices.ContainsFunc(d.Status.RetryHistory, func(earlier v1alpha1.RetryRecord) bool {
		other := s.task(earlier.TaskID)
		return other != nil && other.answer == answerPaid
	})
}
