// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// statusIn is a status in a phase for a reason, with the conditions named that are True.
func statusIn(phase v1alpha1.Phase, reason v1alpha1.Reason, kinds ...string) *v1alpha1.DelegationStatus {
	s := &v1alpha1.DelegationStatus{Phase: phase}
	if slices.Contains(kinds, v1alpha1.ConditionDelivered) {
		s.Delivery.State = v1alpha1.DeliveryAccepted
	}
	meta.SetStatusCondition(&s.Conditions, metav1.Condition{
		Type:   v1alpha1.ConditionReady,
		Status: metav1.ConditionFalse,
		Reason: string(reason),
	})
	for _, c := range kinds {
		meta.SetStatusCondition(&s.Conditions, metav1.Condition{Type: c, Status: metav1.ConditionTrue, Reason: string(reason)})
	}
	return s
}

func TestCompare(t *testing.T) {
	const delivered = v1alpha1.ConditionDelivered
	none := &v1alpha1.DelegationStatus{}
	sending := statusIn(v1alpha1.PhaseSending, v1alpha1.ReasonRecovering)
	working := statusIn(v1alpha1.PhaseWorking, "Working", delivered)
	found := statusIn(v1alpha1.PhaseWorking, "Working", delivered)
	found.RecoveredBy = v1alpha1.RecoveredByLookup
	asked := statusIn(v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown)
	mismatch := statusIn(v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse)
	mismatch.Delivery.LastError.Code = wire.CodeDigestMismatch
	abandoned := statusIn(v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned)
	for _, c := range []struct {
		name      string
		old, next *v1alpha1.DelegationStatus
		want      record.Changes
	}{
		{"an empty status that stays empty has no change", none, none, record.Changes{}},
		{"the first status counts as a move", none, sending, record.Changes{Progressed: true}},
		{"the same status has no change", working, working, record.Changes{}},
		{"a bound task counts as delivered", none, working, record.Changes{Progressed: true, Delivered: true}},
		{"a task that a lookup finds counts as delivered and recovered", sending, found,
			record.Changes{Progressed: true, Delivered: true, RecoveredBy: v1alpha1.RecoveredByLookup}},
		{"a task that was found earlier has no change", found, found, record.Changes{}},
		{"a message that becomes Unknown counts as unknown", sending, asked, record.Changes{Progressed: true, Unknown: true}},
		{
			"a message that a user abandons counts as finished",
			asked,
			abandoned,
			record.Changes{Progressed: true, Finished: true},
		},
		{"an Unknown message whose task is found counts as delivered and recovered", asked, found,
			record.Changes{Progressed: true, Delivered: true, RecoveredBy: v1alpha1.RecoveredByLookup}},
		{"another body under the messageId counts as a mismatch", sending, mismatch,
			record.Changes{Progressed: true, DigestMismatch: true, Finished: true}},
		{
			"a messageId of another Delegation isn't a mismatch",
			none,
			statusIn(v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse),
			record.Changes{Progressed: true, Finished: true},
		},
		{
			"a message that the first response completes counts as delivered and finished",
			none,
			statusIn(v1alpha1.PhaseCompleted, "Completed", delivered),
			record.Changes{Progressed: true, Delivered: true, Finished: true},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := record.Compare(c.old, c.next); got != c.want {
				t.Errorf("%+v, want %+v", got, c.want)
			}
		})
	}
}

func TestRecoveredEvent(t *testing.T) {
	s := &v1alpha1.DelegationStatus{TaskID: "t-5a", Delivery: v1alpha1.DeliveryStatus{FirstAttemptTime: stampTime(start)}}
	for by, want := range map[v1alpha1.Recovery]string{
		"":                             "",
		v1alpha1.RecoveredByResolution: "",
		v1alpha1.RecoveredByLookup:     "the message was found among the agent's tasks: task t-5a",
		v1alpha1.RecoveredByReplay: "the message was resent, " +
			"and the agent returned the outcome of the earlier attempt: task t-5a",
	} {
		got := ""
		if e := (record.Changes{RecoveredBy: by}).RecoveredEvent(s); e != nil {
			got = e.Message
		}
		if got != want {
			t.Errorf("%s: %q, want %q", by, got, want)
		}
	}
}

