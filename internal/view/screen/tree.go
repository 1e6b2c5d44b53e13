// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Node is one Delegation in its conversation.
type Node struct {
	// Name is set even if the Delegation doesn't exist.
	Name       string
	Delegation *v1alpha1.Delegation
	// Parent names the node above; empty at the top.
	Parent string
	// Repeated says that the Delegation is in the tree already.
	Repeated bool
	// branch is the tree's drawing before the heading, and stem that before the lines below it.
	branch, stem string
}

// Conversation returns the named Delegation's conversation, each node before its follow-ups. all are the Delegations of
// one namespace.
func Conversation(all []*v1alpha1.Delegation, name string) (nodes []Node) {
	byName, followers := state.MapByName(all), map[string][]*v1alpha1.Delegation{}
	listTargets := func(d *v1alpha1.Delegation) []string {
		return slices.DeleteFunc(state.Targets(d), func(job string) bool { return state.IsForOtherJob(d, byName[job]) })
	}
	for _, d := range slices.SortedFunc(slices.Values(all), compareTurn) {
		for _, target := range listTargets(d) {
			followers[target] = append(followers[target], d)
		}
	}
	for seen := sets.New(name); ; seen.Insert(name) {
		targets := listTargets(byName[name])
		if len(targets) == 0 || seen.Has(targets[0]) { // in a cycle, any member is the top
			break
		}
		name = targets[0]
	}
	isPlaced := map[string]bool{}
	var add func(name, parent, branch, stem string)
	add = func(name, parent, branch, stem string) {
		d, below := byName[name].DeepCopy(), followers[name]
		if d != nil {
			if claim := state.Claim(d); claim != nil && claim.Time == nil &&
				!state.HasClaim(byName[claim.Name], claim) {
				d.Status.LatestQuestion().Reply = nil
			}
		}
		nodes = append(nodes,
			Node{Name: name, Parent: parent, Delegation: d, Repeated: isPlaced[name], branch: branch, stem: stem + "   "})
		isPlaced[name] = true
		if nodes[len(nodes)-1].Repeated || len(below) == 0 {
			return
		}
		nodes[len(nodes)-1].stem = stem + "│  "
		for _, follower := range below[:len(below)-1] {
			add(follower.Name, name, stem+"├─ ", stem+"│  ")
		}
		add(below[len(below)-1].Name, name, stem+"└─ ", stem+"   ")
	}
	add(name, "", "", "")
	return nodes
}

// compareTurn sorts replies before refinements, and then by age. Creation times have only seconds, and a task has its
// replies before it ends.
func compareTurn(a, b *v1alpha1.Delegation) int {
	return cmp.Or(cmp.Compare(min(len(a.Spec.Refines), 1), min(len(b.Spec.Refines), 1)), state.CompareAge(a, b))
}

// maxQuoted is how many columns of a message a tree shows.
const maxQuoted = 160

// Tree shows a conversation: each Delegation with its message and outcome, and its follow-ups below it.
func Tree(prompt state.Prompt, nodes []Node, now time.Time) string {
	var out strings.Builder
	for _, n := range nodes {
		out.WriteString(n.branch + formatHeading(n, now) + "\n")
		for _, line := range listFacts(prompt, n, now) {
			out.WriteString(n.stem + line + "\n")
		}
	}
	return out.String()
}

func formatHeading(n Node, now time.Time) string {
	d, text := n.Delegation, n.Name
	switch {
	case d == nil:
		return text + "  (not found)"
	case n.Parent != "" && d.Spec.Continues != nil:
		text = "continues: " + text
	case n.Parent != "":
		text = "refines: " + text
	}
	if n.Repeated {
		return text + "  (see above)"
	}
	text += "  " + state.Label(d)
	if reason := findReason(d); reason != "" {
		text += " (" + Line(reason, maxQuoted) + ")"
	}
	if !record.IsFinished(d) {
		text += ", " + duration.HumanDuration(state.Duration(d, now)) + " so far"
	}
	if n.Parent == "" {
		return text + "  at " + AgentName(d)
	}
	others := slices.DeleteFunc(state.Targets(d), func(name string) bool { return name == n.Parent })
	if len(others) > 0 {
		text += "  also refines " + strings.Join(others, ", ")
	}
	return text
}

