// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"slices"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// etcd is lost, and the manifests are applied to an empty cluster. An agent that deduplicates or keeps the history has
// the same tasks before and after. All cases share the two clusters, because a cluster is slow to start.
func TestRebuildFromGit(t *testing.T) {
	t.Parallel()
	c := newOwnedCluster(t)
	sites := make([]*site, len(rebuilds))
	for i, tc := range rebuilds {
		sites[i] = newSite(t, c.Space(t), tc)
	}

	manager := sites[0].space.StartManager("--namespaces", "")
	for _, site := range sites {
		site.finishWork()
	}
	manager.Stop()

	c.rebuild()
	for _, site := range sites {
		site.moveTo(c.Space(t))
	}
	sites[0].space.StartManager("--namespaces", "")

	for _, site := range sites {
		t.Run(site.name, func(t *testing.T) {
			for name, want := range site.want {
				requireOutcome(t, site.space.In(t), name, want)
			}
			site.requireLedger(t)
		})
	}
}

// A running task is found as well, and followed to its end.
func TestRebuildWhileATaskRuns(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--delay=10m")
	git := newRepository(t)
	git.commit(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("reconcile").MessageID("m-71").Build())
	git.apply(s)
	manager := s.StartManager()
	original := s.Await("reconcile", "to be bound", hasTask)
	manager.Kill()
	before := tasks(agent)

	wipe(t, s, original)
	git.apply(s)
	s.StartManager()

	rebuilt := s.Await("reconcile", "to be found", hasTask)
	requireNewObjectWithSameTask(t, original, rebuilt)
	if rebuilt.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("recoveredBy = %q; want %q", rebuilt.Status.RecoveredBy, v1alpha1.RecoveredByLookup)
	}
	requireTasks(t, agent, before)

	agent.CancelTask(original.Status.TaskID)
	s.AwaitPhase("reconcile", v1alpha1.PhaseCanceled)
}

// rebuild is one agent whose work is in Git.
type rebuild struct {
	name       string
	agentFlags []string
	// work is the content of the repository, except for the RemoteAgent.
	work func(*harness.Space) []client.Object
	// edit is a commit after the work was done.
	edit func(*v1alpha1.DelegationSpec)
	// want is the outcome of each Delegation in the new cluster.
	want map[string]outcome
	// wantReceived is how often the agent gets each known message from the new cluster.
	wantReceived map[string]int
	// wantNewTasks is how many tasks the new cluster starts.
	wantNewTasks int
}

var rebuilds = []rebuild{
	{
		name: "finds a conversation at an agent that deduplicates and keeps the history",
		work: conversation,
		want: map[string]outcome{"reconcile": found, "approve": found, "revise": found},
	},
	{
		name:       "finds a conversation at an agent that only keeps the history",
		agentFlags: []string{"--dedup=false"},
		work:       conversation,
		want:       map[string]outcome{"reconcile": found, "approve": found, "revise": found},
	},
	{
		name:         "sends the message again to an agent that only deduplicates",
		agentFlags:   []string{"--history=false"},
		work:         single,
		want:         map[string]outcome{"reconcile": completed},
		wantReceived: map[string]int{"m-71": 1},
	},
	{
		name:       "finds a conversation at an agent that has forgotten the messageId and keeps the history",
		agentFlags: []string{"--retention=1s"},
		work:       conversation,
		want:       map[string]outcome{"reconcile": found, "approve": found, "revise": found},
	},
	{
		name:       "sends no expired job to an agent that has forgotten the messageId",
		agentFlags: []string{"--retention=1s", "--history=false"},
		work:       single,
		edit:       expire,
		want:       map[string]outcome{"reconcile": undelivered},
	},
	{
		name:       "finds an expired job at an agent that only keeps the history",
		agentFlags: []string{"--dedup=false"},
		work:       single,
		edit:       expire,
		want:       map[string]outcome{"reconcile": found},
	},
	{
		name:       "sends nothing if the generated context has a task without history",
		agentFlags: []string{"--dedup=false", "--history=false"},
		work:       single,
		want:       map[string]outcome{"reconcile": undelivered},
	},
	// The guide warns of these two.
	{
		name:         "repeats a job without notAfter at an agent that keeps nothing",
		agentFlags:   []string{"--dedup=false", "--history=false"},
		work:         inOwnContext,
		want:         map[string]outcome{"reconcile": completed},
		wantReceived: map[string]int{"m-71": 1},
		wantNewTasks: 1,
	},
	{
		name:         "repeats a job without a messageId",
		work:         withoutMessageID,
		want:         map[string]outcome{"reconcile": completed},
		wantNewTasks: 1,
	},
}