// TestWrongCredentials checks the command for rejected credentials. Those of another namespace aren't named.
func TestWrongCredentials(t *testing.T) {
	for _, c := range []struct {
		name, namespace string
		identity        wire.Identity
		says, keeps     string
	}{
		{
			"rejected credentials from a Secret name the command that replaces them",
			"",
			wire.Identity{Secret: "finance-token"},
			"Correct Secret finance-token",
			"",
		},
		{
			"a rejected ServiceAccount is named with its audience",
			"",
			wire.Identity{ServiceAccount: "robot", Audience: "https://finance.example.com"},
			`robot for audience https://finance.example.com`,
			"Secret",
		},
		{
			"missing credentials name the field to set",
			"",
			wire.Identity{},
			"spec.authentication",
			"Secret",
		},
		{
			"rejected credentials of another namespace name only the owner",
			"agents",
			wire.Identity{Secret: "finance-token"},
			`The owner of RemoteAgent finance in namespace agents`,
			"finance-token",
		},
	} {
		w := oldWorld()
		w.Delegation.Spec.AgentRef.Name, w.Delegation.Spec.AgentRef.Namespace = "finance", c.namespace
		w.Agent.Identity = c.identity
		decision := newDecision(w.state())
		got := decision.explainCredentials(wire.CodeUnauthorized).Message
		if !strings.Contains(got, c.says) || c.keeps != "" && strings.Contains(got, c.keeps) {
			t.Errorf("%s: the message is %q, want %q in it and not %q", c.name, got, c.says, c.keeps)
		}
	}
}

func TestLastErrorHidesDetailsOfAnotherNamespace(t *testing.T) {
	const unavailable, detail = wire.CodeCredentialsUnavailable, "ServiceAccount robot has no token"
	sent := func() *world { return oldWorld().journalled(1).result(wire.SendMessage, wire.NotSent) }
	for _, c := range []struct {
		name                       string
		world                      *world
		agentNamespace, code, want string
	}{
		{"the owner sees the detail", sent(), "books", unavailable, detail},
		{"a tenant sees only the code after an attempt", sent(), "agents", unavailable, ""},
		{
			"a tenant sees only the code after a lookup",
			oldWorld().result(wire.ListTasks, wire.NotSent),
			"agents",
			unavailable,
			"",
		},
		{"a tenant doesn't see the address that failed", sent(), "agents", wire.CodeConnectionFailed, ""},
		{
			"a tenant sees why the agent refused its message",
			sent().result(wire.SendMessage, wire.Refused),
			"agents",
			"InvalidParams",
			detail,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.world.Delegation.Spec.AgentRef.Namespace = c.agentNamespace
			c.world.Result.Code, c.world.Result.Detail = c.code, detail
			_, status, _ := takeSteps(t, c.world.state())
			if want := (v1alpha1.DeliveryError{Code: c.code, Message: c.want}); status.Delivery.LastError != want {
				t.Errorf("lastError is %+v, want %+v", status.Delivery.LastError, want)
			}
			if c.want != detail && strings.Contains(fmt.Sprint(status), detail) {
				t.Errorf("the status shows the detail: %+v", status)
			}
		})
	}
}