// listFacts returns the lines below a heading. A reply has few, because the timeline of its job shows it.
func listFacts(prompt state.Prompt, n Node, now time.Time) []string {
	d := n.Delegation
	if d == nil || n.Repeated {
		return nil
	}
	lines := []string{"message   " + describeMessage(d)}
	add := func(label, text string) {
		if text != "" {
			lines = append(lines, fmt.Sprintf("%-9s %s", label, Line(text, maxQuoted)))
		}
	}
	if state.IsRoutineReply(d) && d.Status.Delivery.Resolution == nil {
		add("author", d.Spec.Author)
	} else {
		lines = append(lines, formatTimeline(Timeline(d), now)...)
	}
	add("response", findResponse(d))
	add("says", d.Status.StateMessage)
	if why := explainStop(d); why != "" {
		lines = append(lines, "why       "+textutil.CleanLine(why)) // uncut, since it may contain a command
	}
	for _, fact := range Metadata(d) {
		add("metadata", fact.Name+": "+fact.Value)
	}
	for _, a := range d.Status.Artifacts {
		if !results.IsMetadata(a) {
			add("artifact", join(", ", a.Name, Size(a.Size), locateContent(a)))
		}
	}
	if state.HasRepeatedQuestion(d) {
		add("warning", state.RepeatedQuestionWarning)
	} else if state.HasOpenQuestion(d) || d.Status.Phase == v1alpha1.PhaseUnknown {
		add("next", state.SuggestCommand(prompt, d))
	}
	return lines
}

func formatTimeline(events []Event, now time.Time) (lines []string) {
	for _, e := range events {
		at := "--:--:--"
		if !e.Time.IsZero() {
			at = Time(e.Time, now)
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s  %-8s %s", at, e.Label, e.Text)))
	}
	return lines
}

// explainStop returns the operator's words about a Delegation that doesn't simply run, ask or have its result.
func explainStop(d *v1alpha1.Delegation) string {
	if missing := state.DescribeMissingJobResults(d); missing != "" && record.IsFinished(d) {
		return missing
	}
	isStopped := slices.Contains([]string{"Pending", "Rejected", "Undelivered", "Unknown"}, state.Phase(d))
	if isStopped || state.IsBlocked(d) || findReason(d) != "" || record.CanRetry(d) && record.NeedsForce(d) {
		return findMessage(d)
	}
	return ""
}

// IsPlainText reports whether a part is a text and not a file.
func IsPlainText(p v1alpha1.Part) bool { return p.Text != nil && p.Filename == "" }

// DescribeConfirmation returns a reply in ADK's form as "approved" or "rejected: COMMENT"; empty for other messages.
func DescribeConfirmation(d *v1alpha1.Delegation) string {
	var data []string
	for _, p := range d.Spec.Message.Parts {
		if p.Data == nil || d.Spec.Continues == nil {
			return ""
		}
		data = append(data, string(p.Data.Raw))
	}
	decision := forms.ConfirmationSummary(strings.Join(data, " "))
	if metadata := d.Spec.Message.Metadata; decision != "" && metadata != nil {
		return join(": ", decision, gjson.GetBytes(metadata.Raw, "comment").Str)
	}
	return decision
}

// describeMessage returns the message's first text and the number of other parts.
func describeMessage(d *v1alpha1.Delegation) string {
	if decision := DescribeConfirmation(d); decision != "" {
		return "“" + Line(decision, maxQuoted) + "”"
	}
	parts := d.Spec.Message.Parts
	at := slices.IndexFunc(parts, IsPlainText)
	if at < 0 {
		return Count(len(parts), "part")
	}
	text := "“" + Line(*parts[at].Text, maxQuoted) + "”"
	if len(parts) > 1 {
		text += " and " + Count(len(parts)-1, "part")
	}
	return text
}

// TaskWarnings says if the task may be that of another message, and what has become of each duplicate task.
func TaskWarnings(d *v1alpha1.Delegation) []string {
	var warnings []string
	if state.HasUncomparedTask(d) {
		warnings = append(warnings, "the task is from an earlier Delegation, and the messages can't be compared")
	}
	for _, task := range d.Status.Delivery.Duplicates {
		warnings = append(warnings, "duplicate task "+task.TaskID+" "+describeDuplicate(task))
	}
	return warnings
}

func describeDuplicate(task v1alpha1.DuplicateTask) string {
	switch {
	case task.State == v1alpha1.TaskStateCompleted:
		return "has completed, so the work may have been done twice"
	case task.State == v1alpha1.TaskStateCanceled:
		return "was canceled"
	case task.State.Terminal():
		return "has ended without a result"
	case task.Cancellation == v1alpha1.CancellationAccepted:
		return "is being canceled"
	case task.Cancellation == v1alpha1.CancellationRefused:
		return "couldn't be canceled"
	}
	return "isn't canceled yet"
}

// QuoteReply returns what a job's status has of a reply's text, in quotation marks; empty if it has nothing.
func QuoteReply(r *v1alpha1.Reply) string {
	const maxPreview = 256 // the operator cuts between characters
	quote := ""
	if decision := forms.ConfirmationSummary(r.Preview); decision != "" && len(r.Preview) < maxPreview {
		quote = "“" + decision + "”"
	} else if len(r.Preview) > maxPreview-utf8.UTFMax {
		quote = "“" + r.Preview + "…”"
	} else if r.Preview != "" {
		quote = "“" + r.Preview + "”"
	}
	if r.HasMore {
		return join(" ", quote, "with metadata or files")
	}
	return quote
}
