// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// pollAt adds a poll of the task at a time after the start, and writes what follows from it.
func (w *world) pollAt(after time.Duration, ex wire.Result) *world {
	w.Calls.DropPayload()
	return w.at(after).add(CallKey{wire.GetTask, "t-5a"}, ex).advance()
}

func showing(task wire.Task) wire.Result {
	task.ID = "t-5a"
	return wire.Result{Outcome: wire.Accepted, Task: &task}
}

func TestTaskWhosePollsGetErrorsForFiveMinutesIsStalledWithTheAgentsText(t *testing.T) {
	w := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree()
	w.pollAt(time.Minute, agentError("[store] no such row"))
	w.requireReason(t, v1alpha1.ReasonAgentFailing, "[store] no such row")

	w.pollAt(6*time.Minute-time.Second, agentError("request 80 has failed"))
	w.requireReason(t, v1alpha1.ReasonAgentFailing, "[store] no such row")

	w.pollAt(6*time.Minute, agentError("Task not found"))
	w.requireReason(t, v1alpha1.ReasonAgentError, "Task not found")
	if !meta.IsStatusConditionTrue(w.Delegation.Status.Conditions, v1alpha1.ConditionStalled) {
		t.Error("the Delegation isn't Stalled")
	}

	// Other words, an outage and a restart cause no write.
	w.pollAt(7*time.Minute, agentError("request 81 has failed"))
	w.pollAt(8*time.Minute, wire.Result{Outcome: wire.NotSent, Code: wire.CodeConnectionFailed})
	w.restarted().contextFree().pollAt(9*time.Minute, agentError("request 82 has failed"))
	w.requireReason(t, v1alpha1.ReasonAgentError, "Task not found")

	w.pollAt(10*time.Minute, showing(wire.Task{State: v1alpha1.TaskStateWorking}))
	w.requireReason(t, v1alpha1.ReasonWorking)
}

func TestPollsThatFailInSeveralWaysAlsoStallTheTask(t *testing.T) {
	w := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree()
	for after := time.Minute; after <= 7*time.Minute; after += 20 * time.Second {
		w.pollAt(after, agentError("replica 2 has no database")).pollAt(after+10*time.Second, wire.Result{Outcome: wire.Absent})
	}
	w.requireReason(t, v1alpha1.ReasonAgentError, "no database")
}

func TestFoundTaskOfAnotherDelegationIsNoDuplicate(t *testing.T) {
	w := oldWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateCompleted, start)
	w.Result.OtherTaskIDs = []string{"t-follow-up", "t-copy"}
	w.Related.InContext = []*v1alpha1.Delegation{{Status: v1alpha1.DelegationStatus{TaskID: "t-follow-up"}}}
	if got := w.advance().Delegation.Status.Delivery.Duplicates; len(got) != 1 || got[0].TaskID != "t-copy" {
		t.Errorf("the duplicates are %+v; want only t-copy", got)
	}
}

func TestOutageOfAnAgentNeedsNoUserAction(t *testing.T) {
	for _, code := range []wire.Code{wire.CodeTimeout, "BadGateway", "ServiceUnavailable"} {
		w, outage := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree(), wire.Result{Outcome: wire.Ambiguous, Code: code}
		w.pollAt(time.Minute, outage).pollAt(time.Hour, outage)
		w.requireReason(t, v1alpha1.ReasonAgentUnreachable)

		w.pollAt(time.Hour+time.Second, agentError("starting"))
		w.requireReason(t, v1alpha1.ReasonAgentFailing, "starting")
	}
}

func TestTaskWithoutNewsForAnHourGetsAWarning(t *testing.T) {
	working := func(after time.Duration, words int) wire.Result {
		text := wire.Artifact{Parts: []wire.ArtifactPart{{Content: []byte(strings.Repeat("word ", words))}}}
		// Some agents put the current time on each response. That isn't news.
		return showing(wire.Task{
			State:     v1alpha1.TaskStateWorking,
			Timestamp: start.Add(after),
			Artifacts: []wire.Artifact{text},
		})
	}
	w := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree()
	w.pollAt(time.Minute, working(time.Minute, 1)).pollAt(time.Hour, working(time.Hour, 2)).
		pollAt(119*time.Minute, working(119*time.Minute, 2))
	w.requireReason(t, v1alpha1.ReasonWorking)

	w.at(2*time.Hour).add(CallKey{wire.GetTask, "t-5a"}, working(2*time.Hour, 2))
	if update, _ := Next(w.state()).(Update); update.Event == nil || !update.Event.Warning {
		t.Errorf("the event is %+v; want a warning", update.Event)
	}
	w.advance().requireReason(t, v1alpha1.ReasonNoProgress, "no change")

	w.restarted().contextFree().pollAt(3*time.Hour, working(3*time.Hour, 2))
	w.requireReason(t, v1alpha1.ReasonNoProgress)

	w.pollAt(4*time.Hour, working(4*time.Hour, 3))
	w.requireReason(t, v1alpha1.ReasonWorking)
}