// situations is a Delegation in each phase.
var situations = map[v1alpha1.Phase]func() *world{
	"":                          withGeneratedID,
	v1alpha1.PhasePending:       func() *world { return oldWorld().recorded(1, wire.Unauthorized) },
	v1alpha1.PhaseSending:       func() *world { return oldWorld().recorded(1, wire.Ambiguous) },
	v1alpha1.PhaseSubmitted:     func() *world { return oldWorld().bound(v1alpha1.TaskStateSubmitted) },
	v1alpha1.PhaseWorking:       func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking) },
	v1alpha1.PhaseInputRequired: func() *world { return oldWorld().bound(v1alpha1.TaskStateInputRequired) },
	v1alpha1.PhaseAuthRequired:  func() *world { return oldWorld().bound(v1alpha1.TaskStateAuthRequired) },
	v1alpha1.PhaseCompleted:     func() *world { return oldWorld().bound(v1alpha1.TaskStateCompleted) },
	v1alpha1.PhaseCanceled:      func() *world { return oldWorld().bound(v1alpha1.TaskStateCanceled) },
	v1alpha1.PhaseFailed:        func() *world { return oldWorld().bound(v1alpha1.TaskStateFailed) },
	v1alpha1.PhaseRejected:      func() *world { return oldWorld().recorded(1, wire.Refused) },
	v1alpha1.PhaseUndelivered: func() *world {
		w := withGeneratedID()
		w.Delegation.Spec.NotAfter = stampTime(start.Add(-time.Hour))
		w.write()
		return w
	},
	v1alpha1.PhaseUnknown: func() *world { return unknownFor(0) },
}

func TestSucceeded(t *testing.T) {
	abandoned := unknownFor(0)
	abandoned.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAbandon, Attempt: 1}
	check := func(name string, w *world, want metav1.ConditionStatus) {
		t.Run(name, func(t *testing.T) {
			s := w.Delegation.Status
			if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionSucceeded); c == nil || c.Status != want ||
				c.Reason != string(s.Reason()) {
				t.Errorf("Succeeded is %+v, want %s with reason %s", c, want, s.Reason())
			}
		})
	}
	for phase, situation := range situations {
		switch {
		case phase == v1alpha1.PhaseCompleted:
			check("True in phase Completed", situation(), metav1.ConditionTrue)
		case phase.Finished():
			check("False in phase "+string(phase), situation(), metav1.ConditionFalse)
		case phase != "":
			check("Unknown in phase "+string(phase), situation(), metav1.ConditionUnknown)
		}
	}
	check("False after spec.cancel, although Ready is True", withGeneratedID().withCancel().advance(), metav1.ConditionFalse)
	check("False for an abandoned message", abandoned.advance(), metav1.ConditionFalse)
	check("Unknown between two tasks", jobBeforeRetry(), metav1.ConditionUnknown)
	check("Unknown again after a user's retry", failedJob().requestRetry().advance(), metav1.ConditionUnknown)
}

// TestConditionsFollowAnEditOfAFinishedDelegation is for kubectl wait, which ignores the conditions of an earlier
// generation.
func TestConditionsFollowAnEditOfAFinishedDelegation(t *testing.T) {
	for _, state := range []v1alpha1.TaskState{v1alpha1.TaskStateCompleted, v1alpha1.TaskStateFailed} {
		w := oldWorld().bound(state).at(time.Hour)
		want := roundTrip(t, w.Delegation.Status)
		w.Delegation.Generation, want.ObservedGeneration = 2, 2
		for i := range want.Conditions {
			want.Conditions[i].ObservedGeneration = 2
		}
		if _, got, writes := takeSteps(t, w.state()); writes != 1 || !equality.Semantic.DeepEqual(got, want) {
			t.Errorf("after %d writes the status is\n%+v\nwant one write of\n%+v", writes, got, want)
		}
	}
}

