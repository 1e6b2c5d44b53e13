// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

func TestAPersonCanEndEveryDelegationThatTheAgentMayHave(t *testing.T) {
	const done, abandon = v1alpha1.ResolutionDone, v1alpha1.ResolutionAbandon
	working := func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking) }
	for name, build := range map[string]func() *world{
		"an Unknown message":            func() *world { return unknownFor(0) },
		"an attempt in doubt":           func() *world { return oldWorld().deduplicating().recorded(1, wire.Ambiguous) },
		"an unreadable journal":         func() *world { return spoiled(oldWorld().journalled(1)) },
		"a running task":                working,
		"a task without a usable agent": func() *world { return working().withAgentProblem() },
		"a task that asks":              func() *world { return askingJob() },
		"a task whose results can't be stored": func() *world {
			w := working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, start)
			w.Result.StoreError = "the bucket is down"
			return w.advance()
		},
	} {
		decided := func(action v1alpha1.ResolutionAction) *world {
			w := build()
			w.resolved(action, w.Delegation.Status.TaskID).Delegation.Spec.Resolution.Note = "asked the bank"
			return w
		}
		runRows(t,
			resting("Done completes "+name, decided(done), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted,
				names("asked the bank")),
			resting("Abandon fails "+name, decided(abandon), v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned,
				names("asked the bank"), suggests("retry reconcile --force")),
		)
	}
	laterAttempt := oldWorld().deduplicating().recorded(1, wire.Ambiguous).resolved(done, "").recorded(2, wire.Ambiguous)
	runRows(t,
		resting("a resolution from before the task was found is ignored",
			working().resolved(abandon, ""), v1alpha1.PhaseWorking, v1alpha1.ReasonWorking),
		resting("a resolution of an earlier attempt is ignored",
			laterAttempt, v1alpha1.PhaseSending, v1alpha1.ReasonRecovering),
		resting("a message that the agent doesn't have isn't done", oldWorld().recorded(1, wire.NotSent).resolved(done, ""),
			v1alpha1.PhaseSending, v1alpha1.ReasonAgentUnreachable),
		resting("an abandoned job isn't retried without force",
			unknownFor(0).resolved(abandon, "").advance().requestRetry(), v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned),
		calling("a forced retry looks the abandoned message up first",
			withGeneratedID().recorded(1, wire.Ambiguous).resolved(abandon, "").advance().requestRetry(withForce),
			wire.ListTasks),
	)
}

func TestDoneMarksTheQuestionOfAReplyAsReplied(t *testing.T) {
	for action, want := range map[v1alpha1.ResolutionAction]bool{
		v1alpha1.ResolutionDone:    true,
		v1alpha1.ResolutionAbandon: false,
	} {
		w := replyToJob(askingJob()).claimed().recorded(1, wire.Ambiguous).at(time.Second).resolved(action, "").advance()
		s := &w.Delegation.Status
		if got := w.Related.Job.Status.LatestQuestion().IsReplied(); got != want || !s.Phase.Finished() ||
			s.Delivery.Resolution == nil {
			t.Errorf("after %s the question is replied: %t, and the reply is %s with the resolution %v",
				action, got, s.Phase, s.Delivery.Resolution)
		}
	}
}

func TestUserCanEndAJobWithAnyReasonThatNeedsAttention(t *testing.T) {
	table, err := os.ReadFile("../../api/v1alpha1/reasons.go")
	reasons := regexp.MustCompile(`Reason(\w+): +ClassNeedsAttention`).FindAllStringSubmatch(string(table), -1)
	if len(reasons) == 0 {
		t.Fatalf("found no reasons: %v", err)
	}

	for _, reason := range reasons {
		for situation, w := range map[string]*world{
			"without an attempt":       oldWorld(),
			"after a failed attempt":   oldWorld().recorded(1, wire.NotSent),
			"with an attempt in doubt": oldWorld().recorded(1, wire.Ambiguous),
			"with a task":              oldWorld().bound(v1alpha1.TaskStateWorking),
		} {
			w.Agent.Problem = &record.Report{Reason: v1alpha1.Reason(reason[1]), Message: "correct it"}

			if state.MayBeAtAgent(w.advance().Delegation) {
				w.resolved(v1alpha1.ResolutionAbandon, w.Delegation.Status.TaskID)
			} else {
				w.withCancel()
			}

			if phase := w.advance().Delegation.Status.Phase; !phase.Finished() {
				t.Errorf("%s %s: the job is %s, want it finished", reason[1], situation, phase)
			}
		}
	}
}

func TestCanceledMessageIsNotAdvisedToBeSentAgain(t *testing.T) {
	w := unknownFor(0).withCancel().resolved(v1alpha1.ResolutionResend, "").advance()

	command := nextCommand(w.Delegation)

	if strings.Contains(command, "--resend") || !strings.Contains(command, "--abandon") {
		t.Errorf("describe suggests %q, want --abandon and no --resend", command)
	}
}

func TestAnUnresolvedMessageIDIsLookedUpBeforeItIsReplaced(t *testing.T) {
	tests := map[string]struct {
		lookup        func(*world)
		wantMessageID string
	}{
		"a forced retry gets the next id if no task has the old one": {
			lookup:        func(w *world) { w.notFound() },
			wantMessageID: "m-71-retry-1",
		},
		"a forced retry keeps the id of a task that has turned up": {
			lookup:        func(w *world) { w.task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start) },
			wantMessageID: "m-71",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := oldWorld().deduplicating().recorded(1, wire.Unresolved).resolved(v1alpha1.ResolutionAbandon, "").advance()
			w.Delegation.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-71", Force: true}
			if step := describeStep(Next(w.state())); step != string(wire.ListTasks) {
				t.Fatalf("the first step is %s, want a lookup", step)
			}
			test.lookup(w)

			got := w.advance().Delegation.Status.Delivery.MessageID

			if got != test.wantMessageID {
				t.Errorf("the retry has the messageId %s, want %s", got, test.wantMessageID)
			}
		})
	}
}
