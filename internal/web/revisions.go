// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// byContext is the indexer of revisions by their contextId.
const byContext = "context"

func revisionContext(object any) ([]string, error) {
	d := object.(*v1alpha1.Delegation)
	if len(d.Spec.Refines) == 0 || d.Status.ContextID == "" {
		return nil, nil
	}
	return []string{d.Status.ContextID}, nil
}

// gap is where a deleted version interrupts a conversation.
type gap struct {
	// Revision is the name of the version after the deleted one.
	Revision string
	Text     string
}

// gapsAfter finds the revisions that have lost their link to the members, by the context that they share with them.
func (x *index) gapsAfter(members []*v1alpha1.Delegation) []gap {
	first := members[0]
	contexts := sets.New[string]()
	for _, d := range members {
		contexts.Insert(d.Status.ContextID)
	}

	exists := func(name string) bool { return x.find(name) != nil }
	shown := state.MapByName(members)

	var gaps []gap
	for _, contextID := range sets.List(contexts) {
		for _, d := range x.lookUp(byContext, contextID) {
			follows := d.AgentKey() == first.AgentKey() && !d.CreationTimestamp.Before(&first.CreationTimestamp)
			isDetached := shown[d.Name] == nil && !slices.ContainsFunc(state.Targets(d), exists)
			if follows && isDetached {
				gaps = append(gaps, gap{Revision: d.Name, Text: screen.DescribeGap(d)})
			}
		}
	}

	return gaps[:min(len(gaps), pageSize)]
}
