// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// handedOver is a job whose send is still open in this process, while a successor has begun the recovery. The
// successor's lookup has found the task, unless that is nil.
func handedOver(found *wire.Task) *world {
	w := oldWorld().journalled(1).at(5 * time.Second).restarted().advance()
	if found != nil {
		w.add(CallKey{Operation: wire.ListTasks}, wire.Result{Outcome: wire.Accepted, Task: found}).advance()
	}

	w.Self = self
	return w.at(20 * time.Second)
}

func TestResponseCountsAfterAHandover(t *testing.T) {
	var (
		working  = taskIn(v1alpha1.TaskStateWorking)
		result   = wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateCompleted, withDraft("report"))}
		question = wire.Result{Outcome: wire.Accepted, Task: askingTask("Pay?")}
		message  = wire.Result{Outcome: wire.Accepted, DirectMessage: new("paid")}
	)
	for _, c := range []struct {
		name     string
		found    *wire.Task
		response wire.Result
		want     v1alpha1.Phase
	}{
		{"a result", nil, result, v1alpha1.PhaseCompleted},
		{"a result of a task that was found", working, result, v1alpha1.PhaseCompleted},
		{"a question", nil, question, v1alpha1.PhaseInputRequired},
		{"a question of a task that was found", working, question, v1alpha1.PhaseInputRequired},
		{"the text of a question that was found", askingTask("", withoutMessage), question, v1alpha1.PhaseInputRequired},
		{"a direct message", nil, message, v1alpha1.PhaseCompleted},
		{"a direct message whose placeholder task was found", working, message, v1alpha1.PhaseCompleted},
		{"a refusal", nil, wire.Result{Outcome: wire.Refused}, v1alpha1.PhaseRejected},
		{"a 429", nil, wire.Result{Outcome: wire.NotSent, RetryAfter: time.Minute}, v1alpha1.PhaseSending},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := handedOver(c.found).result(wire.SendMessage, c.response.Outcome)
			w.Result.Result = c.response

			update, _ := Next(w.state()).(Update)
			if !update.WritesOutcome || update.Status.Phase != c.want || len(update.Status.Questions) > 1 {
				t.Fatalf("got %+v; want an update to %s with at most one question", update, c.want)
			}
			if update.Status.Delivery.State == v1alpha1.DeliveryInDoubt {
				t.Error("the attempt is still in doubt")
			}
			if c.response.Outcome == wire.Accepted && update.ResultToStore != w.Result {
				t.Error("the content of the response isn't stored")
			}
		})
	}
}

func TestLateResponseDoesNotReplaceANewerQuestion(t *testing.T) {
	for _, late := range []*wire.Task{askingTask("Pay?"), taskIn(v1alpha1.TaskStateWorking)} {
		w := handedOver(askingTask("Ship?", withOtherID))
		w.result(wire.SendMessage, wire.Accepted).Result.Task = late

		if got := w.advance().Delegation.Status.Question; got != "Ship?" {
			t.Errorf("after a late response in the state %s, the question is %q", late.State, got)
		}
	}
}

// The successor's replay has returned with InProgress, but the draining manager's send is still open.
func TestCancelAfterAReplayWaitsForTheFirstResponse(t *testing.T) {
	w := oldWorld().deduplicating().lookup(v1alpha1.LookupNone).recorded(2, wire.InProgress)
	editAttempt(w.Delegation, func(a *record.Attempt) { a.Deadline = a.Started.Add(5 * time.Minute) })
	w.Delegation.Spec.Cancel = true

	if got := w.at(4 * time.Minute).advance().Delegation.Status.Phase; got != v1alpha1.PhaseSending {
		t.Errorf("before the attempt's deadline the job is %s, want Sending", got)
	}
	if got := w.at(6 * time.Minute).advance().Delegation.Status.Phase; got != v1alpha1.PhaseUnknown {
		t.Errorf("after the attempt's deadline the job is %s, want Unknown", got)
	}
}
