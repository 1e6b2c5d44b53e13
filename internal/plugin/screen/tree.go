// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// Node is one Delegation in its conversation.
type Node struct {
	// Name is set even if the Delegation doesn't exist.
	Name       string
	Delegation *v1alpha1.Delegation
	// Parent names the node above; empty at the root.
	Parent string
	// HasTaskAbove says that the node above shows the task.
	HasTaskAbove bool
	// Children follow this one, the oldest first.
	Children []*Node
	// IsRepeated says that the Delegation is in the tree already.
	IsRepeated bool
}

// Conversation returns the root of the named Delegation's conversation. all are the Delegations of one namespace.
func Conversation(all []*v1alpha1.Delegation, name string) *Node {
	byName, followers := state.MapByName(all), map[string][]*v1alpha1.Delegation{}
	for _, d := range slices.SortedFunc(slices.Values(all), state.CompareAge) {
		for _, target := range listTargets(d) {
			followers[target] = append(followers[target], d)
		}
	}
	for seen := sets.New(name); ; seen.Insert(name) {
		targets := listTargets(byName[name])
		if len(targets) == 0 || seen.Has(targets[0]) { // in a cycle, any member is the root
			break
		}
		name = targets[0]
	}
	isPlaced := map[string]bool{}
	var build func(name, parent string) *Node
	build = func(name, parent string) *Node {
		d := byName[name].DeepCopy()
		n := &Node{Name: name, Parent: parent, Delegation: d, IsRepeated: isPlaced[name],
			HasTaskAbove: byName[parent] != nil && d.Spec.Continues != nil}
		if n.IsRepeated {
			return n
		}
		isPlaced[name] = true
		if d != nil && d.Status.AnsweredBy != nil && !state.HasClaim(byName[d.Status.AnsweredBy.Name], d.Status.AnsweredBy) {
			d.Status.AnsweredBy = nil
		}
		for _, follower := range followers[name] {
			n.Children = append(n.Children, build(follower.Name, name))
		}
		return n
	}
	return build(name, "")
}

// listTargets returns the names that a Delegation continues or refines.
func listTargets(d *v1alpha1.Delegation) (names []string) {
	if d == nil {
		return nil
	}
	if d.Spec.Continues != nil {
		return []string{d.Spec.Continues.Name}
	}
	for _, r := range d.Spec.Refines {
		names = append(names, r.Name)
	}
	return names
}

// maxQuoted is how many columns of a message a tree shows.
const maxQuoted = 160

// Tree shows a conversation: each Delegation with its message and outcome, and its follow-ups below it.
func Tree(prompt state.Prompt, root *Node) string {
	var out strings.Builder
	drawTree(&out, prompt, root, "", "")
	return out.String()
}

func drawTree(out *strings.Builder, prompt state.Prompt, n *Node, first, rest string) {
	out.WriteString(first + formatHeading(n) + "\n")
	if n.IsRepeated {
		return
	}
	bar := "   "
	if len(n.Children) > 0 {
		bar = "│  "
	}
	for _, line := range listFacts(prompt, n) {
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

func formatHeading(n *Node) string {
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
		return text + "  at " + nameAgent(d)
	}
	if others := slices.DeleteFunc(listTargets(d), func(name string) bool { return name == n.Parent }); len(others) > 0 {
		text += "  also refines " + strings.Join(others, ", ")
	}
	return text
}

// listFacts returns the lines below a heading.
func listFacts(prompt state.Prompt, n *Node) []string {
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
	isStopped := slices.Contains([]string{"Pending", "Rejected", "Undelivered", "Unknown"}, state.Phase(d))
	if why := findMessage(d); isStopped && why != "" {
		lines = append(lines, "why       "+agent.CleanLine(why)) // uncut, since it may contain a command
	}
	if !n.HasTaskAbove {
		for _, a := range d.Status.Artifacts {
			add("artifact", join(", ", a.Name, Size(a.Size), locateContent(a)))
		}
	}
	if state.HasOpenQuestion(d) && !n.HasTaskAbove || d.Status.Phase == v1alpha1.PhaseUnknown {
		add("next", state.SuggestCommand(prompt, d))
	}
	return lines
}

// IsPlainText reports whether a part is a text and not a file.
func IsPlainText(p v1alpha1.Part) bool { return p.Text != nil && p.Filename == "" }

// describeMessage returns the message's first text and the number of other parts.
func describeMessage(d *v1alpha1.Delegation) string {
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
	text := Count(int(d.Status.Interruptions), "time")
	if by := d.Status.AnsweredBy; by != nil {
		text += ", last reply " + by.Name
	}
	return text
}
