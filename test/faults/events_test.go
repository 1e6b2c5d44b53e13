// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// Each event is delivered twice concurrently, and again after it has finished. Before that, every tenth Delegation is
// deleted, so only its messageId can prevent a second task.
func TestRedeliveredEventsMakeOneTaskEachDespiteCrashes(t *testing.T) {
	t.Parallel()
	events, kills := 30, 2
	if *full {
		events, kills = 1000, 10
	}
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(3 * time.Second).Build())
	name := func(i int) string { return fmt.Sprintf("event-%d", i) }
	deliver := func(i int) {
		d := s.Reconciliation(name(i)).MessageID(name(i)).Build()
		if err := client.IgnoreAlreadyExists(s.Client.Create(t.Context(), d)); err != nil {
			t.Errorf("deliver %s: %v", d.Name, err)
		}
	}

	var deliveries sync.WaitGroup
	defer deliveries.Wait()
	batch := events / kills
	for first := 0; first < events; first += batch {
		manager := s.StartManager()
		for i := first; i < first+batch; i++ {
			deliveries.Go(func() { deliver(i) })
			deliveries.Go(func() { deliver(i) })
		}
		agent.AwaitReceived(name(first), 1)
		manager.Kill()
		deliveries.Wait()
	}
	s.StartManager()
	for i := range events {
		if d := s.AwaitPhase(name(i), v1alpha1.PhaseCompleted); i%10 == 0 {
			s.Delete(d)
		}
	}
	for i := range events {
		if i%10 == 0 {
			s.AwaitGone(s.Delegation(name(i)).Build())
		}
		deliver(i)
	}

	bound := map[string]string{}
	for i := range events {
		bound[name(i)] = s.AwaitPhase(name(i), v1alpha1.PhaseCompleted).Status.TaskID
	}
	tasks, requests := 0, 0
	for id, r := range agent.Ledger() {
		tasks, requests = tasks+r.Accepted, requests+r.Received
		if len(r.TaskIDs) != 1 || r.TaskIDs[0] != bound[id] {
			t.Errorf("%s; want only the Delegation's task %q", r, bound[id])
		}
	}
	if tasks != events {
		t.Errorf("%d tasks; want %d", tasks, events)
	}
	t.Logf("%d events, %d kills: %d requests, %d tasks", events, kills, requests, tasks)
}

func TestEventRecipesMakeOneTaskEvenAfterDeletion(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/events.md")
	if err != nil {
		t.Fatal(err)
	}
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	s.Create(s.RemoteAgent(agent.URL).Named("finance").Build())
	s.StartManager()
	const text = "$(false)\"\nsuspend: true"
	env := fmt.Sprintf(`EVENT_ID='A/1; x' GITHUB_REPOSITORY_ID=1 GITHUB_RUN_ID=2 TEXT='%s'; `, text)
	for _, recipe := range regexp.MustCompile("name=[^`]+").FindAllString(string(page), -1) {
		_, name, _ := strings.Cut(strings.Fields(s.Shell(env + recipe))[0], "/")
		redeliver := func() *v1alpha1.Delegation {
			s.Shell(env + recipe)
			return s.Await(name, "a task", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
		}
		if got := s.Shell("kubectl get delegation " + name + " -o jsonpath={.spec.message.parts[0].text}"); got != text {
			t.Errorf("text = %q; want %q", got, text)
		}
		d := redeliver()
		s.Delete(d)
		s.AwaitGone(d)
		redeliver()
		agent.Require(name, 1, 1)
	}
	if n := len(agent.Ledger()); n != 2 {
		t.Errorf("%d messages; want one for each of 2 recipes", n)
	}
}
