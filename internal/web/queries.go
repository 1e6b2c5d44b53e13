// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file reads an index. A page about one job must not visit the other jobs of its namespace, so each query either
// uses an indexer, or is computed once per change for all users. Callers must not modify what a query returns.

// The names of the indexers for Delegations.
const (
	byTarget   = "target"
	bySchedule = "schedule"
	// byInbox has one value, which is also byInbox.
	byInbox = "inbox"
)

var delegationIndexers = cache.Indexers{
	byContext: revisionContext,
	byTarget: func(object any) ([]string, error) {
		return state.Targets(object.(*v1alpha1.Delegation)), nil
	},
	bySchedule: func(object any) ([]string, error) {
		if name := object.(*v1alpha1.Delegation).Labels[v1alpha1.ScheduleLabel]; name != "" {
			return []string{name}, nil
		}
		return nil, nil
	},
	byInbox: func(object any) ([]string, error) {
		if affectsInbox(object) {
			return []string{byInbox}, nil
		}
		return nil, nil
	},
}

// affectsInbox reports whether an object is a reply, or a job that waits for a user. The object may be nil.
func affectsInbox(object any) bool {
	d, isDelegation := object.(*v1alpha1.Delegation)
	return isDelegation && (d.Spec.Continues != nil || isNeededByInbox(d))
}

// derived caches the results of the queries that visit many Delegations.
type derived struct {
	all       memo[int64, []*v1alpha1.Delegation]
	waiting   memo[int64, []*v1alpha1.Delegation]
	replies   memo[int64, []*v1alpha1.Delegation]
	byAgent   memo[int64, map[client.ObjectKey][]group]
	jobsAhead memo[moment, map[string]int]
}

// moment is the version of a result that also depends on the time.
type moment struct {
	changes int64
	time    time.Time
}

// memo holds a value for as long as its version is current. The zero version is that of the zero value.
type memo[Version comparable, Value any] struct {
	mu      sync.Mutex
	version Version
	value   Value
}

func (m *memo[Version, Value]) get(version Version, compute func() Value) Value {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.version != version {
		m.value = compute()
		m.version = version
	}
	return m.value
}

// find returns the summary of a Delegation, or nil.
func (x *index) find(name string) *v1alpha1.Delegation {
	object, _, _ := x.store.GetByKey(cache.NewObjectName(x.key.namespace, name).String()) // never fails
	d, _ := object.(*v1alpha1.Delegation)
	return d
}

// list returns all Delegations, newest first.
func (x *index) list() []*v1alpha1.Delegation {
	return x.derived.all.get(x.changes.Load(), func() []*v1alpha1.Delegation {
		return newestFirst(typed[*v1alpha1.Delegation](x.store.List()))
	})
}

// lookUp returns the Delegations for which an indexer has the value, newest first.
func (x *index) lookUp(indexer, value string) []*v1alpha1.Delegation {
	objects, _ := x.store.ByIndex(indexer, value) // only fails for an unknown indexer
	return newestFirst(typed[*v1alpha1.Delegation](objects))
}

// waiting returns the Delegations that wait for a user, newest first.
func (x *index) waiting() []*v1alpha1.Delegation {
	return x.derived.waiting.get(x.inboxChanges.Load(), func() []*v1alpha1.Delegation {
		return listWaiting(x.lookUp(byInbox, byInbox))
	})
}

// replies returns all replies, newest first.
func (x *index) replies() []*v1alpha1.Delegation {
	return x.derived.replies.get(x.inboxChanges.Load(), func() []*v1alpha1.Delegation {
		isJob := func(d *v1alpha1.Delegation) bool { return d.Spec.Continues == nil }
		return slices.DeleteFunc(x.lookUp(byInbox, byInbox), isJob)
	})
}

// relatives returns the named Delegations and all that are linked to them by replies and refinements, newest first.
// The caller owns the slice.
func (x *index) relatives(names ...string) []*v1alpha1.Delegation {
	var found []*v1alpha1.Delegation
	visited := sets.New[string]()

	for pending := slices.Clone(names); len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if visited.Has(name) {
			continue
		}
		visited.Insert(name)

		if d := x.find(name); d != nil {
			found = append(found, d)
			pending = append(pending, state.Targets(d)...)
		}
		for _, followUp := range x.lookUp(byTarget, name) {
			pending = append(pending, followUp.Name)
		}
	}

	return newestFirst(found)
}

// jobsAhead returns how many jobs are ahead of each queued job, by name.
func (x *index) jobsAhead() map[string]int {
	return x.derived.jobsAhead.get(moment{changes: x.changes.Load(), time: coarseNow()}, func() map[string]int {
		byName := map[string]int{}
		for d, count := range state.JobsAhead(x.list(), time.Now()) {
			byName[d.Name] = count
		}
		return byName
	})
}

// countsByAgent returns the groups of each agent's jobs, without their rows.
func (x *index) countsByAgent() map[client.ObjectKey][]group {
	return x.derived.byAgent.get(x.changes.Load(), func() map[client.ObjectKey][]group {
		return countByAgent(x.list())
	})
}

// listByName returns all objects of an index, sorted by name. The caller owns the slice.
func listByName[T client.Object](x *index) []T {
	objects := typed[T](x.store.List())
	slices.SortFunc(objects, func(a, b T) int { return strings.Compare(a.GetName(), b.GetName()) })
	return objects
}

func newestFirst(list []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	slices.SortFunc(list, func(a, b *v1alpha1.Delegation) int { return state.CompareAge(b, a) })
	return list
}

func typed[T any](objects []any) []T {
	list := make([]T, len(objects))
	for i, object := range objects {
		list[i] = object.(T)
	}
	return list
}