func TestMissingObjectStallsAfterTheGracePeriod(t *testing.T) {
	missing := func(reason v1alpha1.Reason) *record.Report {
		return &record.Report{Reason: reason, Message: "create it"}
	}
	withoutAgent := func(w *world, reason v1alpha1.Reason) *world {
		w.Agent.Problem = missing(reason)
		return w
	}
	noInput, noJob := withGeneratedID(), replyTo(v1alpha1.TaskStateInputRequired)
	noInput.Body.Problem, noJob.Related.Job = missing(v1alpha1.ReasonObjectNotFound), nil
	for _, c := range []struct {
		name   string
		world  *world
		phase  v1alpha1.Phase
		reason v1alpha1.Reason
	}{
		{
			"the RemoteAgent of an unsent message",
			withoutAgent(withGeneratedID(), v1alpha1.ReasonObjectNotFound),
			v1alpha1.PhasePending,
			v1alpha1.ReasonObjectNotFound,
		},
		{"the input of an unsent message", noInput, v1alpha1.PhasePending, v1alpha1.ReasonObjectNotFound},
		{"the job of a reply", noJob, v1alpha1.PhasePending, v1alpha1.ReasonObjectNotFound},
		{
			"a permission during a recovery",
			withoutAgent(oldWorld().recorded(1, wire.Ambiguous), v1alpha1.ReasonAccessDenied),
			v1alpha1.PhaseSending,
			v1alpha1.ReasonAccessDenied,
		},
		{
			"the Secret for a working task",
			withoutAgent(oldWorld().bound(v1alpha1.TaskStateWorking), v1alpha1.ReasonObjectNotFound),
			v1alpha1.PhaseWorking,
			v1alpha1.ReasonObjectNotFound,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			// The period begins with the write, not with the Delegation. The API server keeps whole seconds.
			const begin = time.Hour
			end := begin + conditions.MissingGrace - time.Duration(start.Nanosecond())
			expect := func(at time.Duration, r row) {
				r.world, r.want, r.phase = c.world.at(at), Wait{}, c.phase
				r.run(t)
				c.world.advance()
			}
			expect(begin, row{writes: 1, reason: v1alpha1.ReasonWaitingForObjects, check: all(stalled(false), waits(end))})
			expect(end-1, row{reason: v1alpha1.ReasonWaitingForObjects, check: waits(end)})
			expect(end, row{writes: 1, reason: c.reason, check: stalled(true)})
			expect(end+time.Hour, row{reason: c.reason, check: stalled(true)})
		})
	}
}

func TestMessageIsSentWhenItsMissingObjectAppears(t *testing.T) {
	for _, after := range []time.Duration{time.Second, time.Hour} {
		w := withGeneratedID()
		w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
		w.advance().at(after).advance().Agent.Problem = nil
		if step := Next(w.state()); describeStep(step) != "SendMessage" {
			t.Errorf("after %s the next step is %+v, want SendMessage", after, step)
		}
	}
}

