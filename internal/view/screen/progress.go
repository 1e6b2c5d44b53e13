// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// resultColumns is how much of the main result a line shows.
const resultColumns = 60

// Progress returns one line about a Delegation. It has no time, so that callers can skip equal lines.
func Progress(d *v1alpha1.Delegation, namespaces bool) string {
	text := cmp.Or(activity(d), join(": ", distinctReason(d), state.Message(d)))
	if state.IsSentAfterWait(d) {
		text = "" // the status still describes the wait
	}
	line := fmt.Sprintf("%-24s  %-13s  %s", formatName(d, namespaces), state.Label(d), textutil.CleanLine(text))

	return strings.TrimSpace(line)
}

// ProgressGrounds returns the indented lines that follow [Progress] while a question is open, each after a line break.
func ProgressGrounds(d *v1alpha1.Delegation) string {
	if !state.HasOpenQuestion(d) {
		return ""
	}

	var out strings.Builder
	for _, line := range GroundsOf(d).Lines() {
		out.WriteString("\n  " + line)
	}
	return out.String()
}

// CountPhases returns a line such as "45 of 50 finished: 40 Completed, 5 Failed, 5 Working".
func CountPhases(list []*v1alpha1.Delegation) string {
	finished := 0
	byPhase := map[string]int{}
	for _, d := range list {
		byPhase[state.Label(d)]++
		if record.IsFinished(d) {
			finished++
		}
	}

	var counts []string
	for _, phase := range slices.Sorted(maps.Keys(byPhase)) {
		counts = append(counts, fmt.Sprintf("%d %s", byPhase[phase], phase))
	}

	return join(": ", fmt.Sprintf("%d of %d finished", finished, len(list)), strings.Join(counts, ", "))
}

// Summary lists the Delegations that didn't complete, with their reasons. It is empty if all completed.
func Summary(list []*v1alpha1.Delegation, namespaces bool) string {
	var rows [][]string
	for _, d := range list {
		if state.ExitCode(d) != state.Done {
			text := cmp.Or(activity(d), state.Message(d), distinctReason(d))
			rows = append(rows, []string{"", formatName(d, namespaces), state.Label(d), text})
		}
	}

	if len(rows) == 0 {
		return ""
	}

	return fmt.Sprintf("%d of %d did not complete:\n%s", len(rows), len(list), Table(rows))
}

// activity returns the question, the result or the agent's status message. It is empty if the Ready condition explains
// the phase better.
func activity(d *v1alpha1.Delegation) string {
	status := &d.Status
	switch {
	case state.IsBlocked(d), state.IsMarkedDone(d), state.IsResultMissing(d), state.HasStartedTask(d):
		return ""
	case record.IsRetryPending(d):
		return "a retry is requested"
	case state.HasPendingReply(d):
		return "waiting for the outcome of reply " + state.Claim(d).Name
	case state.Claim(d) != nil && state.Claim(d).CancelsTask:
		return "rejected by reply " + state.Claim(d).Name
	case state.Claim(d) != nil && state.Claim(d).Unconfirmed:
		return "reply " + state.Claim(d).Name + " is marked as done"
	case state.Claim(d) != nil:
		return "has the reply " + state.Claim(d).Name
	case state.HasRepeatedQuestion(d):
		return "still asks after a reply, so another may repeat the work: " + status.Question
	case state.IsAsking(d) && status.Delivery.Retry > 0:
		return "asks in a retry: " + cmp.Or(status.Question, "(no text)")
	case state.IsAsking(d):
		return "asks: " + cmp.Or(status.Question, "(no text)")
	case status.Phase == v1alpha1.PhaseCompleted:
		return join("; ", state.CompletionCaveat(d), describeCompletion(d))
	case distinctReason(d) == "": // the agent reported this phase
		return state.StatusMessage(d)
	}

	return ""
}

func describeCompletion(d *v1alpha1.Delegation) string {
	status := &d.Status
	switch {
	case status.Result.Preview != "":
		firstLine, _, _ := strings.Cut(strings.TrimSpace(status.Result.Preview), "\n")
		return "result: " + Line(firstLine, resultColumns)
	case status.HasExpired():
		return "results expired"
	case len(status.Artifacts) > 0:
		return Count(len(status.Artifacts), "artifact")
	case d.IsUnsentRejection():
		return join(" from ", "rejection", d.Spec.Author) + " cancels the task: " + describeMessage(d)
	case d.Spec.Continues != nil: // the text comes last, so that it can't imitate the author
		return join(" from ", "accepted", d.Spec.Author) + ": " + describeMessage(d)
	}

	return state.StatusMessage(d)
}

// distinctReason returns the reason of the Ready condition, unless it adds nothing to the label.
func distinctReason(d *v1alpha1.Delegation) string {
	reason := d.Status.Reason()
	// These two reasons also cover the Submitted and AuthRequired phases, which are more specific.
	isImplied := reason == v1alpha1.ReasonWorking || reason == v1alpha1.ReasonInputRequired
	if isImplied || string(reason) == state.Label(d) || record.IsRetryPending(d) {
		return ""
	}

	return string(reason)
}
