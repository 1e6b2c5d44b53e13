// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestJobThatFailsTwiceAndThenCompletesIsNoFailure(t *testing.T) {
	t.Parallel()
	s, webhook := startWithOperator(t)

	s.Create(s.Script("d", "fail=2").Retry(2, time.Second).Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	s.Create(s.Script("last", "fail=1").Build())

	if got := d.Status.Delivery.Retry; got != 2 {
		t.Errorf("the job completed after %d retries, want 2: %s", got, harness.Describe(d))
	}
	webhook.require(t, "last/failure")
}

func TestEachTaskHasItsQuestionAndFailureAndAcceptedRepliesHaveNone(t *testing.T) {
	t.Parallel()
	s, webhook := startWithOperator(t)

	t.Log("The first task asks, and fails after the reply")
	s.Create(s.Script("d", "ask=Sure? failLate=2").MessageID("m").Build())
	webhook.require(t, "d/question-1")
	s.Create(s.Reply("first", "d", "yes").Build())
	webhook.require(t, "d/question-1", "d/failure")

	t.Log("The task of the retry does the same")
	s.Patch("d", `{"spec":{"retryRequest":{"number":1,"messageId":"m"}}}`)
	webhook.require(t, "d/question-1", "d/failure", "d/retry-1-question-1")
	s.Create(s.Reply("second", "d", "yes").Build())
	s.AwaitPhase("d", v1alpha1.PhaseFailed)
	s.AwaitPhase("second", v1alpha1.PhaseCompleted)

	t.Log("Only a refused reply has a failure of its own")
	s.Create(s.ReplyTo("last", "second", harness.AnyDigest, "a reply can't name a reply").Build())
	webhook.require(t, "d/question-1", "d/failure", "d/retry-1-question-1", "d/retry-1-failure", "last/failure")
}

func TestUnmetExpectationIsAFailureAndNoCompletion(t *testing.T) {
	d := &v1alpha1.Delegation{Status: finished(v1alpha1.PhaseFailed, v1alpha1.ReasonExpectationNotMet)}
	d.Status.State = v1alpha1.TaskStateCompleted

	events := allEvents(d)

	if len(events) != 1 || events[0].trigger != onFailure {
		t.Errorf("got the events %+v, want only a failure", events)
	}
}

func TestRejectedApprovalIsNoFailure(t *testing.T) {
	d := &v1alpha1.Delegation{Status: finished(v1alpha1.PhaseFailed, v1alpha1.ReasonApprovalRejected)}

	if events := allEvents(d); len(events) != 0 {
		t.Errorf("got the events %+v, want none", events)
	}
}

func TestCompletionSaysFirstThatAToolRanTwice(t *testing.T) {
	d := &v1alpha1.Delegation{Status: finished(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)}
	d.Status.Summary = "pay ran 2 times"

	const want = "Note: pay ran 2 times."
	if got := completionEvents(d)[0].text; !strings.HasPrefix(got, want) {
		t.Errorf("the text is %q, want it to begin with %q", got, want)
	}
}

func TestDoneFromAReceiptIsNoNewDecision(t *testing.T) {
	d := &v1alpha1.Delegation{Status: finished(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)}
	d.CreationTimestamp = *d.Status.CompletionTime
	d.Status.RecoveredBy = v1alpha1.RecoveredByReceipt
	d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionDone, Time: d.CreationTimestamp}

	if events := decisionEvents(d); len(events) != 0 {
		t.Errorf("got the events %+v, want none", events)
	}
}

func TestQuestionOfARetryWarnsOfTheEarlierTask(t *testing.T) {
	d := &v1alpha1.Delegation{Status: asking("Refund?")}
	d.Status.Delivery.Retry = 1

	events := questionEvents(d)

	const want = "a retry: part of the work may have been done"
	if got := events[0].title; !strings.Contains(got, want) {
		t.Errorf("the title is %q, want it to contain %q", got, want)
	}
}

func TestQuestionThatReplacesARepeatedOneIsSent(t *testing.T) {
	t.Parallel()
	s, webhook := startWithWebhook(t)
	repeated := asking("one", "one")
	repeated.Questions[1].Repeated = true
	setStatus(t, s, "d", repeated)

	setStatus(t, s, "d", asking("one", "two"))

	webhook.require(t, "d/question-1", "d/question-2-repeated", "d/question-2")
}

