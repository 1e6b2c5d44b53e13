// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestWritesPerDelegation counts the writes for a message without faults. A finished Delegation costs no write or call.
func TestWritesPerDelegation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		agent func(t *testing.T) string
		poll  time.Duration
		want  map[harness.Write]int
	}{
		{
			name: "a task: journal, bind, finish",
			// The task ends before the first poll, so the operator writes no intermediate state.
			agent: func(t *testing.T) string { return harness.StartAgent(t, "--delay=300ms").URL },
			// A shorter interval could add a poll on a busy machine.
			poll: 3 * time.Second,
			want: map[harness.Write]int{harness.AmendDelegation: 1, harness.UpdateStatus: 2},
		},
		{
			name:  "a task that is finished in the first response: journal, finish",
			agent: func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerCompletedTask) },
			poll:  200 * time.Millisecond,
			want:  map[harness.Write]int{harness.AmendDelegation: 1, harness.UpdateStatus: 1},
		},
		{
			name:  "a message without a task: journal, end in the journal, finish",
			agent: func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerMessage) },
			poll:  200 * time.Millisecond,
			want:  map[harness.Write]int{harness.AmendDelegation: 2, harness.UpdateStatus: 1},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			relay := harness.StartRelay(t, c.agent(t), nil)
			proxy := s.StartAPIProxy()
			s.StartManagerBehind(proxy)
			s.Create(s.RemoteAgent(relay.URL).Poll(c.poll, c.poll).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("d").MessageID("m-1").Build())
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			harness.Eventually(t, 5*time.Second, fmt.Sprintf("the writes %v", c.want), func(context.Context) (bool, string) {
				return maps.Equal(proxy.DelegationWrites(), c.want), fmt.Sprint(proxy.Writes())
			})
			requireQuiet(t, proxy, relay)
		})
	}
}

// requireQuiet requires a period without writes to Delegations and without calls to the agent.
func requireQuiet(t *testing.T, proxy *harness.APIProxy, relay *harness.Relay) {
	t.Helper()
	writes, calls := proxy.DelegationWrites(), relay.Calls()
	harness.Throughout(t, 3*time.Second, "no writes and no calls", func(context.Context) (bool, string) {
		w, c := proxy.DelegationWrites(), relay.Calls()
		return maps.Equal(w, writes) && maps.Equal(c, calls), fmt.Sprintf("writes %v after %v, calls %v after %v", w, writes, c, calls)
	})
}

// A poll of an unchanged task costs no write.
func TestUnchangedPollWritesNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy)
	s.Create(s.RemoteAgent(relay.URL).Poll(100*time.Millisecond, 100*time.Millisecond).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	// Only the first poll may change the status.
	awaitPolls(t, relay, 2)
	before := proxy.DelegationWrites()
	awaitPolls(t, relay, 12)
	if after := proxy.DelegationWrites(); !maps.Equal(before, after) {
		t.Errorf("writes to Delegations: %v; before ten polls at a task that did not change: %v", after, before)
	}
}

func awaitPolls(t *testing.T, relay *harness.Relay, n int) {
	t.Helper()
	harness.Eventually(t, harness.Patience, fmt.Sprintf("%d polls at the task", n), func(context.Context) (bool, string) {
		calls := relay.Calls()
		return calls["GetTask"] >= n, fmt.Sprint(calls)
	})
}

// A finished Delegation costs nothing when a new process reads it, nor when its agent changes.
func TestAFinishedDelegationIsLeftAlone(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	first := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	first.Stop()
	version := s.Get("d").ResourceVersion

	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy)
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "--patch", fmt.Sprintf(`{"spec":{"cardURL":%q}}`, relay.URL))
	s.AwaitAgentReady(harness.AgentName)
	// Once this Delegation completes, the manager has also seen the finished one.
	s.Create(s.Reconciliation("next").MessageID("m-2").Build())
	s.AwaitPhase("next", v1alpha1.PhaseCompleted)
	requireQuiet(t, proxy, relay)
	if got := s.Get("d").ResourceVersion; got != version {
		t.Errorf("the finished Delegation was written: resourceVersion %s, was %s", got, version)
	}
	agent.Require("m-1", 1, 1)
}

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
		s.RemoteAgent(agents[1].URL).Named("agent-1").AttemptTimeout(shortAttempt).
			Lookup(v1alpha1.LookupAuthoritative, shortConsistencyDelay).Build(),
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
