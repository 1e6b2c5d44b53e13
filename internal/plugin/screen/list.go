// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// maxReason is the width of the column REASON. tree and watch show more.
const maxReason = 72

// List is the table of Delegations, with what to do about each.
func List(prompt state.Prompt, list []*v1alpha1.Delegation, namespaces bool, now time.Time) string {
	first := 1
	if namespaces {
		first = 0
	}
	rows := [][]string{[]string{"NAMESPACE", "NAME", "AGENT", "PHASE", "AGE", "REASON", "NEXT"}[first:]}
	for _, d := range list {
		rows = append(rows, []string{
			d.Namespace, d.Name, nameAgent(d), state.Phase(d), duration.HumanDuration(now.Sub(d.CreationTimestamp.Time)),
			Line(cmp.Or(explainPhase(d), "-"), maxReason), state.SuggestCommand(prompt, d),
		}[first:])
	}
	return Table(rows)
}

// Artifacts is the table of a Delegation's results.
func Artifacts(entries []v1alpha1.ArtifactStatus) string {
	rows := [][]string{{"NAME", "SIZE", "MEDIA TYPE", "WHERE", "ID"}}
	for _, a := range entries {
		rows = append(rows, []string{a.Name, cmp.Or(Size(a.Size), "-"), cmp.Or(a.MediaType, "-"), locateContent(a),
			cmp.Or(a.ArtifactID, "-")})
	}
	return Table(rows)
}

// locateContent says where the content of an artifact is.
func locateContent(a v1alpha1.ArtifactStatus) string {
	switch {
	case a.Truncated:
		return "incomplete"
	case a.Text != "":
		return "status"
	case a.ConfigMapRef != nil:
		return "ConfigMap " + a.ConfigMapRef.Name
	case len(a.Chunks) > 0:
		return "ConfigMaps, " + Count(len(a.Chunks), "chunk")
	case a.URL != "":
		return a.URL
	}
	return "empty"
}

func nameAgent(d *v1alpha1.Delegation) string {
	return strings.TrimPrefix(d.AgentKey().String(), d.Namespace+"/")
}

// Progress returns one line about a Delegation. It has no elapsed time, so that callers can skip equal lines.
func Progress(d *v1alpha1.Delegation, namespaces bool) string {
	return strings.TrimSpace(fmt.Sprintf("%-24s  %-13s  %s", formatName(d, namespaces), state.Phase(d),
		agent.CleanLine(describeProgress(d))))
}

// Live returns the line with the elapsed time, cut to the terminal's width.
func Live(d *v1alpha1.Delegation, namespaces bool, now time.Time, columns int) string {
	elapsed := ptr.Deref(d.Status.CompletionTime, metav1.NewTime(now)).Sub(d.CreationTimestamp.Time)
	return cut(fmt.Sprintf("%-24s  %-13s  %5s  %s", formatName(d, namespaces), state.Phase(d),
		duration.HumanDuration(elapsed), agent.CleanLine(describeProgress(d))), columns)
}

func formatName(d *v1alpha1.Delegation, namespaces bool) string {
	if namespaces {
		return d.Namespace + "/" + d.Name
	}
	return d.Name
}

// describeProgress returns the text after the phase.
func describeProgress(d *v1alpha1.Delegation) string {
	switch st := &d.Status; {
	case st.Phase == v1alpha1.PhaseSending && st.Attempts > 1:
		return join(": ", fmt.Sprintf("%s, attempt %d", state.Ready(d).Reason, st.Attempts), st.LastError)
	case st.Phase == v1alpha1.PhaseSending:
		return join(": ", state.Ready(d).Reason, st.LastError)
	case state.IsAsking(d) && st.AnsweredBy != nil && !state.HasOpenQuestion(d):
		return "has the reply " + st.AnsweredBy.Name
	case state.IsAsking(d):
		return "asks: " + cmp.Or(st.Question, "(no text)")
	case st.Phase == v1alpha1.PhaseSubmitted, st.Phase == v1alpha1.PhaseWorking:
		return cmp.Or(findReason(d), st.StateMessage, "task "+st.TaskID)
	case st.Phase != v1alpha1.PhaseCompleted:
		return join(": ", findReason(d), findMessage(d))
	case len(st.Artifacts) > 0:
		return Count(len(st.Artifacts), "artifact")
	case st.Reply != "":
		return "response: " + st.Reply
	}
	return d.Status.StateMessage
}

// explainPhase says in words why a Delegation is in its phase.
func explainPhase(d *v1alpha1.Delegation) string {
	message, _, _ := strings.Cut(findMessage(d), "; to remove it: ")
	switch {
	case state.IsBlocked(d), d.Status.Phase == v1alpha1.PhaseUnknown:
	case d.Status.Phase == v1alpha1.PhaseCompleted, state.IsAsking(d):
		return describeProgress(d)
	case findReason(d) == "", message == "": // the agent reported this state
		message = cmp.Or(d.Status.StateMessage, message)
	}
	return cmp.Or(message, state.Ready(d).Reason)
}

// Summary lists the Delegations that didn't complete, with their reasons; empty if all completed.
func Summary(list []*v1alpha1.Delegation, namespaces bool) string {
	var rows [][]string
	for _, d := range list {
		if d.Status.Phase != v1alpha1.PhaseCompleted {
			rows = append(rows, []string{"", formatName(d, namespaces), state.Phase(d), explainPhase(d)})
		}
	}
	if len(rows) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d did not complete:\n%s", len(rows), len(list), Table(rows))
}

// findReason returns the reason of the condition Ready, unless it repeats the phase.
func findReason(d *v1alpha1.Delegation) string {
	if reason := state.Ready(d).Reason; reason != string(d.Status.Phase) {
		return reason
	}
	return ""
}

// findMessage returns the message of the condition Ready. For Unknown it leaves out the long commands.
func findMessage(d *v1alpha1.Delegation) string {
	message := state.Ready(d).Message
	if d.Status.Phase == v1alpha1.PhaseUnknown {
		message, _, _ = strings.Cut(message, ". ")
	}
	return message
}
