// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestNextStepWhilePollsFail(t *testing.T) {
	runCases(t, map[string]testCase{
		"doesn't report polls that get no response for a second": {
			given:      func(w *world) { failPollsFor(w, wire.NotSent, time.Second) },
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"reports polls that get no response for a minute": {
			given:      func(w *world) { failPollsFor(w, wire.NotSent, time.Minute) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"doesn't write again if a poll fails in another way": {
			given: func(w *world) {
				failPollsFor(w, wire.NotSent, time.Minute)
				w.WriteOnce()
				w.Result.Code = "HTTP502"
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
		"doesn't fail if the agent denies the task for a second": {
			given:      func(w *world) { failPollsFor(w, wire.Absent, time.Second) },
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"fails if the agent denies the task for a minute": {
			given:      func(w *world) { failPollsFor(w, wire.Absent, time.Minute) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
		"fails if the agent denies a task that can't be canceled for a minute": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
				w.Respond(wire.CancelTask, wire.Refused)
				w.WriteOnce()

				w.SetClock(time.Hour)
				w.Respond(wire.GetTask, wire.Absent)
				w.RepeatOutcomeFor(time.Minute)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
		"fails if the agent shows another task under the taskId for a minute": {
			given: func(w *world) {
				workForAnHour(w)
				w.RespondWithAnotherTask(wire.GetTask, time.Minute)
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonTaskNotFound,
			wantMessage: []string{"returned another task"},
		},
	})
}

func TestWorkingJobReportsAProblemOfItsRemoteAgent(t *testing.T) {
	runCases(t, map[string]testCase{
		"reports that the RemoteAgent doesn't exist": {
			given: func(w *world) {
				workForAnHour(w)
				w.RemoveAgent()
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonWaitingForObjects,
			wantMessage: []string{"create it"},
		},
		"withdraws the report when the RemoteAgent exists again": {
			given: func(w *world) {
				workForAnHour(w)
				w.RemoveAgent()
				w.WriteOnce()

				w.Agent.Problem = nil
				w.Respond(wire.GetTask, wire.Accepted)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"doesn't report that the RemoteAgent is being refreshed": {
			given: func(w *world) {
				workForAnHour(w)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonWaitingForObjects, Message: "wait", Transient: true}
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestTaskWhosePollsGetErrorsForFiveMinutesIsStalledWithTheAgentsText(t *testing.T) {
	w := newPolledWorld(t)

	pollAndSettle(w, time.Minute, agentError("[store] no such row"))
	w.ExpectReason(v1alpha1.ReasonAgentFailing, "[store] no such row")

	pollAndSettle(w, 6*time.Minute-time.Second, agentError("request 80 has failed"))
	w.ExpectReason(v1alpha1.ReasonAgentFailing, "[store] no such row")

	pollAndSettle(w, 6*time.Minute, agentError("Task not found"))
	w.ExpectReason(v1alpha1.ReasonAgentError, "Task not found")
	assert.Equal(t, "Stalled", requireCondition(t, &w.Delegation.Status, v1alpha1.ConditionStalled).Status, metav1.ConditionTrue)

	// Another error text, an outage and a restart cause no write.
	pollAndSettle(w, 7*time.Minute, agentError("request 81 has failed"))
	pollAndSettle(w, 8*time.Minute, wire.Result{Outcome: wire.NotSent, Code: wire.CodeConnectionFailed})
	w.Restart()
	w.FindContextFree()
	pollAndSettle(w, 9*time.Minute, agentError("request 82 has failed"))
	w.ExpectReason(v1alpha1.ReasonAgentError, "Task not found")

	pollAndSettle(w, 10*time.Minute, pollResult(taskIn(v1alpha1.TaskStateWorking)))
	w.ExpectReason(v1alpha1.ReasonWorking)
}

func TestPollsThatFailInSeveralWaysAlsoStallTheTask(t *testing.T) {
	w := newPolledWorld(t)

	for after := time.Minute; after <= 7*time.Minute; after += 20 * time.Second {
		pollAndSettle(w, after, agentError("replica 2 has no database"))
		pollAndSettle(w, after+10*time.Second, wire.Result{Outcome: wire.Absent})
	}

	w.ExpectReason(v1alpha1.ReasonAgentError, "no database")
}

func TestOutageOfAnAgentNeedsNoUserAction(t *testing.T) {
	for _, code := range []wire.Code{wire.CodeTimeout, "BadGateway", "ServiceUnavailable"} {
		t.Run(code, func(t *testing.T) {
			w := newPolledWorld(t)
			outage := wire.Result{Outcome: wire.Ambiguous, Code: code}

			pollAndSettle(w, time.Minute, outage)
			pollAndSettle(w, time.Hour, outage)
			w.ExpectReason(v1alpha1.ReasonAgentUnreachable)

			pollAndSettle(w, time.Hour+time.Second, agentError("starting"))
			w.ExpectReason(v1alpha1.ReasonAgentFailing, "starting")
		})
	}
}

func TestTaskWithoutNewsForAnHourGetsAWarning(t *testing.T) {
	// Some agents put the current time on each response. That isn't news.
	draftAt := func(after time.Duration, words int) wire.Result {
		task := taskIn(v1alpha1.TaskStateWorking, withTime(after))
		task.Artifacts = []wire.Artifact{{Parts: []wire.ArtifactPart{{Content: []byte(strings.Repeat("word ", words))}}}}

		return pollResult(task)
	}
	w := newPolledWorld(t)

	// The draft last grows after an hour.
	pollAndSettle(w, time.Minute, draftAt(time.Minute, 1))
	pollAndSettle(w, time.Hour, draftAt(time.Hour, 2))
	pollAndSettle(w, 119*time.Minute, draftAt(119*time.Minute, 2))
	w.ExpectReason(v1alpha1.ReasonWorking)

	w.SetClock(2 * time.Hour)
	w.AddTaskCall(wire.GetTask, defaultTaskID, draftAt(2*time.Hour, 2))
	if event := nextStep[Update](w).Event; event == nil || !event.Warning {
		t.Errorf("the event is %+v, want a warning", event)
	}
	w.Settle()
	w.ExpectReason(v1alpha1.ReasonNoProgress, "no change")

	// The warning survives a restart, and ends when the draft grows.
	w.Restart()
	w.FindContextFree()
	pollAndSettle(w, 3*time.Hour, draftAt(3*time.Hour, 2))
	w.ExpectReason(v1alpha1.ReasonNoProgress)

	pollAndSettle(w, 4*time.Hour, draftAt(4*time.Hour, 3))
	w.ExpectReason(v1alpha1.ReasonWorking)
}

func TestQuestionThatWaitsForTheUserGetsNoWarning(t *testing.T) {
	w := newPolledWorld(t)
	question := questionResult("Which account?", withTime(time.Minute))

	pollAndSettle(w, time.Minute, question)
	pollAndSettle(w, 48*time.Hour, question)

	w.ExpectReason(v1alpha1.ReasonInputRequired)
}

func TestRejectedCredentialsReplaceTheReportOfPollErrors(t *testing.T) {
	w := newPolledWorld(t)
	pollAndSettle(w, time.Minute, agentError("no database"))
	pollAndSettle(w, time.Minute+pollErrorsAfter, agentError("no database"))
	w.ExpectReason(v1alpha1.ReasonAgentError)

	rejected := wire.Result{Outcome: wire.Unauthorized, Code: wire.CodeUnauthorized}
	pollAndSettle(w, time.Hour, rejected)
	pollAndSettle(w, time.Hour+pollFailureGrace, rejected)

	w.ExpectReason(v1alpha1.ReasonAuthenticationFailed)
}

// failPollsFor makes a working task whose polls have had the same outcome for a duration.
func failPollsFor(w *world, outcome wire.Outcome, duration time.Duration) {
	w.t.Helper()

	workForAnHour(w)
	w.Respond(wire.GetTask, outcome)
	w.RepeatOutcomeFor(duration)
}
