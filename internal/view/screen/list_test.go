// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestListHasNoGoodWordForABadState(t *testing.T) {
	queued := func(name string) *builder {
		return delegation(name, "").phase(v1alpha1.PhasePending, "Queued", "queued")
	}
	list := all(
		delegation("big", "").phase(v1alpha1.PhaseCompleted, "ResultMissing", "result incomplete: it is too large").
			with(func(s *v1alpha1.DelegationStatus) { s.Result.Preview = "Chapter 1" }),
		delegation("late", "").phase(v1alpha1.PhaseFailed, "DeadlineExceeded", "the job has passed its deadline"),
		delegation("held", "").phase(v1alpha1.PhasePending, "Suspended", "spec.suspend holds the message back"),
		queued("urgent").later(time.Second),
		queued("batch-1"),
		queued("batch-2"),
		delegation("unseen", ""),
	)

	now := noon.Add(time.Minute)
	golden(t, "list", List(list, ListOptions{JobsAhead: state.JobsAhead(list, now), Now: now}))
}

func TestManagerIsBlamedOnlyIfNothingExplainsTheWait(t *testing.T) {
	tests := map[string]struct {
		agentNamespace string
		// sendLasts is how long the attempt of another job at the agent stays open.
		sendLasts time.Duration
		after     time.Duration
		wantBlame bool
	}{
		"an open send explains the wait": {
			sendLasts: time.Minute,
			after:     20 * time.Second,
		},
		"a send past its deadline doesn't": {
			sendLasts: time.Second,
			after:     20 * time.Second,
			wantBlame: true,
		},
		"another namespace's agent explains a short wait": {
			agentNamespace: "platform",
			after:          20 * time.Second,
		},
		"another namespace's agent doesn't explain a long wait": {
			agentNamespace: "platform",
			after:          time.Minute,
			wantBlame:      true,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			list := all(delegation("waiting", ""), delegation("sending", ""))
			waiting := list[0]
			sending := list[1]
			waiting.Spec.AgentRef.Namespace = test.agentNamespace
			sending.Spec.Attempted = true
			attempt := &record.Attempt{Number: 1, First: noon, Started: noon, Deadline: noon.Add(test.sendLasts)}
			if err := record.SetJournal(sending, record.Journal{Attempt: attempt}); err != nil {
				t.Fatal(err)
			}
			now := noon.Add(test.after)

			table := List(list, ListOptions{JobsAhead: state.JobsAhead(list, now), Now: now})
			description := Describe(state.Prompt{}, waiting, list, 0, now)

			assert.Same(t, "the blame in the table", strings.Contains(table, "no manager"), test.wantBlame)
			assert.Same(t, "the blame in the description", strings.Contains(description, "no manager"), test.wantBlame)
		})
	}
}

func TestTextFitsTheTerminal(t *testing.T) {
	text := strings.Repeat("a few words ", 5) + strings.Repeat("語", 40) + " end"
	list := all(delegation("quarterly-report", text).phase(v1alpha1.PhaseFailed, "Failed", text).
		with(func(s *v1alpha1.DelegationStatus) { s.StateMessage = text }))

	for width := 40; width <= 100; width++ {
		table := List(list, ListOptions{Width: width, Now: noon})
		tree := formatTree(Conversation(list, "quarterly-report"), nil, width, noon)

		for line := range strings.SplitSeq(table+tree, "\n") {
			if displayWidth(line) > width {
				t.Errorf("%q is wider than %d columns", line, width)
			}
		}
		if !strings.Contains(table, "quarterly-report") || strings.Count(tree, "語") != 80 {
			t.Errorf("text is lost in %d columns:\n%s%s", width, table, tree)
		}
	}

	if table := List(list, ListOptions{Wide: true, Width: 80, Now: noon}); !strings.Contains(table, text) {
		t.Errorf("the wide table is cut:\n%s", table)
	}
}
