// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// provingAgent begins a RemoteAgent whose lookup soon proves that a message hasn't arrived.
func provingAgent(s *harness.Space, agent *harness.ScriptedAgent) *harness.RemoteAgentBuilder {
	return s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupAuthoritative, shortSettle)
}

func TestDeadlineThatPassesWithoutAManagerEndsNoTask(t *testing.T) {
	t.Parallel()
	s, agent, manager := startScripted(t, harness.Switches{})
	jobs := []string{"in-time", "runaway"}
	for _, name := range jobs {
		job := s.Script(name, "hold").Build()
		job.Spec.ActiveDeadlineSeconds = new(int64(3600))
		s.Create(job)
		s.AwaitPhase(name, v1alpha1.PhaseWorking)
	}
	manager.Stop()
	agent.Release("in-time")
	yesterday := time.Now().Add(-24 * time.Hour).UTC().Format(time.RFC3339)
	for _, name := range jobs {
		s.Kubectl("patch", "delegation", name, "--subresource=status", "--type=merge",
			"-p", fmt.Sprintf(`{"status":{"startTime":%q}}`, yesterday))
	}
	s.StartManager()
	s.AwaitPhase("in-time", v1alpha1.PhaseCompleted)
	s.AwaitReason("runaway", v1alpha1.ReasonDeadlineExceeded)
	if state := agent.Tasks("runaway")[0].State; state != a2a.TaskStateCanceled {
		t.Errorf("the overdue task is in state %s; want it canceled", state)
	}
}

// After a 503 the message may have arrived. A copy would find that out, but it would also deliver the message.
func TestMessageThatIsWithdrawnDuringAnOutageIsNeverSent(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.Create(provingAgent(s, agent).Deduplicates().Build(),
		provingAgent(s, agent).Named("unsure").Lookup(v1alpha1.LookupBestEffort, shortSettle).Build(),
		s.Script("asks", "ask=Pay? now").Build(), s.Script("stopped", "ask=Pay? now").Build())
	manager := s.StartManager()
	s.AwaitQuestion("asks", 1)
	s.AwaitQuestion("stopped", 1)

	agent.Set(harness.Switches{Deduplicate: true, SendStatus: http.StatusServiceUnavailable})
	deleted, resend := s.Script("deleted", "now").Build(), s.Script("resend", "now").Agent("unsure").Build()
	resend.Spec.OnUnknown = v1alpha1.UnknownResend
	s.Create(deleted, resend, s.Script("canceled", "now").Build(),
		s.Reply("approval", "asks", "Yes").Build(), s.Reply("approval-of-stopped", "stopped", "Yes").Build())
	for _, name := range []string{"deleted", "resend", "canceled", "approval", "approval-of-stopped"} {
		s.AwaitAttempt(name)
	}
	manager.Stop() // so that no attempt from before the cancel is in flight when the outage ends
	for _, name := range []string{"canceled", "resend", "approval", "stopped"} {
		s.Patch(name, `{"spec":{"cancel":true}}`)
	}
	s.Delete(deleted)
	agent.Set(harness.Switches{Deduplicate: true})
	sent := agent.Ledger().Calls[harness.SendMessage]

	s.StartManager()
	for _, name := range []string{"canceled", "approval", "stopped"} {
		s.AwaitPhase(name, v1alpha1.PhaseCanceled)
	}
	s.AwaitPhase("resend", v1alpha1.PhaseUnknown)
	s.Await("approval-of-stopped", "to end", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase.Finished() || d.Status.Phase == v1alpha1.PhaseUnknown
	})
	s.AwaitGone(deleted)
	if n := agent.Ledger().Calls[harness.SendMessage] - sent; n != 0 {
		t.Errorf("the operator sent %d messages after they were withdrawn", n)
	}
}

func TestForbidScheduleContinuesAfterAnOutageBeyondTheDeliveryDeadline(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{NoList: true})
	agent.Down()
	o := s.Schedule("* * * * *", s.Script("report", "now").Build())
	o.Spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid
	s.Create(s.RemoteAgent(agent.URL).Endpoint(agent.URL+"/a2a").Build(), o)
	run, err := schedule.NewManualRun(o, "during-outage", "during-outage", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	run.Spec.DeliveryDeadline.Duration = 5 * time.Second
	s.Create(run)
	s.StartManager()
	s.AwaitPhase(run.Name, v1alpha1.PhaseUndelivered)
	agent.Up()
	s.AwaitSchedule(o.Name, "to complete the next run", func(o *v1alpha1.DelegationSchedule) bool {
		return o.Status.LastSuccessfulTime != nil
	})
}

func TestTimeToLiveOfASourceWaitsForTheJobThatNeedsItsResult(t *testing.T) {
	t.Parallel()
	s, _, _ := startScripted(t, harness.Switches{})
	next := harness.StartScriptedAgent(t, harness.Switches{})
	next.Down()
	s.AwaitManagerStart() // so that the attempt fails, and not a lookup
	source := s.Script("source", "size=5000").MessageID("m").Build()
	source.Spec.TTLSecondsAfterFinished = new(int32(0))
	s.Create(s.RemoteAgent(next.URL).Named("next").Endpoint(next.URL+"/a2a").Build(),
		s.Script("sink", "").Agent("next").ResultOf("source").Build(), source)
	s.AwaitAttempt("sink")
	s.Remains("source", quietPeriod, "exists", func(d *v1alpha1.Delegation) bool { return d.DeletionTimestamp == nil })
	next.Up()
	s.AwaitPhase("sink", v1alpha1.PhaseCompleted)
	requireInput(t, next, "sink", "result of m"+strings.Repeat("x", 5000))
	s.AwaitGone(source)
}

// futureResponse has a Date header that is four days ahead.
type futureResponse struct{ http.ResponseWriter }

func (w futureResponse) WriteHeader(status int) {
	w.Header().Set("Date", time.Now().UTC().AddDate(0, 0, 4).Format(http.TimeFormat))
	w.ResponseWriter.WriteHeader(status)
}

func (w futureResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestWrongDateOfTheAPIServerEndsNoWork(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(futureResponse{w}, r) })
	}))
	long := s.Script("long", "hold").DeliveryDeadline(24 * time.Hour).Build()
	long.Spec.ActiveDeadlineSeconds = new(int64(86400))
	s.Create(s.RemoteAgent(agent.URL).Build(), long)
	if start := s.AwaitPhase("long", v1alpha1.PhaseWorking).Status.StartTime; time.Until(start.Time) > time.Hour {
		t.Errorf("the task began at %s, which is in the future", start)
	}
	agent.Release("long")
	s.AwaitPhase("long", v1alpha1.PhaseCompleted)
}
