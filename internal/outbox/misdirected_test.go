// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// TestJournalAloneSendsNoReply checks that a journal reaches a task only if spec.continues leads to it. Otherwise a user who may create
// Delegations, but no replies, could reply with a forged journal.
func TestJournalAloneSendsNoReply(t *testing.T) {
	question := func(task string) *v1alpha1.Delegation {
		root := &v1alpha1.Delegation{}
		root.Namespace, root.Name, root.UID = "books", "other", "uid-other"
		root.Status = v1alpha1.DelegationStatus{TaskID: task, State: v1alpha1.TaskStateInputRequired, Phase: v1alpha1.PhaseInputRequired, Interruptions: 1}
		return root
	}
	for _, c := range []struct {
		name      string
		continues bool
		root      *v1alpha1.Delegation
		reaches   bool
	}{
		{name: "a journal alone doesn't reach the task"},
		{name: "a journal doesn't reach the task if spec.continues leads to another one", continues: true, root: question("t-other")},
		{name: "a journal doesn't reach the task if the continued Delegation was restored without it", continues: true, root: question("")},
		{name: "a journal reaches the task if spec.continues leads to it", continues: true, root: question("t-question"), reaches: true},
		{name: "a journal reaches the task if the continued Delegation was deleted", continues: true, reaches: true},
	} {
		for _, deduplicates := range []bool{false, true} {
			t.Run(c.name, func(t *testing.T) {
				w := newWorld().at(2*timeout + settle)
				if deduplicates {
					w.deduplicating()
				}
				before, d := start.Truncate(time.Microsecond), w.Delegation
				a := Attempt{Number: 1, Holder: "x", First: start, Started: start, Deadline: start.Add(timeout), Endpoint: w.Agent.Endpoint, Body: digest, Task: "t-question", Before: &before}
				if err := WriteJournal(d, a); err != nil {
					t.Fatal(err)
				}
				if c.continues {
					d.Spec.Continues, w.Related.Root = &v1alpha1.QuestionReference{Name: "other"}, c.root
				}
				if reaches := reachesTask(w); reaches != c.reaches {
					t.Errorf("deduplicates %t: the operator calls the agent: %t, want %t; the status is %+v", deduplicates, reaches, c.reaches, d.Status)
				}
			})
		}
	}
}

// reachesTask reports whether one of the next 8 steps calls the agent. A minute passes at each Wait.
func reachesTask(w *world) bool {
	for range 8 {
		switch a := Next(w.State).(type) {
		case Call:
			return true
		case Update:
			w.Delegation.Status = a.Status
		case Wait:
			w.Now = w.Now.Add(time.Minute)
		}
	}
	return false
}
