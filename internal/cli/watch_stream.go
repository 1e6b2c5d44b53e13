// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file keeps a watcher's Delegations up to date.

const (
	// maxReadByName is the most selected Delegations that a watcher reads one by one, instead of listing them.
	maxReadByName = 20

	// pausePerRow is how long a watcher collects changes, for each Delegation of a batch, before it assesses the batch.
	// An assessment visits every Delegation, so one for each change would take quadratic time.
	pausePerRow = 200 * time.Microsecond
)

// watchScope is what a watcher reads and watches.
type watchScope int

const (
	// scopeJob is the only selected job, while no other Delegation can affect its outcome.
	scopeJob watchScope = iota
	// scopeRelatives reads a few selected Delegations and their relatives. No selector matches just those, so it
	// watches the changes of all.
	scopeRelatives
	// scopeLabels is all that -l selects.
	scopeLabels
)

// follow shows the progress of the selected Delegations until all have settled.
func (w *watcher) follow(ctx context.Context, targets ...*v1alpha1.Delegation) error {
	w.lastActivity = time.Now()
	defer w.endCountsLine()

	for _, d := range targets {
		w.record(d, false)
	}

	return wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		for {
			scope := w.scope()
			settled, err := w.listAndWatch(ctx, scope)
			if settled || err != nil || w.scope() == scope {
				return settled, ignoreOutage(err)
			}
		}
	})
}

func (w *watcher) scope() watchScope {
	if w.only == nil || len(w.only) > maxReadByName {
		return scopeLabels
	}
	if len(w.only) != 1 {
		return scopeRelatives
	}

	d := w.seen[w.only.UnsortedList()[0]]
	if d.Spec.Continues == nil && state.HasOwnExitCode(d) {
		return scopeJob
	}
	return scopeRelatives
}

// listAndWatch returns true when all have settled, and false if the watch has ended or needs another scope.
func (w *watcher) listAndWatch(ctx context.Context, scope watchScope) (bool, error) {
	q := w.query(scope)
	current, err := w.read(ctx, scope, q)
	if err != nil {
		if apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge) { // etcd was restored from a backup
			w.newestVersion = latestVersion
		}
		return false, err
	}
	if err := w.dropVoidClaims(ctx, current.items...); err != nil {
		return false, err
	}

	w.replace(current.items)
	if w.scope() != scope {
		return false, nil
	}

	w.showChanges(ctx)
	if w.hasSettled() {
		return true, nil
	}

	stream, err := w.watchFrom(ctx, q, current.version)
	if err != nil {
		return false, err
	}
	defer stream.Stop()

	return w.followStream(ctx, stream, scope), nil
}

// query returns the query whose results a watcher watches.
func (w *watcher) query(scope watchScope) query {
	q := query{notOlderThan: w.newestVersion}

	switch scope {
	case scopeJob:
		key := w.only.UnsortedList()[0]
		q.fields = []fields.Selector{
			fields.OneTermEqualSelector("metadata.namespace", key.Namespace),
			fields.OneTermEqualSelector("metadata.name", key.Name),
		}
	case scopeLabels:
		q.labels = w.selection.labels
	case scopeRelatives:
	}
	return q
}

// read returns the current state of a scope.
func (w *watcher) read(ctx context.Context, scope watchScope, q query) (listing, error) {
	if first := w.firstListing; first != nil {
		w.firstListing = nil
		return *first, nil
	}
	if scope == scopeRelatives {
		return w.readRelatives(ctx)
	}

	return w.listDelegations(ctx, q)
}

// readRelatives returns the selected Delegations, what they refer to, and the unfinished replies. It lists first, so
// that a watch from that list's version misses no change of the others.
func (w *watcher) readRelatives(ctx context.Context) (listing, error) {
	unfinishedReplies := query{fields: []fields.Selector{repliesTo(), inProgress()}, notOlderThan: w.newestVersion}
	result, err := w.listDelegations(ctx, unfinishedReplies)
	if err != nil || result.isComplete {
		return result, err
	}

	selected, err := w.readAll(ctx, w.only.UnsortedList())
	if err != nil {
		return listing{}, err
	}

	relatives, err := w.withRelatives(ctx, selected, nil)
	isOther := func(d *v1alpha1.Delegation) bool { return !w.only.Has(client.ObjectKeyFromObject(d)) }
	result.items = union(relatives, filter(result.items, isOther))
	return result, err
}

func (w *watcher) watchFrom(ctx context.Context, q query, version string) (watch.Interface, error) {
	options, err := w.listOptions(q)
	if err != nil {
		return nil, err
	}

	options.Raw.ResourceVersion = version
	options.Raw.ResourceVersionMatch = "" // a watch doesn't take it
	return w.client.Watch(ctx, &v1alpha1.DelegationList{}, options)
}

// followStream returns true when all have settled, and false if the watch has ended or needs another scope.
func (w *watcher) followStream(ctx context.Context, stream watch.Interface, scope watchScope) bool {
	for !w.hasSettled() {
		select {
		case <-time.After(time.Second): // a grace period may have ended
			w.warnOfSilentManager(ctx)
		case event := <-stream.ResultChan():
			isOpen := w.recordEvent(event) && w.collectEvents(stream)
			if !isOpen || w.scope() != scope {
				return false
			}
			w.showChanges(ctx)
		}
	}

	return true
}

// collectEvents records the events of a batch for a while. It returns false if the watch has ended.
func (w *watcher) collectEvents(stream watch.Interface) bool {
	if len(w.rows) <= maxLines { // each change gets a line
		return true
	}

	pause := time.After(time.Duration(len(w.rows)) * pausePerRow)
	for {
		select {
		case <-pause:
			return true
		case event := <-stream.ResultChan():
			if !w.recordEvent(event) {
				return false
			}
		}
	}
}

// recordEvent returns false if the watch has ended or expired.
func (w *watcher) recordEvent(event watch.Event) bool {
	d, ok := event.Object.(*v1alpha1.Delegation)
	if !ok {
		return false
	}

	// A Delegation that was read by name can be newer than the first events.
	known := w.seen[client.ObjectKeyFromObject(d)]
	if known == nil || !isOlder(d.ResourceVersion, known.ResourceVersion) {
		w.record(d, event.Type == watch.Deleted)
	}
	return true
}

func (w *watcher) showChanges(ctx context.Context) {
	w.assess()
	w.warnOfSilentManager(ctx)
	w.printChanges()
}

// isOlder compares the resourceVersions of two Delegations. It is false if one of them is empty.
func isOlder(version, other string) bool {
	order, err := resourceversion.CompareResourceVersion(version, other)
	return err == nil && order < 0
}

// ignoreOutage returns nil for transient errors.
func ignoreOutage(err error) error {
	if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return err
	}

	return nil
}
