// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

func TestListHasNoGoodWordForABadState(t *testing.T) {
	queued := func(name string) *builder {
		return delegation(name, "").phase(v1alpha1.PhasePending, "Queued", "the job is queued")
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

	golden(t, "list", List(list, ListOptions{JobsAhead: state.JobsAhead(list), Now: noon.Add(time.Minute)}))
}

func TestTextFitsTheTerminal(t *testing.T) {
	text := strings.Repeat("a few words ", 5) + strings.Repeat("語", 40) + " end"
	list := all(delegation("quarterly-report", text).phase(v1alpha1.PhaseFailed, "Failed", "").
		with(func(s *v1alpha1.DelegationStatus) { s.StateMessage = text }))

	for width := 40; width <= 100; width++ {
		table := List(list, ListOptions{Width: width, Now: noon})
		tree := formatTree(Conversation(list, "quarterly-report"), width, noon)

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
