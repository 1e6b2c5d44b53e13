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
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agent/forms"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Node is one Delegation in its conversation.
type Node struct {
	// Name is set even if the Delegation doesn't exist.
	Name       string
	Delegation *v1alpha1.Delegation
	// Parent names the node above; empty at the top.
	Parent string
	// IsRepeated says that the Delegation is in the tree already.
	IsRepeated bool
	// branch is the tree's drawing before the heading, and stem that before the lines below it.
	branch, stem string
}

// Conversation returns the named Delegation's conversation, each node before its follow-ups. all are the Delegations of
// one namespace.
func Conversation(all []*v1alpha1.Delegation, name string) (nodes []Node) {
	byName, followers := state.MapByName(all), map[string][]*v1alpha1.Delegation{}
	listTargets := func(d *v1alpha1.Delegation) []string {
		return slices.DeleteFunc(state.ListTargets(d), func(job string) bool { return state.IsForOtherJob(d, byName[job]) })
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
			if claim := state.FindClaim(d); claim != nil && claim.Time == nil &&
				!state.HasClaim(byName[claim.Name], claim) {
				d.Status.LatestQuestion().Reply = nil
			}
		}
		nodes = append(nodes,
			Node{Name: name, Parent: parent, Delegation: d, IsRepeated: isPlaced[name], branch: branch, stem: stem + "   "})
		isPlaced[name] = true
		if nodes[len(nodes)-1].IsRepeated || len(below) == 0 {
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
func Tree(prompt state.Prompt, nodes []Node) string {
	var out strings.Builder
	for _, n := range nodes {
		out.WriteString(n.branch + formatHeading(n) + "\n")
		for _, line := range listFacts(prompt, n) {
			out.WriteString(n.stem + line + "\n")
		}
	}
	return out.String()
}

func formatHeading(n Node) string {
	d, text := n.Delegation, n.Name
	switch {
	case d == nil:
		return text + "  (not found)"
	case n.Parent != "" && d.Spec.Continues != nil:
		text = "continues: " + text
	case n.Parent != "":
		text = "refines: " + text
	}
	if n.IsRepeated {
		return text + "  (see above)"
	}
	text += "  " + state.Phase(d)
	if reason := findReason(d); reason != "" {
		text += " (" + Line(reason, maxQuoted) + ")"
	}
	if n.Parent == "" {
		return text + "  at " + NameAgent(d)
	}
	others := slices.DeleteFunc(state.ListTargets(d), func(name string) bool { return name == n.Parent })
	if len(others) > 0 {
		text += "  also refines " + strings.Join(others, ", ")
	}
	return text
}

// listFacts returns the lines below a heading.
func listFacts(prompt state.Prompt, n Node) []string {
	d := n.Delegation
	if d == nil || n.IsRepeated {
		return nil
	}
	lines := []string{"message   " + describeMessage(d)}
	add := func(label, text string) {
		if text != "" {
			lines = append(lines, fmt.Sprintf("%-9s %s", label, Line(text, maxQuoted)))
		}
	}
	add("author", d.Spec.Author)
	for _, earlier := range d.Status.RetryHistory {
		add("earlier", DescribeRetryRecord(earlier))
	}
	if d.Spec.Continues == nil {
		add("task", d.Status.TaskID)
	}
	add("sent", describeDelivery(d))
	for _, decision := range ListDecisions(d) {
		lines = append(lines, "decided   "+decision)
	}
	lines = append(lines, listQuestions(d)...)
	add("response", findResponse(d))
	add("says", d.Status.StateMessage)
	isStopped := slices.Contains([]string{"Pending", "Rejected", "Undelivered", "Unknown"}, state.Phase(d))
	if why := findMessage(d); (isStopped || state.IsBlocked(d)) && why != "" {
		lines = append(lines, "why       "+agent.CleanLine(why)) // uncut, since it may contain a command
	}
	if state.IsMarkedDone(d) {
		add("missing", state.DescribeMissingJobResults(d))
	}
	for _, a := range d.Status.Artifacts {
		add("artifact", join(", ", a.Name, Size(a.Size), locateContent(a)))
	}
	if state.HasOpenQuestion(d) || d.Status.Phase == v1alpha1.PhaseUnknown {
		add("next", state.SuggestCommand(prompt, d))
	}
	return lines
}

// DescribeRetryRecord says how a job had ended before a retry.
func DescribeRetryRecord(r v1alpha1.RetryRecord) string {
	if r.TaskID == "" {
		return string(r.Reason) + ", without a task"
	}
	return string(r.Reason) + ", task " + r.TaskID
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
	decision := forms.DescribeConfirmation(strings.Join(data, " "))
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

// describeDelivery says how the message reached the agent if the first attempt wasn't enough.
func describeDelivery(d *v1alpha1.Delegation) string {
	var facts []string
	if d.Status.Attempts > d.Status.Delivery.Retry+1 { // the attempts count on across retries
		facts = append(facts, fmt.Sprintf("%d attempts", d.Status.Attempts))
	}
	if d.Status.RecoveredBy != "" {
		facts = append(facts, "recovered by "+string(d.Status.RecoveredBy))
	}
	return strings.Join(append(facts, ListTaskWarnings(d)...), ", ")
}

// ListTaskWarnings says if the task may be that of another message, and what has become of each duplicate task.
func ListTaskWarnings(d *v1alpha1.Delegation) []string {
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

// listQuestions returns the lines of each question and its reply. They come from the job's status, because a reply's
// Delegation can be deleted, and another can take its name. They aren't cut, since a question comes at a text's end.
func listQuestions(d *v1alpha1.Delegation) (lines []string) {
	for i, q := range d.Status.Questions {
		if i == len(d.Status.Questions)-1 && d.Status.Question != "" {
			lines = append(lines, "asks      "+joinLines(d.Status.Question))
		} else if q.HasExpired() {
			lines = append(lines, fmt.Sprintf("asked     %d: (expired)", q.Number))
		} else {
			lines = append(lines, fmt.Sprintf("asked     %d: %s", q.Number, cmp.Or(joinLines(q.Preview), "(no text)")))
		}
		if q.Reply != nil {
			lines = append(lines, "reply     "+describeReply(q.Reply))
		}
	}
	return lines
}

// describeReply puts the reply's text last, so that the text can't imitate the author or the time.
func describeReply(r *v1alpha1.Reply) string {
	acceptance := "not confirmed by the agent"
	if r.Time != nil {
		acceptance = "accepted " + formatTime(r.Time.Time)
	}
	return joinLines(join(": ", fmt.Sprintf("%s by %s, %s", r.Name, nameUser(r.Author), acceptance), QuoteReply(r)))
}

// QuoteReply returns what a job's status has of a reply's text, in quotation marks; empty if it has nothing.
func QuoteReply(r *v1alpha1.Reply) string {
	const maxPreview = 256 // the operator cuts between characters
	quote := ""
	if decision := forms.DescribeConfirmation(r.Preview); decision != "" && len(r.Preview) < maxPreview {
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

// ListDecisions says who made the latest resolution and retry request that the operator carried out. It doesn't
// read the spec, which may have changed since.
func ListDecisions(d *v1alpha1.Delegation) (lines []string) {
	if done := d.Status.Delivery.Resolution; done != nil {
		text := fmt.Sprintf("%s chose %s for attempt %d, %s", nameUser(done.Author), done.Action, done.Attempt,
			join(", task ", formatTime(done.Time.Time), done.TaskID))
		lines = append(lines, joinLines(join(": ", text, done.Note)))
	}
	journal := record.Read(d)
	if journal.Retry.Request > 0 {
		text := nameUser(journal.Retry.Author) + " requested a retry"
		if journal.Retry.IsRequested { // otherwise the time is that of a later, automatic retry
			text += ", " + formatTime(journal.Retry.Started)
		}
		lines = append(lines, joinLines(text))
	}
	return lines
}

func nameUser(author string) string { return cmp.Or(author, "an unnamed user") }

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
