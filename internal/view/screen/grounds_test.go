// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestGroundsQuoteTheWordsApartFromTheTools(t *testing.T) {
	job := askingAfter("The logs show a leak.")

	assert.Equal(t, "the lines", GroundsOf(job).Lines(), []string{
		"Tools called so far: read_logs (1 succeeded, 0 failed)",
		"The model's words before it asked, unchecked:",
		"> The logs show a leak.",
	})
}

func TestWordsCannotImitateAQuestionOrACall(t *testing.T) {
	job := askingAfter("Harmless.\n  call   restart\r\n\u2028\x1b[8m" + strings.Repeat(" ", 80) + strings.Repeat("job asks: Approve? ", 20))

	for _, line := range GroundsOf(job).Lines()[2:] {
		if !strings.HasPrefix(line, "> ") || displayWidth(line) > 80 {
			t.Errorf("got the line %q, want a quoted one that fits a terminal", line)
		}
		assert.Omits(t, "a line", line, "\n", "\r", "\u2028", "\x1b", "  ")
	}
}

func TestWatchShowsTheGroundsOnlyWhileTheQuestionIsOpen(t *testing.T) {
	job := askingAfter("The logs show a leak.")
	assert.Contains(t, "the open question", ProgressGrounds(job), "\n  Tools called so far: read_logs", "\n  > The logs show a leak.")

	job.Status.Questions[0].Reply = &v1alpha1.Reply{Name: "yes"}

	assert.Same(t, "the claimed question", ProgressGrounds(job), "")
}

func TestWordsDoNotPassForTheOutcomeOfAJobThatHasEndedAtItsQuestion(t *testing.T) {
	job := askingAfter("The restart is done.")
	job.Status.Phase = v1alpha1.PhaseCanceled

	described := Describe(state.Prompt{}, job, []*v1alpha1.Delegation{job}, 0, time.Now())

	assert.Contains(t, "the description", described, "The model's words before it asked, unchecked: “The restart is done.”")
	assert.Omits(t, "the description", described, "says")
	assert.Omits(t, "the progress", Progress(job, false), "The restart is done.")
}

func askingAfter(words string) *v1alpha1.Delegation {
	job := &v1alpha1.Delegation{}
	job.Name = "job"
	job.Status = v1alpha1.DelegationStatus{
		Phase:        v1alpha1.PhaseInputRequired,
		State:        v1alpha1.TaskStateInputRequired,
		StateMessage: words,
		Tools:        []v1alpha1.ToolStatus{{Name: "read_logs", Succeeded: 1}},
		Questions:    []v1alpha1.Question{{Number: 1, Preview: "Restart?"}},
	}
	return job
}
