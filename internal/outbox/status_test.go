// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestMessageAboutRejectedCredentials(t *testing.T) {
	tests := map[string]struct {
		agentNamespace string
		identity       wire.Identity
		want           string
		wantOmitted    []string
	}{
		"names the Secret to correct": {
			identity: wire.Identity{Secret: "finance-token"},
			want:     "Correct Secret finance-token",
		},
		"names a ServiceAccount with its audience": {
			identity:    wire.Identity{ServiceAccount: "robot", Audience: "https://finance.example.com"},
			want:        "robot for audience https://finance.example.com",
			wantOmitted: []string{"Secret"},
		},
		"names the field to set if there are no credentials": {
			want:        "spec.authentication",
			wantOmitted: []string{"Secret"},
		},
		"names only the owner of credentials in another namespace": {
			agentNamespace: "agents",
			identity:       wire.Identity{Secret: "finance-token"},
			want:           "The owner of RemoteAgent finance in namespace agents",
			wantOmitted:    []string{"finance-token"},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Delegation.Spec.AgentRef.Name = "finance"
			w.Delegation.Spec.AgentRef.Namespace = test.agentNamespace
			w.Agent.Identity = test.identity

			dec := newDecision(w.state())
			got := dec.explainCredentials(wire.CodeUnauthorized).Message

			assert.Contains(t, "the message", got, test.want)
			assert.Omits(t, "the message", got, test.wantOmitted...)
		})
	}
}

func TestLastErrorHidesDetailsOfAnotherNamespace(t *testing.T) {
	const detail = "ServiceAccount robot has no token"
	failAttempt := func(w *world) {
		w.JournalAttempt(1)
		w.Respond(wire.SendMessage, wire.NotSent)
	}

	tests := map[string]struct {
		given          func(w *world)
		agentNamespace string
		code           wire.Code
		wantMessage    string
	}{
		"the owner sees the detail": {
			given:          failAttempt,
			agentNamespace: "books",
			code:           wire.CodeCredentialsUnavailable,
			wantMessage:    detail,
		},
		"a tenant sees only the code after an attempt": {
			given:          failAttempt,
			agentNamespace: "agents",
			code:           wire.CodeCredentialsUnavailable,
		},
		"a tenant sees only the code after a lookup": {
			given:          func(w *world) { w.Respond(wire.ListTasks, wire.NotSent) },
			agentNamespace: "agents",
			code:           wire.CodeCredentialsUnavailable,
		},
		"a tenant doesn't see the address that failed": {
			given:          failAttempt,
			agentNamespace: "agents",
			code:           wire.CodeConnectionFailed,
		},
		"a tenant sees why the agent refused its message": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.Respond(wire.SendMessage, wire.Refused)
			},
			agentNamespace: "agents",
			code:           "InvalidParams",
			wantMessage:    detail,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Delegation.Spec.AgentRef.Namespace = test.agentNamespace
			test.given(w)
			w.Result.Code = test.code
			w.Result.Detail = detail

			status := w.Decide().Status

			assert.Same(t, "lastError", status.Delivery.LastError, v1alpha1.DeliveryError{Code: test.code, Message: test.wantMessage})
			if test.wantMessage == "" {
				assert.Omits(t, "the status", fmt.Sprint(status), detail)
			}
		})
	}
}