func askingAt(text string, at time.Time, history ...string) wire.Result {
	task := wire.Task{
		State: v1alpha1.TaskStateInputRequired, Timestamp: at, Message: text, History: history,
		MessageParts: []wire.ArtifactPart{{Text: true, Content: []byte(text)}},
	}
	for _, id := range history {
		task.UserMessages = append(task.UserMessages, wire.UserMessage{ID: id})
	}
	return showing(task)
}

func TestQuestionThatWaitsForTheUserGetsNoWarning(t *testing.T) {
	w, question := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree(), askingAt("Which account?", start.Add(time.Minute))
	w.pollAt(time.Minute, question).pollAt(48*time.Hour, question).requireReason(t, v1alpha1.ReasonInputRequired)
}

func TestQuestionWithATimeBeforeTheLastStateIsShownIfPollsKeepShowingIt(t *testing.T) {
	w, question := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree(), askingAt("Which account?",
		start.Add(-9*time.Hour), "m-71")
	w.pollAt(time.Minute, question).requireReason(t, v1alpha1.ReasonWorking)
	w.pollAt(time.Minute+oldQuestionAfter, question).requireReason(t, v1alpha1.ReasonInputRequired)
}

func TestEarlierQuestionOfALaggingReplicaIsNotAskedAgain(t *testing.T) {
	w, question := oldWorld().bound(v1alpha1.TaskStateWorking).contextFree(), askingAt("Pay 4711?",
		start.Add(time.Minute), "m-71")
	w.pollAt(time.Minute, question)
	w.pollAt(2*time.Minute, showing(wire.Task{State: v1alpha1.TaskStateWorking, Timestamp: start.Add(2 * time.Minute)}))
	w.pollAt(3*time.Minute, question).pollAt(30*time.Minute, question).requireReason(t, v1alpha1.ReasonWorking)

	next := askingAt("Pay 4712?", start, "m-71", "m-reply")
	w.pollAt(31*time.Minute, next).pollAt(32*time.Minute, next).requireReason(t, v1alpha1.ReasonInputRequired, "question 2")
}

func TestAgentThatRespondsToACancelWithAnErrorIsQuoted(t *testing.T) {
	for name, stop := range map[string]func(*world){
		"after spec.cancel": func(w *world) { w.Delegation.Spec.Cancel = true },
		"after a deletion":  func(w *world) { w.deleted(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			w := oldWorld().bound(v1alpha1.TaskStateWorking).at(time.Minute)
			stop(w)
			for i := range 3 {
				w.at(time.Duration(1+i) * time.Minute)
				if call, _ := Next(w.state()).(Call); call.Operation != wire.CancelTask {
					t.Fatalf("the next step is %+v; want a request to cancel", Next(w.state()))
				}
				w.add(CallKey{wire.CancelTask, "t-5a"},
					agentError(fmt.Sprintf("Cancellation is not supported (request %d)", i))).advance()
				w.requireReason(t, v1alpha1.ReasonCancelRefused, "Cancellation is not supported (request 0)")
			}
		})
	}
}

func TestHeldResponseIsReportedAndItsTimeoutNamesTheField(t *testing.T) {
	w := oldWorld().lookup(v1alpha1.LookupNone).journalled(1).at(ReportWaitAfter)
	editAttempt(w.Delegation, func(a *record.Attempt) { a.Deadline = start.Add(5 * time.Minute) })
	update, _ := NextWhileSending(w.state()).(Update)
	applyUpdate(w.Delegation, update)
	w.requireReason(t, v1alpha1.ReasonAgentBusy, "12:05:00", "spec.delivery.attemptTimeout")

	w.at(5*time.Minute).result(wire.SendMessage, wire.Ambiguous).code(wire.CodeTimeout).advance()
	w.requireReason(t, v1alpha1.ReasonOutcomeUnknown, "spec.delivery.attemptTimeout")
}

func TestLostResponseDoesNotWaitForALongAttemptTimeout(t *testing.T) {
	patient := func() *world {
		w := oldWorld().lookup(v1alpha1.LookupNone).journalled(1)
		editAttempt(w.Delegation, func(a *record.Attempt) { a.Deadline = start.Add(5 * time.Minute) })
		return w
	}
	patient().result(wire.SendMessage, wire.Ambiguous).code(wire.CodeResponseLost).advance().
		at(ReportWaitAfter).advance().requireReason(t, v1alpha1.ReasonOutcomeUnknown)
	// The manager that made the attempt may still wait for the response.
	patient().restarted().advance().at(4*time.Minute).advance().requireReason(t, v1alpha1.ReasonRecovering)
}
