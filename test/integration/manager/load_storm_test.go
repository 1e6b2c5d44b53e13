// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var stormManager = flag.String("storm-manager", "", "the manager's program for TestStorm, such as one built with -race")

const (
	stormRounds = 12
	// stormRoundLength is how long the agents keep a fault. The test has to pass whatever happens in that time.
	stormRoundLength = 1500 * time.Millisecond
	// stormRoundsPerKill is the number of rounds after which the older manager is replaced.
	stormRoundsPerKill = 4
	stormResultPadding = 4000
)

// stormFaults are used in turn, one for each round.
var stormFaults = []harness.Switches{
	{},
	{DropResponses: true},
	{SendStatus: http.StatusTooManyRequests},
	{Stamp: true},
	{DropResponses: true},
	{SendStatus: http.StatusServiceUnavailable},
}

// TestStorm gives two managers retries, chains, competing replies, deletions and streams. Meanwhile it kills them, and
// the agents lose responses and refuse messages. No work may be done twice, and no manager may report a data race.
func TestStorm(t *testing.T) {
	if *stormManager == "" {
		t.Skip("make test-race runs the storm")
	}
	s := cluster.Space(t)
	s.ManagerBinary = *stormManager
	agents := startStormAgents(t, s)
	managers := []*harness.Process{s.StartManager(), s.StartManager()}
	defer func() { requireNoDataRace(t, managers) }()
	s.AwaitAgentReady(harness.AgentName)

	for round := range stormRound(stormRounds) {
		agents.setFault(stormFaults[int(round)%len(stormFaults)])
		round.createJobs(s)
		time.Sleep(stormRoundLength)

		createStormReplies(s)
		s.Delete(s.Get(round.job("deleted")))

		if (round+1)%stormRoundsPerKill == 0 {
			managers[len(managers)-2].Kill()
			managers = append(managers, s.StartManager())
		}
	}

	agents.setFault(harness.Switches{})
	replyUntilStormEnds(t, s)

	for round := range stormRound(stormRounds) {
		round.requireJobsDoneOnce(t, s, agents)
		round.requireRepliesMatchLedger(t, s, agents)
	}
}

type stormAgents struct {
	deduplicating *harness.ScriptedAgent
	// At listing, only a lookup can tell whether a message has arrived.
	listing   *harness.ScriptedAgent
	streaming *harness.Agent
}

// startStormAgents uses short attempts, so that those of a killed manager end soon. One that times out is just another fault.
func startStormAgents(t *testing.T, s *harness.Space) stormAgents {
	t.Helper()
	agents := stormAgents{
		deduplicating: harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true}),
		listing:       harness.StartScriptedAgent(t, harness.Switches{}),
		streaming:     harness.StartAgent(t, "--delay=2s"),
	}

	s.Create(
		s.RemoteAgent(agents.deduplicating.URL).Named("deduplicating").AttemptTimeout(shortAttempt).Deduplicates().Build(),
		provingAgent(s, agents.listing).Named("listing").Build(),
		s.RemoteAgent(agents.streaming.URL).AttemptTimeout(shortAttempt).Mode(v1alpha1.UpdatesAuto).Build(),
	)
	return agents
}

func (a stormAgents) setFault(fault harness.Switches) {
	deduplicating := fault
	deduplicating.Deduplicate = true
	a.deduplicating.Set(deduplicating)

	listing := fault
	listing.Stamp = false // without stable timestamps, a reply that got a 503 would rightly become Unknown
	a.listing.Set(listing)
}

// of returns the agent that gets the scripted jobs of a round.
func (a stormAgents) of(round stormRound) *harness.ScriptedAgent {
	if round.agentName() == "deduplicating" {
		return a.deduplicating
	}
	return a.listing
}

// stormRound is the number of a round.
type stormRound int

// job returns the name of one of the round's Delegations.
func (r stormRound) job(kind string) string { return fmt.Sprintf("%s-%d", kind, r) }

func (r stormRound) agentName() string {
	if r%2 == 0 {
		return "deduplicating"
	}
	return "listing"
}

// sourceFailures is how often the first job of the round's chain fails.
func (r stormRound) sourceFailures() int { return int(r) % 3 }

