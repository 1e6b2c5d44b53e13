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
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// maxInboxNamespaces limits the watches of a user who may not list the Delegations of the whole cluster.
	maxInboxNamespaces = 50
	// scopeLifetime is how long the inbox may lack a namespace for which the user has just received a role.
	scopeLifetime = time.Minute
	// scopeTimeout limits the search for a user's namespaces, so that a large cluster can't make every page fail.
	scopeTimeout = 5 * time.Second
	// concurrentChecks is how many namespaces a request checks concurrently.
	concurrentChecks = 8
	// inboxSyncTimeout is how long a page waits for new indexes of other namespaces. They appear with the next update.
	inboxSyncTimeout = 2 * time.Second
)

// scope names the other namespaces of an inbox. It is cached, because finding them takes a call for each namespace.
type scope struct {
	// namespaces has only metav1.NamespaceAll if the user may list the Delegations of the whole cluster.
	namespaces   []string
	isIncomplete bool
	expiry       time.Time
}

// listNamespaces returns the namespaces whose Delegations the user may list, the configured ones first. Many users may
// not list namespaces, and have only the configured ones. After an error it returns those that it has found.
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
	if checkAccess(ctx, v.client, metav1.NamespaceAll) == nil {
		return names, nil
	}
	return v.keepReadable(ctx, names)
}

// keepReadable asks the API server in which namespaces the user may list Delegations. A refusal isn't an error.
func (v *visit) keepReadable(ctx context.Context, namespaces []string) (readable []string, err error) {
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

// showNamespaces opens the inbox, unless the user has asked to choose a namespace. Any name can be typed.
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

func (v *visit) findScope(ctx context.Context) *scope {
	if cached := v.index.scope.Load(); cached != nil && time.Now().Before(cached.expiry) {
		return cached
	}
	search, cancel := context.WithTimeout(ctx, scopeTimeout)
	defer cancel()
	found := &scope{namespaces: []string{metav1.NamespaceAll}, expiry: time.Now().Add(scopeLifetime)}
	if checkAccess(search, v.client, metav1.NamespaceAll) != nil {
		names, err := v.listNamespaces(search)
		slices.Sort(names)
		names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == v.Namespace })
		found.namespaces = slices.Clone(names[:min(len(names), maxInboxNamespaces)])
		found.isIncomplete = err != nil || len(names) > maxInboxNamespaces
	}
	if ctx.Err() == nil { // the search of an abandoned request has failed for no lasting reason
		v.index.scope.Store(found)
	}
	return found
}

// readOtherNamespaces finds what waits for the user outside this namespace. Like open, it asks the API server before
// it uses an index. A failure only marks the inbox as incomplete, so that no other namespace can break the page.
func (v *visit) readOtherNamespaces(ctx context.Context) {
	others := v.findScope(ctx)
	names, err := v.keepReadable(ctx, others.namespaces)
	v.IsInboxIncomplete = others.isIncomplete || err != nil
	var opened []*index
	for _, name := range names {
		opened = append(opened, v.indexes.findOrStart(v.client, indexKey{v.index.key.token, name, true}))
	}
	for _, x := range opened {
		syncing, cancel := context.WithDeadline(ctx, x.started.Add(inboxSyncTimeout))
		cache.WaitForCacheSync(syncing.Done(), x.hasSynced)
		cancel()
		v.IsInboxIncomplete = v.IsInboxIncomplete || !x.hasSynced() || x.running.Err() != nil
		v.otherChanges = append(v.otherChanges, x.changes)
		v.waitingElsewhere = append(v.waitingElsewhere, slices.DeleteFunc(listWaiting(x.list()),
			func(d *v1alpha1.Delegation) bool { return d.Namespace == v.Namespace })...)
	}
}
