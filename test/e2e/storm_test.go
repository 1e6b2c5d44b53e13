// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

var stormManager = flag.String("storm-manager", "", "the manager's program for TestStorm, such as one built with -race")

const (
	stormRounds   = 12
	stormInterval = 1500 * time.Millisecond
)

// TestStorm gives two managers retries, chains, competing replies, deletions and streams. Meanwhile it kills them, and
// the agents lose responses and refuse messages. No work may be done twice, and no manager may report a data race.
func TestStorm(t *testing.T) {
	if *stormManager == "" {
		t.Skip("make test-race runs the storm")
	}
	s := cluster.Space(t)
	s.ManagerBinary = *stormManager
	// The first agent deduplicates. At the second one, only a lookup can tell whether a message has arrived.
	agents := []*harness.ScriptedAgent{
		harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true}), harness.StartScriptedAgent(t, harness.Switches{}),
	}
	streaming := harness.StartAgent(t, "--delay=2s")
	s.Create(
		s.RemoteAgent(agents[0].URL).Named("agent-0").AttemptTimeout(shortAttempt).Deduplicates().Build(),
		s.RemoteAgent(agents[1].URL).Named("agent-1").AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupAuthoritative, shortSettle).Build(),
		s.RemoteAgent(streaming.URL).AttemptTimeout(shortAttempt).Mode(v1alpha1.UpdatesAuto).Build(),
	)
	managers := []*harness.Process{s.StartManager(), s.StartManager()}
	defer func() { requireNoDataRace(t, managers) }()
	s.AwaitAgentReady(harness.AgentName)

	faults := []harness.Switches{
		{}, {DropResponses: true}, {SendStatus: http.StatusTooManyRequests}, {Stamp: true},
		{DropResponses: true}, {SendStatus: http.StatusServiceUnavailable},
	}
	setFault := func(fault harness.Switches) {
		deduplicating := fault
		deduplicating.Deduplicate = true
		agents[0].Set(deduplicating)
		fault.Stamp = false // without stable timestamps, a reply that got a 503 would rightly become Unknown
		agents[1].Set(fault)
	}
	for round := range stormRounds {
		setFault(faults[round%len(faults)])
		createStormJobs(s, round)
		time.Sleep(stormInterval)
		createStormReplies(s)
		s.Delete(s.Get(fmt.Sprint("deleted-", round)))
		if round%4 == 3 {
			managers[len(managers)-2].Kill()
			managers = append(managers, s.StartManager())
		}
	}
	setFault(harness.Switches{})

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
	for round := range stormRounds {
		requireStormJobsDoneOnce(t, s, agents[round%2], round)
		if record := streaming.Record(s.AwaitPhase(fmt.Sprint("stream-", round), v1alpha1.PhaseCompleted).Spec.MessageID); record.Accepted != 1 {
			t.Errorf("%s; want one task", record)
		}
	}
}

// createStormJobs creates the Delegations of one round. Their names end in its number.
func createStormJobs(s *harness.Space, round int) {
	name := func(kind string) string { return fmt.Sprint(kind, "-", round) }
	agent := fmt.Sprint("agent-", round%2)
	job := func(kind, script string) *harness.DelegationBuilder {
		return s.Script(name(kind), script).MessageID(name(kind)).Agent(agent).Retry(3, time.Second)
	}
	s.Create(
		job("source", fmt.Sprintf("fail=%d size=4000", round%3)).Build(),
		job("chained", "fail=1").Part(resultOf(name("source"), harness.ScriptedArtifact)).Build(),
		job("asking", "ask=1|2").Build(),
		job("deleted", "hold").Build(),
		s.Reconciliation(name("stream")).Build(),
	)
}

// createStormReplies lets two replies compete for each new question. A reply's text is the question that it is for.
func createStormReplies(s *harness.Space) {
	all := s.Delegations()
	for _, job := range all {
		q := job.Status.OpenQuestion()
		if q == nil || slices.ContainsFunc(all, func(d v1alpha1.Delegation) bool { return d.Name == "anna-"+q.Digest }) {
			continue
		}
		for _, prefix := range []string{"anna-", "ben-"} {
			s.Create(s.ReplyTo(prefix+q.Digest, job.Name, q.Digest, q.Preview).Agent(job.Spec.AgentRef.Name).Build())
		}
	}
}

func requireStormJobsDoneOnce(t *testing.T, s *harness.Space, agent *harness.ScriptedAgent, round int) {
	t.Helper()
	name := func(kind string) string { return fmt.Sprint(kind, "-", round) }
	for kind, failures := range map[string]int{"source": round % 3, "chained": 1, "asking": 0} {
		job := s.AwaitPhase(name(kind), v1alpha1.PhaseCompleted).Name
		agent.RequireTasks(job, []string{job, job + "-retry-1", job + "-retry-2"}[:failures+1]...)
	}
	requireInput(t, agent, name("chained"), "result of "+s.Get(name("source")).Status.Delivery.MessageID+strings.Repeat("x", 4000))
	if tasks := agent.Tasks(name("deleted")); len(tasks) > 1 || (len(tasks) == 1 && tasks[0].State != a2a.TaskStateCanceled) {
		t.Errorf("the deleted job has the tasks %+v; want no task, or one canceled task", tasks)
	}

	replies := agent.Ledger().Replies
	for _, d := range s.Delegations() {
		if d.Spec.Continues == nil || d.Spec.Continues.Name != name("asking") {
			continue
		}
		at := slices.IndexFunc(replies, func(r harness.AcceptedReply) bool { return r.MessageID == d.Spec.MessageID })
		if isAccepted := at >= 0; isAccepted != (d.Status.Phase == v1alpha1.PhaseCompleted) {
			t.Errorf("the agent accepted %s: %t; its status says %s", d.Name, isAccepted, harness.Describe(&d))
		}
	}
	for _, reply := range replies {
		if reply.Job == name("asking") && reply.Text != reply.Question {
			t.Errorf("a reply reached another question: %+v", reply)
		}
	}
}

func requireNoDataRace(t *testing.T, managers []*harness.Process) {
	t.Helper()
	for _, manager := range managers {
		for _, mark := range []string{"WARNING: DATA RACE", "fatal error:", "panic"} {
			if _, report, found := strings.Cut(manager.Output(), mark); found {
				t.Errorf("a manager reported: %s%.4000s", mark, report)
			}
		}
	}
}