func TestMissingObjectStallsAfterTheGracePeriod(t *testing.T) {
	tests := map[string]struct {
		given             func(w *world)
		wantPhase         v1alpha1.Phase
		wantStalledReason v1alpha1.Reason
	}{
		"the RemoteAgent of an unsent message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RemoveAgent()
			},
			wantPhase:         v1alpha1.PhasePending,
			wantStalledReason: v1alpha1.ReasonObjectNotFound,
		},
		"the input of an unsent message": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RemoveInput()
			},
			wantPhase:         v1alpha1.PhasePending,
			wantStalledReason: v1alpha1.ReasonObjectNotFound,
		},
		"the job of a reply": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
				w.Related.Job = nil
			},
			wantPhase:         v1alpha1.PhasePending,
			wantStalledReason: v1alpha1.ReasonObjectNotFound,
		},
		"a permission during a recovery": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonAccessDenied, Message: "create it"}
			},
			wantPhase:         v1alpha1.PhaseSending,
			wantStalledReason: v1alpha1.ReasonAccessDenied,
		},
		"the Secret for a working task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
			},
			wantPhase:         v1alpha1.PhaseWorking,
			wantStalledReason: v1alpha1.ReasonObjectNotFound,
		},
	}

	// The period begins with the write, not with the Delegation. The API server keeps whole seconds.
	const begin = time.Hour
	end := begin + conditions.MissingGrace - time.Duration(start.Nanosecond())

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)
			waiting := testCase{
				wantWaitUntil: end,
				wantPhase:     test.wantPhase,
				wantReason:    v1alpha1.ReasonWaitingForObjects,
				wantStalled:   new(false),
			}
			stalled := testCase{wantPhase: test.wantPhase, wantReason: test.wantStalledReason, wantStalled: new(true)}

			expectAt := func(after time.Duration, writes int, want testCase) {
				t.Helper()

				want.wantWrites = &writes
				w.SetClock(after)
				w.Expect(want)
				w.Settle()
			}

			const oneWrite = 1
			const noWrite = 0
			expectAt(begin, oneWrite, waiting)
			expectAt(end-time.Nanosecond, noWrite, waiting)
			expectAt(end, oneWrite, stalled)
			expectAt(end+time.Hour, noWrite, stalled)
		})
	}
}

func TestMessageIsSentWhenItsMissingObjectAppears(t *testing.T) {
	tests := map[string]time.Duration{
		"within the grace period": time.Second,
		"after the grace period":  time.Hour,
	}

	for name, after := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.UseGeneratedMessageID()
			w.RemoveAgent()
			w.Settle()
			w.SetClock(after)
			w.Settle()

			w.Agent.Problem = nil

			assert.Equal(t, "the next call", nextStep[Call](w).Operation, wire.SendMessage)
		})
	}
}

func TestEditOfTheRemoteAgentDoesNotClearStalled(t *testing.T) {
	w := newWorld(t)
	w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonCardUntrusted, Message: "the card isn't signed"}
	w.Settle()

	w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonWaitingForObjects, Message: "it is being examined", Transient: true}
	got := w.Decide()

	if len(got.Updates) > 0 {
		t.Errorf("the reason becomes %s while the RemoteAgent is examined, want no write", got.Status.Reason())
	}
}

