// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A user decides about an unknown outcome repeatedly, and each decision is about the latest attempt.
func TestResolve(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=2")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Lookup(v1alpha1.LookupNone, time.Second).Build(), s.Question("x").MessageID("m-1").Build())
	w := newScreens(t, s)
	w.run("unknown", 4, "watch", "x")
	w.run("resolve", 0, "resolve", "x", "--resend")
	s.Await("x", "to be Unknown again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseUnknown && d.Status.Attempts == 2
	})
	expectOutput(t, s, "resolve x --adopt no-such-task", 1, "x isn't resolved: the agent didn't return task no-such-task")
	task := agent.Record("m-1").TaskIDs[1]
	if ran := s.Plugin("", "resolve", "x", "--adopt", task); ran.Code != 0 {
		t.Fatalf("%+v", ran)
	}
	d := s.AwaitPhase("x", v1alpha1.PhaseInputRequired)
	if st := d.Status.Delivery.Resolution; d.Status.TaskID != task || st == nil || st.Attempt != 2 || st.Author == "" {
		t.Errorf("%+v", d.Status)
	}
	agent.Require("m-1", 2, 2)

	if ran := s.Plugin("", "cancel", "x", "-o", "name"); ran.Stdout != "delegation.a2a.delegation.dev/x\n" {
		t.Errorf("%+v", ran)
	}
	if ran := s.Plugin("", "watch", "x"); ran.Code != 2 || !strings.Contains(ran.Stdout, "Canceled") {
		t.Errorf("%+v", ran)
	}
	if ran := s.Plugin("", "cancel", "x"); ran.Code != 0 || !strings.Contains(ran.Stderr, "nothing to cancel") {
		t.Errorf("%+v", ran)
	}
	w.compare()
}

// The agent was corrected, not the RemoteAgent, so only a user can have the message sent again.
func TestResolveResendsAfterWrongEndpoint(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{NoSend: true, NoList: true})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Endpoint(agent.URL).Build(), s.Delegation("x").Build())
	s.AwaitReason("x", v1alpha1.ReasonWrongEndpoint)
	agent.Set(harness.Switches{Script: "now", NoList: true})
	if ran := s.Plugin("", "resolve", "x", "--abandon"); ran.Code != 1 || !strings.Contains(ran.Stderr, "kubectl delegation cancel x") {
		t.Errorf("%+v", ran)
	}
	if ran := s.Plugin("", "resolve", "x", "--resend"); ran.Code != 0 {
		t.Fatalf("%+v", ran)
	}
	s.AwaitPhase("x", v1alpha1.PhaseCompleted)
}

func TestJobMarkedAsDoneHasAnAuthorAndANoteInsteadOfResults(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(s.Script("x", "hold").Build(), s.Script("y", "hold").Build(), s.Script("z", "hold").Build())
	for _, name := range []string{"x", "y", "z"} {
		s.AwaitPhase(name, v1alpha1.PhaseWorking)
	}
	expectOutput(t, s, "resolve x --done --note paid", 0, "x resolved", "doesn't cancel task")
	const missing = "there are no results, because the job was marked as done by admin: paid"
	for _, command := range []string{"watch x", "artifacts x", "describe x"} {
		expectOutput(t, s, command, 0, missing)
	}
	p := startPage(t, s)
	p.expect("conversation/x", missing)
	p.expect("inbox/x", missing)

	expectOutput(t, s, "resolve x y z --abandon", 1, "x isn't resolved: the Delegation is Completed", "y resolved", "z resolved")
	expectOutput(t, s, "watch y", 2, "Abandoned abandoned by admin")
}

func TestResolveFailsIfNoManagerResponds(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("x").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1})
	expectOutput(t, s, "resolve x --done --timeout=1ms", 1, "the decision stays in its spec", "kubectl delegation check")
}
