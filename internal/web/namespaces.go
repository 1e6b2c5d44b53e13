// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
)

const (
	// maxInboxNamespaces limits the watches of a user who can't list Delegations cluster-wide.
	maxInboxNamespaces = 50
	// scopeTTL is how long it can take for a newly granted namespace to appear in the inbox.
	scopeTTL = time.Minute
	// scopeTimeout limits the search for a user's namespaces, so that a large cluster can't make every page fail.
	scopeTimeout = 5 * time.Second
	// concurrentChecks is how many namespaces a request checks concurrently.
	concurrentChecks = 8
	// inboxSyncTimeout is how long a page waits for new indexes of other namespaces. Late ones appear on refresh.
	inboxSyncTimeout = 2 * time.Second
)

// scope lists the other namespaces of an inbox. It is cached, because finding them takes one request per namespace.
type scope struct {
	// namespaces contains only metav1.NamespaceAll if the user can list Delegations cluster-wide.
	namespaces []string
	incomplete bool
	expiry     time.Time
}

// showNamespaces redirects to the inbox, unless the user has asked to choose a namespace.
func (v *visit) showNamespaces(ctx context.Context) error {
	if name := v.Request.Form.Get("namespace"); name != "" {
		return v.redirect(v.Root + "inbox/" + url.PathEscape(name))
	}

	names, err := v.listNamespaces(ctx)
	if err != nil && len(names) == 0 {
		return err
	}

	if len(names) > 0 && !v.Request.Form.Has("namespace") {
		return v.redirect(v.Root + "inbox/" + names[0])
	}

	return v.render("namespaces", "Namespaces", slices.Compact(slices.Sorted(slices.Values(names))))
}

// listNamespaces returns the namespaces whose Delegations the user can list, configured ones first. Users who can't
// list namespaces get only the configured ones. On error, it also returns those that it has found.
func (v *visit) listNamespaces(ctx context.Context) ([]string, error) {
	var listed corev1.NamespaceList
	if err := v.client.List(ctx, &listed); err != nil && !apierrors.IsForbidden(err) {
		return nil, err
	}

	names := slices.Clone(v.namespaces)
	for _, namespace := range listed.Items {
		if !slices.Contains(v.namespaces, namespace.Name) {
			names = append(names, namespace.Name)
		}
	}

	if err := checkAccess(ctx, v.client, metav1.NamespaceAll); err == nil {
		return names, nil
	}

	return v.filterReadable(ctx, names)
}

// filterReadable returns the namespaces in which the user can list Delegations. A denial isn't an error.
func (v *visit) filterReadable(ctx context.Context, namespaces []string) (readable []string, err error) {
	errs := make([]error, len(namespaces))
	// With ctx, the workers would skip namespaces, which would then count as readable.
	workqueue.ParallelizeUntil(context.Background(), concurrentChecks, len(namespaces), func(i int) {
		errs[i] = checkAccess(ctx, v.client, namespaces[i])
	})

	for i, name := range namespaces {
		if errs[i] == nil {
			readable = append(readable, name)
		} else if !apierrors.IsForbidden(errs[i]) {
			err = cmp.Or(err, errs[i])
		}
	}

	return readable, err
}

// readOtherNamespaces finds the jobs that wait for the user outside this namespace. Like open, it checks access before
// it uses an index. A failure only marks the inbox as incomplete, so that another namespace can't break the page.
func (v *visit) readOtherNamespaces(ctx context.Context) {
	others := v.findScope(ctx)
	names, err := v.filterReadable(ctx, others.namespaces)
	v.InboxIncomplete = others.incomplete || err != nil

	// Start all indexes before waiting for any, so that they sync in parallel.
	var opened []*index
	for _, name := range names {
		key := indexKey{token: v.index.key.token, namespace: name, inboxOnly: true}
		opened = append(opened, v.indexes.findOrStart(v.client, key))
	}

	for _, x := range opened {
		syncing, cancel := context.WithDeadline(ctx, x.started.Add(inboxSyncTimeout))
		cache.WaitForCacheSync(syncing.Done(), x.hasSynced)
		cancel()
		if !x.hasSynced() || x.running.Err() != nil {
			v.InboxIncomplete = true
		}

		v.otherChanges = append(v.otherChanges, x.changes)
		for _, d := range listWaiting(x.list()) {
			if d.Namespace != v.Namespace {
				v.waitingElsewhere = append(v.waitingElsewhere, d)
			}
		}
	}
}

func (v *visit) findScope(ctx context.Context) *scope {
	if cached := v.index.scope.Load(); cached != nil && time.Now().Before(cached.expiry) {
		return cached
	}

	found := v.discoverScope(ctx)
	found.expiry = time.Now().Add(scopeTTL)

	// Don't cache the partial result of a canceled request.
	if ctx.Err() == nil {
		v.index.scope.Store(found)
	}
	return found
}

func (v *visit) discoverScope(ctx context.Context) *scope {
	ctx, cancel := context.WithTimeout(ctx, scopeTimeout)
	defer cancel()

	if err := checkAccess(ctx, v.client, metav1.NamespaceAll); err == nil {
		return &scope{namespaces: []string{metav1.NamespaceAll}}
	}

	names, err := v.listNamespaces(ctx)
	others := sets.List(sets.New(names...).Delete(v.Namespace))

	return &scope{
		namespaces: slices.Clone(others[:min(len(others), maxInboxNamespaces)]),
		incomplete: err != nil || len(others) > maxInboxNamespaces,
	}
}
