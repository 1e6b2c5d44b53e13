// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Node is one Delegation in its conversation.
type Node struct {
	// Name is set even if the Delegation doesn't exist.
	Name       string
	Delegation *v1alpha1.Delegation
	// Parent names the node above. It is empty for the root.
	Parent string
	// Repeated is true if the Delegation appears earlier in the tree.
	Repeated bool

	// branch is the tree drawing in front of the heading.
	branch string
	// stem is the tree drawing in front of the lines below the heading.
	stem string
}

// Conversation returns the named Delegation's conversation, each node before its follow-ups. all must hold the
// Delegations of one namespace.
func Conversation(all []*v1alpha1.Delegation, name string) []Node {
	tree := &conversationTree{
		byName:    state.MapByName(all),
		followUps: map[string][]string{},
		visited:   sets.New[string](),
	}
	for _, d := range slices.SortedFunc(slices.Values(all), compareTurn) {
		for _, target := range tree.targets(d) {
			tree.followUps[target] = append(tree.followUps[target], d.Name)
		}
	}

	tree.add(Node{Name: tree.root(name)}, "")
	return tree.nodes
}

// conversationTree collects the nodes of a conversation depth-first.
type conversationTree struct {
	byName    map[string]*v1alpha1.Delegation
	followUps map[string][]string
	visited   sets.Set[string]
	nodes     []Node
}

func (t *conversationTree) targets(d *v1alpha1.Delegation) []string {
	return slices.DeleteFunc(state.Targets(d), func(job string) bool { return state.IsForOtherJob(d, t.byName[job]) })
}

func (t *conversationTree) root(name string) string {
	seen := sets.New[string]()
	for {
		seen.Insert(name)
		targets := t.targets(t.byName[name])
		if len(targets) == 0 || seen.Has(targets[0]) { // in a cycle, any member is the root
			return name
		}

		name = targets[0]
	}
}

// add appends a node and its follow-ups. indent is the tree drawing in front of the follow-ups' branches.
func (t *conversationTree) add(node Node, indent string) {
	node.Delegation = t.withoutVoidClaim(t.byName[node.Name])
	node.Repeated = t.visited.Has(node.Name)
	t.visited.Insert(node.Name)

	followUps := t.followUps[node.Name]
	if node.Repeated || len(followUps) == 0 {
		node.stem = indent + "   "
		t.nodes = append(t.nodes, node)
		return
	}

	node.stem = indent + "│  "
	t.nodes = append(t.nodes, node)

	last := len(followUps) - 1
	for _, name := range followUps[:last] {
		t.add(Node{Name: name, Parent: node.Name, branch: indent + "├─ "}, indent+"│  ")
	}
	t.add(Node{Name: followUps[last], Parent: node.Name, branch: indent + "└─ "}, indent+"   ")
}

// withoutVoidClaim returns a copy of d without the claim of a reply that was deleted or ended unaccepted.
func (t *conversationTree) withoutVoidClaim(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	if d == nil {
		return nil
	}

	d = d.DeepCopy()
	claim := state.Claim(d)
	if state.HasPendingReply(d) && !state.HasClaim(t.byName[claim.Name], claim) {
		d.Status.LatestQuestion().Reply = nil
	}

	return d
}

// compareTurn sorts replies before refinements, and then by age. Creation times have only seconds, and a task has its
// replies before it ends.
func compareTurn(a, b *v1alpha1.Delegation) int {
	return cmp.Or(cmp.Compare(min(len(a.Spec.Refines), 1), min(len(b.Spec.Refines), 1)), state.CompareAge(a, b))
}