// conversation is a job that asks a question, and a revision of its result.
func conversation(s *harness.Space) []client.Object {
	return []client.Object{
		s.Question("reconcile").MessageID("m-71").Build(),
		s.Refinement("revise", "reconcile", "Leave out bank fees").MessageID("m-73").Build(),
	}
}

// approval waits for the question of a conversation, and returns the reply to it.
func approval(s *harness.Space) client.Object {
	return s.Reply("approve", "reconcile", "Approve").Data(`{"approve":true}`).MessageID("m-72").Build()
}

func single(s *harness.Space) []client.Object {
	return []client.Object{s.Reconciliation("reconcile").MessageID("m-71").Build()}
}

func inOwnContext(s *harness.Space) []client.Object {
	d := s.Reconciliation("reconcile").MessageID("m-71").Build()
	d.Spec.ContextID = "september"
	return []client.Object{d}
}

func withoutMessageID(s *harness.Space) []client.Object {
	return []client.Object{s.Reconciliation("reconcile").Build()}
}

// site is the namespace, the agent and the repository of one rebuild.
type site struct {
	rebuild
	space *harness.Space
	agent *harness.Agent
	git   *repository
	// before is the agent's ledger when the first cluster is lost.
	before map[string]harness.Record
}

func newSite(t *testing.T, s *harness.Space, tc rebuild) *site {
	t.Helper()
	agent := harness.StartAgent(t, tc.agentFlags...)
	git := newRepository(t)

	// The card's retention applies, and an attempt has to be shorter.
	git.commit(append(tc.work(s), s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Build())...)
	git.apply(s)

	return &site{rebuild: tc, space: s, agent: agent, git: git}
}

// finishWork completes all Delegations in the first cluster.
func (s *site) finishWork() {
	if _, hasReply := s.want["approve"]; hasReply {
		s.git.commit(approval(s.space))
		s.git.apply(s.space)
	}
	for name := range s.want {
		s.space.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}

	if s.edit != nil {
		d := s.work(s.space)[0].(*v1alpha1.Delegation)
		s.edit(&d.Spec)
		s.git.commit(d)
		s.git.apply(s.space)
	}

	s.before = s.agent.Ledger()
}

// moveTo applies the repository to another cluster. The namespace keeps its name, because a generated contextId derives
// from that name.
func (s *site) moveTo(space *harness.Space) {
	space.Kubectl("create", "namespace", s.space.Namespace)
	space.Namespace = s.space.Namespace
	s.space = space

	s.git.apply(space)
}

// requireLedger checks what the agent has received from the new cluster.
func (s *site) requireLedger(t *testing.T) {
	t.Helper()
	newTasks := 0
	for id, now := range s.agent.Ledger() {
		was, isKnown := s.before[id]
		newTasks += now.Accepted - was.Accepted

		if s.wantNewTasks == 0 && !slices.Equal(was.TaskIDs, now.TaskIDs) {
			t.Errorf("message %s has the tasks %q; want %q as before", id, now.TaskIDs, was.TaskIDs)
		}
		if received := now.Received - was.Received; isKnown && received != s.wantReceived[id] {
			t.Errorf("message %s came %d times more; want %d", id, received, s.wantReceived[id])
		}
		if now.Bodies > 1 {
			t.Errorf("%s; want one body", now)
		}
	}

	if newTasks != s.wantNewTasks {
		t.Errorf("%d further tasks; want %d", newTasks, s.wantNewTasks)
	}
}