func TestQuestionWithAnUncertainNumberIsSentAfterARestore(t *testing.T) {
	before := &v1alpha1.Delegation{Status: asking("one")}
	after := &v1alpha1.Delegation{Status: asking("two")}
	after.Status.Questions[0].Internal.NumberUncertain = true

	if key := allEvents(after)[0].key; key == allEvents(before)[0].key {
		t.Errorf("both questions have the key %s, so the second counts as sent", key)
	}
}

func TestEachStallAndFailureIsSentOnce(t *testing.T) {
	t.Parallel()
	s, webhook := startWithWebhook(t)

	t.Log("An unknown outcome is sent once per attempt, and any other stall once per reason")
	for i, attempts := range []int32{1, 1, 2} {
		for name, status := range map[string]v1alpha1.DelegationStatus{
			"resent":      reporting(v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
			"wrong-token": reporting(v1alpha1.PhasePending, v1alpha1.ReasonAuthenticationFailed),
		} {
			status.Attempts = attempts
			status.StateMessage = fmt.Sprint(i) // makes each write a change
			setStatus(t, s, name, status)
		}
	}
	setStatus(t, s, "wrong-token", reporting(v1alpha1.PhasePending, v1alpha1.ReasonEgressDenied))

	t.Log("An outage and a suspension aren't stalls")
	setStatus(t, s, "unreachable", reporting(v1alpha1.PhasePending, v1alpha1.ReasonAgentUnreachable))
	setStatus(t, s, "suspended", reporting(v1alpha1.PhasePending, v1alpha1.ReasonSuspended))

	t.Log("A job that completes, or that a user ends, is no failure")
	setStatus(t, s, "completed", finished(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted))
	setStatus(t, s, "abandoned", finished(v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned))
	setStatus(t, s, "canceled", finished(v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled))

	t.Log("Every other end is a failure")
	setStatus(t, s, "overdue", finished(v1alpha1.PhaseCanceled, v1alpha1.ReasonDeadlineExceeded))
	setStatus(t, s, "rejected", finished(v1alpha1.PhaseRejected, v1alpha1.ReasonRejected))
	setStatus(t, s, "undelivered", finished(v1alpha1.PhaseUndelivered, v1alpha1.ReasonUndelivered))

	t.Log("A copied or garbled record suppresses nothing")
	awaitRecord(s, "rejected", "failure", 1)
	copied := s.Get("rejected").Annotations[v1alpha1.NotifiedAnnotation]
	for name, record := range map[string]string{"copy": copied, "garbled": "null"} {
		d := s.Delegation(name).Build()
		d.Annotations = map[string]string{v1alpha1.NotifiedAnnotation: record}
		s.Create(d)
		setStatus(t, s, name, failed())
		awaitRecord(s, name, recordKey(d, "w0"), 1)
	}

	webhook.require(t,
		"resent/stalled-OutcomeUnknown-1",
		"resent/stalled-OutcomeUnknown-2",
		"wrong-token/stalled-AuthenticationFailed",
		"wrong-token/stalled-EgressDenied",
		"overdue/failure",
		"rejected/failure",
		"undelivered/failure",
		"copy/failure",
		"garbled/failure",
	)
}

// startWithOperator is startWithWebhook with the operator and a scripted agent.
func startWithOperator(t *testing.T) (*harness.Space, *inbox) {
	t.Helper()
	s, webhook := startWithWebhook(t)

	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(agent.URL).Build())
	return s, webhook
}

func TestQuestionSaysWhenItExpires(t *testing.T) {
	d := &v1alpha1.Delegation{Status: askingSince(time.Date(2026, 9, 30, 12, 0, 0, 0, time.UTC), "Pay?")}
	d.Spec.InputTimeout.Duration = time.Hour

	const want = "is waiting for a reply until 2026-09-30 13:00:00 UTC"
	if got := questionEvents(d)[0].title; !strings.HasSuffix(got, want) {
		t.Errorf("the title is %q, want it to end with %q", got, want)
	}
}