// TestWrongTokenNeedsUserAction plays an agent that rejects the token of every call. Wherever the Delegation is, it
// becomes Stalled and stays so, also across a restart of the manager. Only attempts and the times of lookups before the
// first attempt are written then.
func TestWrongTokenNeedsUserAction(t *testing.T) {
	working := func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking) }
	withDigest := replyTo(v1alpha1.TaskStateInputRequired).claimed()
	for _, c := range []struct {
		name      string
		world     *world
		operation wire.Operation
		phase     v1alpha1.Phase
		isQuiet   bool
	}{
		{"the first attempt", withGeneratedID().inOwnContext(), wire.SendMessage, v1alpha1.PhasePending, false},
		{"the lookup before the first attempt", oldWorld(), wire.ListTasks, v1alpha1.PhasePending, false},
		{"the listing of a context", withGeneratedID(), wire.ListContext, v1alpha1.PhasePending, false},
		{"the poll before a reply", withDigest, wire.GetTask, v1alpha1.PhasePending, true},
		{
			"a replay after a lost response",
			oldWorld().deduplicating().recorded(1, wire.Ambiguous),
			wire.SendMessage,
			v1alpha1.PhaseSending,
			false,
		},
		{
			"the lookup after a lost response",
			oldWorld().recorded(1, wire.Ambiguous),
			wire.ListTasks,
			v1alpha1.PhaseSending,
			true,
		},
		{
			"the poll after a reply's lost response",
			replyTo(v1alpha1.TaskStateInputRequired).claimed().recorded(1, wire.Ambiguous),
			wire.GetTask,
			v1alpha1.PhaseSending,
			true,
		},
		{"the poll of a task", working(), wire.GetTask, v1alpha1.PhaseWorking, true},
		{"the request to cancel a task", working().withCancel(), wire.CancelTask, v1alpha1.PhaseWorking, true},
		{
			"the request to cancel the task of a deleted Delegation",
			working().deleted(0),
			wire.CancelTask,
			v1alpha1.PhaseWorking,
			true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := c.world
			w.Calls, w.NextPoll = Calls{}, start
			rejectCalls(t, w, time.Minute)
			if s := w.Delegation.Status; s.Phase != c.phase || s.Reason() != v1alpha1.ReasonAuthenticationFailed {
				t.Fatalf("the Delegation is %s with reason %s, want %s with AuthenticationFailed", s.Phase, s.Reason(), c.phase)
			}
			all(stalled(true), names("spec.authentication"))(t, nil, &w.Delegation.Status)
			before := w.Delegation.Status.Conditions
			calls, writes := rejectCalls(t, w, 2*time.Minute)
			w.Calls, w.Self = Calls{}, "manager-2"
			laterCalls, laterWrites := rejectCalls(t, w, 4*time.Minute)
			if !slices.Contains(append(calls, laterCalls...), c.operation) {
				t.Errorf("the operator gave up: it made no further %s", c.operation)
			}
			for _, s := range append(writes, laterWrites...) {
				if c.isQuiet || !equality.Semantic.DeepEqual(s.Conditions, before) {
					t.Fatalf("the conditions were\n%+v\nand are written as\n%+v", before, s.Conditions)
				}
			}
		})
	}
}

// rejectCalls plays until a time after start, and responds to every call with 401. It returns the calls and the writes.
func rejectCalls(t *testing.T, w *world, until time.Duration) (calls []wire.Operation, writes []v1alpha1.DelegationStatus) {
	t.Helper()
	for range 1000 {
		switch step := Next(w.state()).(type) {
		case Update:
			w.Delegation.Status = roundTrip(t, step.Status)
			writes = append(writes, w.Delegation.Status)
			if step.WritesOutcome {
				w.Calls = withoutSend(w.Calls)
			}
		case Call:
			r := &CallResult{
				Started: w.Now,
				Result:  wire.Result{Outcome: wire.Unauthorized, Code: wire.CodeUnauthorized, Detail: "401"},
			}
			if step.Operation == wire.SendMessage {
				r.Attempt = step.Attempt
				r.Attempt.Started, r.Attempt.Deadline = w.Now, w.Now.Add(step.Timeout)
				mustWriteJournal(w.Delegation, record.Journal{Attempt: &r.Attempt})
			}
			if step.Operation == wire.GetTask {
				w.NextPoll = w.Now.Add(10 * time.Second)
			}
			w.Calls.Add(step.Key(), r, w.Now)
			calls = append(calls, step.Operation)
		case Wait:
			w.Calls.DropPayload()
			if w.Now = earliest(step.Until, start.Add(until)); w.Now.Equal(start.Add(until)) {
				return calls, writes
			}
		default:
			t.Fatalf("the next step is %T", step)
		}
	}
	t.Fatal("the decision doesn't come to rest")
	return nil, nil
}

func TestEditOfTheRemoteAgentDoesNotClearStalled(t *testing.T) {
	w := oldWorld()
	w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonCardUntrusted, Message: "the card isn't signed"}
	w.advance()
	w.Agent.Problem = &record.Report{
		Reason:    v1alpha1.ReasonWaitingForObjects,
		Message:   "it is being examined",
		Transient: true,
	}
	if _, status, writes := takeSteps(t, w.state()); writes > 0 {
		t.Errorf("the reason became %s while the RemoteAgent was examined", status.Reason())
	}
}
