// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// Node is one Delegation in its conversation.
type Node struct {
	// Name is set even if the Delegation doesn't exist.
	Name       string
	Delegation *v1alpha1.Delegation
	// Relation to the node above: continues or refines; empty at the top.
	Relation string
	// HasTaskAbove says that the node above shows the task.
	HasTaskAbove bool
	// Also are the other Delegations that it refines.
	Also []string
	// Children follow this one, the oldest first.
	Children []*Node
	// Above says that the Delegation is in the tree already.
	Above bool
}

// Conversation returns the root of the named Delegation's conversation; nil if none has that name. all are the
// Delegations of one namespace. It clears their references to replies that were deleted or ended unaccepted.
func Conversation(all []v1alpha1.Delegation, name string) *Node {
	t := tree{byName: map[string]*v1alpha1.Delegation{}, followers: map[string][]*v1alpha1.Delegation{},
		placed: map[string]bool{}}
	for i := range all {
		d := &all[i]
		t.byName[d.Name] = d
		for _, target := range targets(d) {
			t.followers[target] = append(t.followers[target], d)
		}
	}
	if t.byName[name] == nil {
		return nil
	}
	for i := range all {
		by := all[i].Status.AnsweredBy
		if by != nil && !state.HasClaim(t.byName[by.Name], by) {
			all[i].Status.AnsweredBy = nil
		}
	}
	for _, list := range t.followers {
		slices.SortStableFunc(list, func(a, b *v1alpha1.Delegation) int {
			return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
		})
	}
	return t.node(t.findRoot(name), "", "")
}

// targets returns the names that a Delegation continues or refines.
func targets(d *v1alpha1.Delegation) []string {
	if d.Spec.Continues != nil {
		return []string{d.Spec.Continues.Name}
	}
	var names []string
	for _, r := range d.Spec.Refines {
		names = append(names, r.Name)
	}
	return names
}

type tree struct {
	byName    map[string]*v1alpha1.Delegation
	followers map[string][]*v1alpha1.Delegation
	placed    map[string]bool
}

// findRoot returns the first Delegation of the conversation. In a cycle, it returns any member.
func (t *tree) findRoot(name string) string {
	for seen := map[string]bool{}; ; {
		seen[name] = true
		d := t.byName[name]
		if d == nil || len(targets(d)) == 0 || seen[targets(d)[0]] {
			return name
		}
		name = targets(d)[0]
	}
}

func (t *tree) node(name, relation, parent string) *Node {
	n := &Node{Name: name, Delegation: t.byName[name], Relation: relation,
		HasTaskAbove: relation == "continues" && t.byName[parent] != nil}
	if t.placed[name] {
		n.Above = true
		return n
	}
	t.placed[name] = true
	if n.Delegation != nil && relation != "" {
		for _, target := range targets(n.Delegation) {
			if target != parent {
				n.Also = append(n.Also, target)
			}
		}
	}
	for _, f := range t.followers[name] {
		relation := "refines"
		if f.Spec.Continues != nil {
			relation = "continues"
		}
		n.Children = append(n.Children, t.node(f.Name, relation, name))
	}
	return n
}