// The agent rejects the token of every call. In any phase, the Delegation becomes Stalled and stays so, also across a
// restart of the manager.
func TestWrongTokenNeedsUserAction(t *testing.T) {
	tests := map[string]struct {
		given     func(w *world)
		wantCall  wire.Operation
		wantPhase v1alpha1.Phase
		// mayWrite is true if the status records further attempts, or the times of lookups before the first attempt.
		mayWrite bool
	}{
		"the first attempt": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.UseGeneratedContextID()
			},
			wantCall:  wire.SendMessage,
			wantPhase: v1alpha1.PhasePending,
			mayWrite:  true,
		},
		"the lookup before the first attempt": {
			given:     func(*world) {},
			wantCall:  wire.ListTasks,
			wantPhase: v1alpha1.PhasePending,
			mayWrite:  true,
		},
		"the listing of a context": {
			given:     func(w *world) { w.UseGeneratedMessageID() },
			wantCall:  wire.ListContext,
			wantPhase: v1alpha1.PhasePending,
			mayWrite:  true,
		},
		"the poll before a reply": {
			given:     replyWithClaim,
			wantCall:  wire.GetTask,
			wantPhase: v1alpha1.PhasePending,
		},
		"a replay after a lost response": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
			},
			wantCall:  wire.SendMessage,
			wantPhase: v1alpha1.PhaseSending,
			mayWrite:  true,
		},
		"the lookup after a lost response": {
			given:     func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
			wantCall:  wire.ListTasks,
			wantPhase: v1alpha1.PhaseSending,
		},
		"the poll after a reply's lost response": {
			given: func(w *world) {
				replyWithClaim(w)
				w.RecordAttempt(1, wire.Ambiguous)
			},
			wantCall:  wire.GetTask,
			wantPhase: v1alpha1.PhaseSending,
		},
		"the poll of a task": {
			given:     func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
			wantCall:  wire.GetTask,
			wantPhase: v1alpha1.PhaseWorking,
		},
		"the request to cancel a task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
			},
			wantCall:  wire.CancelTask,
			wantPhase: v1alpha1.PhaseWorking,
		},
		"the request to cancel the task of a deleted Delegation": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.DeleteAt(0)
			},
			wantCall:  wire.CancelTask,
			wantPhase: v1alpha1.PhaseWorking,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)
			w.Calls = Calls{}
			w.NextPoll = start

			rejectCallsUntil(w, time.Minute)

			status := w.Delegation.Status
			assert.Equal(t, "the phase", status.Phase, test.wantPhase)
			w.ExpectReason(v1alpha1.ReasonAuthenticationFailed, "spec.authentication")
			assert.Equal(t, "Stalled", requireCondition(t, &status, v1alpha1.ConditionStalled).Status, metav1.ConditionTrue)

			calls, writes := rejectCallsUntil(w, 2*time.Minute)
			w.Calls = Calls{}
			w.Self = "manager-2"
			callsAfterRestart, writesAfterRestart := rejectCallsUntil(w, 4*time.Minute)
			calls = append(calls, callsAfterRestart...)
			writes = append(writes, writesAfterRestart...)

			if !slices.Contains(calls, test.wantCall) {
				t.Errorf("the further calls are %v, want a %s", calls, test.wantCall)
			}
			if !test.mayWrite {
				assert.Equal(t, "the number of further writes", len(writes), 0)
			}
			for _, written := range writes {
				if diff := cmp.Diff(status.Conditions, written.Conditions); diff != "" {
					t.Fatalf("a write changes the conditions (-want +got):\n%s", diff)
				}
			}
		})
	}
}

// rejectCallsUntil takes steps until a time after start, and responds to every call with 401. It returns the calls and
// the writes.
func rejectCallsUntil(w *world, until time.Duration) (calls []wire.Operation, writes []v1alpha1.DelegationStatus) {
	w.t.Helper()

	const maxSteps = 1000
	end := start.Add(until)
	for range maxSteps {
		switch step := Next(w.state()).(type) {
		case Update:
			w.Delegation.Status = roundTrip(w.t, step.Status)
			writes = append(writes, w.Delegation.Status)
			if step.WritesOutcome {
				w.Calls = withoutSend(w.Calls)
			}
		case Call:
			rejectTokenOf(w, step)
			calls = append(calls, step.Operation)
		case Wait:
			w.EndReconcile()
			w.Now = earliest(step.Until, end)
			if w.Now.Equal(end) {
				return calls, writes
			}
		default:
			w.t.Fatalf("the next step is %T, want an Update, a Call or a Wait", step)
		}
	}

	w.t.Fatalf("the clock hasn't reached start+%s after %d steps", until, maxSteps)

	return nil, nil
}

// rejectTokenOf makes a call as the controller does, and responds with 401.
func rejectTokenOf(w *world, call Call) {
	w.t.Helper()

	result := &CallResult{
		Started: w.Now,
		Result:  wire.Result{Outcome: wire.Unauthorized, Code: wire.CodeUnauthorized, Detail: "401"},
	}

	switch call.Operation {
	case wire.SendMessage:
		result.Attempt = call.Attempt
		result.Attempt.Started = w.Now
		result.Attempt.Deadline = w.Now.Add(call.Timeout)
		w.SetJournal(record.Journal{Attempt: &result.Attempt})
	case wire.GetTask:
		w.NextPoll = w.Now.Add(10 * time.Second)
	}

	w.Calls.Add(call.Key(), result, w.Now)
}
