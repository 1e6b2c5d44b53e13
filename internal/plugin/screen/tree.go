// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// maxQuoted is how many columns of a message a tree shows.
const maxQuoted = 160

// Tree shows a conversation: each Delegation with its message and outcome, and its follow-ups below it.
func Tree(prompt state.Prompt, root *Node) string {
	var out strings.Builder
	drawTree(&out, prompt, root, "", "")
	return out.String()
}

func drawTree(out *strings.Builder, prompt state.Prompt, n *Node, first, rest string) {
	out.WriteString(first + heading(n) + "\n")
	if n.Above {
		return
	}
	bar := "   "
	if len(n.Children) > 0 {
		bar = "│  "
	}
	for _, line := range facts(prompt, n) {
		out.WriteString(strings.TrimRight(rest+bar+line, " ") + "\n")
	}
	for i, child := range n.Children {
		if i == len(n.Children)-1 {
			drawTree(out, prompt, child, rest+"└─ ", rest+"   ")
		} else {
			drawTree(out, prompt, child, rest+"├─ ", rest+"│  ")
		}
	}
}

func heading(n *Node) string {
	text := ""
	if n.Relation != "" {
		text = n.Relation + ": "
	}
	text += n.Name
	switch {
	case n.Above:
		return text + "  (see above)"
	case n.Delegation == nil:
		return text + "  (not found)"
	}
	text += "  " + cmp.Or(string(n.Delegation.Status.Phase), "Pending")
	if reason := omitIfEqual(state.ReadyReason(n.Delegation), string(n.Delegation.Status.Phase)); reason != "" {
		text += " (" + Line(reason, maxQuoted) + ")"
	}
	if n.Relation == "" {
		text += "  at " + agentOf(n.Delegation)
	}
	if len(n.Also) > 0 {
		text += "  also refines " + strings.Join(n.Also, ", ")
	}
	return text
}

// facts are the lines below a heading.
func facts(prompt state.Prompt, n *Node) []string {
	d := n.Delegation
	if d == nil {
		return nil
	}
	lines := []string{"message   " + describeMessage(d)}
	add := func(label, text string) {
		if text != "" {
			lines = append(lines, fmt.Sprintf("%-9s %s", label, Line(text, maxQuoted)))
		}
	}
	add("author", d.Spec.Author)
	if !n.HasTaskAbove {
		add("task", d.Status.TaskID)
	}
	add("sent", describeDelivery(d))
	add("asks", d.Status.Question)
	if d.Status.Question == "" {
		add("asked", describeQuestion(d))
	} else if by := d.Status.AnsweredBy; by != nil && !state.HasOpenQuestion(d) {
		add("reply", by.Name)
	}
	add("response", d.Status.Reply)
	// Show the task's status message once, and not if it repeats the question.
	if !n.HasTaskAbove && d.Status.Question == "" {
		add("says", d.Status.StateMessage)
	}
	if why := describeStop(d); why != "" {
		// Don't cut this text: it may contain a command.
		lines = append(lines, "why       "+Line(why, maxDetail))
	}
	if !n.HasTaskAbove {
		for _, a := range d.Status.Artifacts {
			add("artifact", strings.Join(compact(a.Name, Size(a.Size), Where(a)), ", "))
		}
	}
	if state.HasOpenQuestion(d) && !n.HasTaskAbove || d.Status.Phase == v1alpha1.PhaseUnknown {
		add("next", state.SuggestCommand(prompt, d))
	}
	return lines
}

// describeMessage returns the message's first text and the number of other parts.
func describeMessage(d *v1alpha1.Delegation) string {
	text, more := "", 0
	for _, p := range d.Spec.Message.Parts {
		if p.Text != nil && p.Filename == "" && text == "" {
			text = Line(*p.Text, maxQuoted)
			continue
		}
		more++
	}
	switch {
	case text == "":
		return Count(more, "part", "parts")
	case more > 0:
		return fmt.Sprintf("“%s” and %s", text, Count(more, "part", "parts"))
	}
	return "“" + text + "”"
}

// describeDelivery says how the message reached the agent if the first attempt wasn't enough.
func describeDelivery(d *v1alpha1.Delegation) string {
	var facts []string
	if d.Status.Attempts > 1 {
		facts = append(facts, fmt.Sprintf("%d attempts", d.Status.Attempts))
	}
	if d.Status.RecoveredBy != "" {
		facts = append(facts, "recovered by "+string(d.Status.RecoveredBy))
	}
	for _, dup := range d.Status.Duplicates {
		facts = append(facts, "the agent made a second task of it: "+dup.TaskID)
	}
	return strings.Join(facts, ", ")
}

func describeQuestion(d *v1alpha1.Delegation) string {
	if d.Status.Interruptions == 0 || d.Spec.Continues != nil {
		return ""
	}
	text := Count(int(d.Status.Interruptions), "time", "times")
	if by := d.Status.AnsweredBy; by != nil {
		text += ", last reply " + by.Name
	}
	return text
}

// describeStop says why a message isn't at its agent.
func describeStop(d *v1alpha1.Delegation) string {
	switch d.Status.Phase {
	case v1alpha1.PhasePending, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered, "":
		return state.ReadyMessage(d)
	case v1alpha1.PhaseUnknown:
		return describeUnknown(d)
	}
	return ""
}

func compact(texts ...string) []string {
	var out []string
	for _, t := range texts {
		if t != "" {
			out = append(out, t)
		}
	}
	return out
}