func (r stormRound) createJobs(s *harness.Space) {
	scripted := func(kind, script string) *harness.DelegationBuilder {
		return s.Script(r.job(kind), script).MessageID(r.job(kind)).Agent(r.agentName()).Retry(3, time.Second)
	}

	s.Create(
		scripted("source", fmt.Sprintf("fail=%d size=%d", r.sourceFailures(), stormResultPadding)).Build(),
		scripted("chained", "fail=1").ResultOf(r.job("source")).Build(),
		scripted("asking", "ask=1|2").Build(),
		scripted("deleted", "hold").Build(),
		s.Reconciliation(r.job("stream")).Build(),
	)
}

func (r stormRound) requireJobsDoneOnce(t *testing.T, s *harness.Space, agents stormAgents) {
	t.Helper()
	agent := agents.of(r)

	for kind, failures := range map[string]int{"source": r.sourceFailures(), "chained": 1, "asking": 0} {
		job := r.job(kind)
		s.AwaitPhase(job, v1alpha1.PhaseCompleted)
		messageIDs := []string{job, job + "-retry-1", job + "-retry-2"}
		agent.RequireTasks(job, messageIDs[:failures+1]...)
	}

	sourceMessageID := s.Get(r.job("source")).Status.Delivery.MessageID
	requireInput(t, agent, r.job("chained"), "result of "+sourceMessageID+strings.Repeat("x", stormResultPadding))

	tasks := agent.Tasks(r.job("deleted"))
	wasCanceled := len(tasks) == 1 && tasks[0].State == a2a.TaskStateCanceled
	if len(tasks) > 0 && !wasCanceled {
		t.Errorf("%s has the tasks %+v; want no task, or one canceled task", r.job("deleted"), tasks)
	}

	streamed := s.AwaitPhase(r.job("stream"), v1alpha1.PhaseCompleted)
	if record := agents.streaming.Record(streamed.Spec.MessageID); record.Accepted != 1 {
		t.Errorf("%s; want one task", record)
	}
}

// requireRepliesMatchLedger checks that exactly the accepted replies are Completed, and that each reached its question.
func (r stormRound) requireRepliesMatchLedger(t *testing.T, s *harness.Space, agents stormAgents) {
	t.Helper()
	job := r.job("asking")

	accepted := map[string]bool{}
	for _, reply := range agents.of(r).Ledger().Replies {
		accepted[reply.MessageID] = true
		if reply.Job == job && reply.Text != reply.Question {
			t.Errorf("reply %s reached the question %q; want %q", reply.MessageID, reply.Question, reply.Text)
		}
	}

	for _, d := range s.Delegations() {
		if d.Spec.Continues == nil || d.Spec.Continues.Name != job {
			continue
		}
		isAccepted := accepted[d.Spec.MessageID]
		isCompleted := d.Status.Phase == v1alpha1.PhaseCompleted
		if isCompleted != isAccepted {
			t.Errorf("%s has %s; want Completed to be %t, as at the agent", d.Name, harness.Describe(&d), isAccepted)
		}
	}
}

// createStormReplies lets two replies compete for each new question. A reply's text is the question that it is for.
func createStormReplies(s *harness.Space) {
	delegations := s.Delegations()
	exists := map[string]bool{}
	for _, d := range delegations {
		exists[d.Name] = true
	}

	for _, job := range delegations {
		question := job.Status.OpenQuestion()
		if question == nil || exists["anna-"+question.Digest] {
			continue
		}
		for _, user := range []string{"anna", "ben"} {
			s.Create(s.ReplyTo(user+"-"+question.Digest, job.Name, question.Digest, question.Preview).Agent(job.Spec.AgentRef.Name).Build())
		}
	}
}

// replyUntilStormEnds replies to new questions until every Delegation is finished or gone.
func replyUntilStormEnds(t *testing.T, s *harness.Space) {
	t.Helper()
	harness.Eventually(t, 2*harness.Patience, "all Delegations to finish", func(context.Context) (bool, string) {
		time.Sleep(time.Second) // frequent lists would slow the managers down
		createStormReplies(s)

		for _, d := range s.Delegations() {
			if !d.Status.Phase.Finished() || d.DeletionTimestamp != nil {
				return false, d.Name + ": " + harness.Describe(&d)
			}
		}
		return true, ""
	})
}

func requireNoDataRace(t *testing.T, managers []*harness.Process) {
	t.Helper()
	for _, manager := range managers {
		for _, marker := range []string{"WARNING: DATA RACE", "fatal error:", "panic"} {
			if _, report, found := strings.Cut(manager.Output(), marker); found {
				t.Errorf("a manager reported: %s%.4000s", marker, report)
			}
		}
	}
}
