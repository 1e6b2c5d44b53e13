// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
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

var errNoNamespace = errors.New("the cluster has no such namespace")

// scope lists the namespaces of a user's inbox. It is cached, because finding them takes one request per namespace.
type scope struct {
	// namespaces contains only metav1.NamespaceAll if the user can list Delegations cluster-wide.
	namespaces []string
	incomplete bool
}

// showNamespaces redirects to the inbox, unless the user has asked to choose a namespace.
func (v *visit) showNamespaces(ctx context.Context) error {
	if name := v.Request.Form.Get("namespace"); name != "" {
		return v.redirect(v.Root + v.PageAfterChoice() + "/" + url.PathEscape(name))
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

// PageAfterChoice returns the list from which the user came to choose a namespace.
func (v *visit) PageAfterChoice() string {
	switch page := v.Request.Form.Get("page"); page {
	case "work", "schedules", "agents":
		return page
	case "conversation":
		return "work"
	default:
		return "inbox"
	}
}

// checkNamespace fails if the page's namespace is known not to exist. The API server lists a mistyped namespace as
// empty. Other errors are ignored, because many users may not read namespaces.
func (v *visit) checkNamespace(ctx context.Context) error {
	if v.index == nil || !v.indexes.isEmpty(v.index) {
		return nil
	}

	err := v.client.Get(ctx, client.ObjectKey{Name: v.Namespace}, &corev1.Namespace{})
	if apierrors.IsNotFound(err) {
		return errNoNamespace
	}
	return nil
}

// listNamespaces returns the namespaces whose Delegations the user can list, configured ones first. Users who can't
// list namespaces get only the configured ones. On error, it also returns those that it has found.
func (v *visit) listNamespaces(ctx context.Context) ([]string, error) {
	var listed []*corev1.Namespace
	x, err := v.indexes.open(ctx, v.login, indexKey{kind: namespaceKind})
	if err == nil {
		listed = listByName[*corev1.Namespace](x)
	} else if !apierrors.IsForbidden(err) {
		return nil, err
	}

	names := slices.Clone(v.namespaces)
	for _, namespace := range listed {
		if !slices.Contains(v.namespaces, namespace.Name) {
			names = append(names, namespace.Name)
		}
	}

	if err := checkAccess(ctx, v.client, inboxKey(metav1.NamespaceAll)); err == nil {
		return names, nil
	}

	return v.filterReadable(ctx, names)
}

// filterReadable returns the namespaces in which the user can list Delegations. A denial isn't an error.
func (v *visit) filterReadable(ctx context.Context, namespaces []string) (readable []string, err error) {
	errs := make([]error, len(namespaces))
	// With ctx, the workers would skip namespaces, which would then count as readable.
	workqueue.ParallelizeUntil(context.Background(), concurrentChecks, len(namespaces), func(i int) {
		errs[i] = checkAccess(ctx, v.client, inboxKey(namespaces[i]))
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

func inboxKey(namespace string) indexKey {
	return indexKey{kind: delegationKind, namespace: namespace, inboxOnly: true}
}

// listWaitingElsewhere returns the jobs that wait for the user outside this namespace.
func (v *visit) listWaitingElsewhere(ctx context.Context) []*v1alpha1.Delegation {
	var found []*v1alpha1.Delegation
	for _, x := range v.openOtherNamespaces(ctx) {
		syncing, cancel := context.WithDeadline(ctx, x.started.Add(inboxSyncTimeout))
		if err := x.awaitSync(syncing); err != nil {
			v.InboxIncomplete = true
		}
		cancel()

		for _, d := range x.waiting() {
			if d.Namespace != v.Namespace {
				found = append(found, d)
			}
		}
	}

	return found
}

// openOtherNamespaces returns the indexes of the user's other namespaces, which sync in parallel. Like open, it checks
// access first. A failure only marks the inbox as incomplete, so that another namespace can't break the page.
func (v *visit) openOtherNamespaces(ctx context.Context) []*index {
	scope := v.findScope(ctx)
	others := slices.DeleteFunc(slices.Clone(scope.namespaces), func(name string) bool { return name == v.Namespace })

	names, err := v.filterReadable(ctx, others[:min(len(others), maxInboxNamespaces)])
	v.InboxIncomplete = scope.incomplete || len(others) > maxInboxNamespaces || err != nil

	var opened []*index
	for _, name := range names {
		x, err := v.indexes.findOrStart(v.login, inboxKey(name))
		if err != nil {
			v.InboxIncomplete = true
			continue
		}
		opened = append(opened, x)
	}

	return opened
}

func (v *visit) findScope(ctx context.Context) *scope {
	if cached, ok := v.scopes.Get(v.id); ok {
		return cached.(*scope)
	}

	// Don't cache the partial result of a canceled request.
	found := v.discoverScope(ctx)
	if ctx.Err() == nil {
		v.scopes.Add(v.id, found, scopeTTL)
	}
	return found
}

func (v *visit) discoverScope(ctx context.Context) *scope {
	ctx, cancel := context.WithTimeout(ctx, scopeTimeout)
	defer cancel()

	if err := checkAccess(ctx, v.client, inboxKey(metav1.NamespaceAll)); err == nil {
		return &scope{namespaces: []string{metav1.NamespaceAll}}
	}

	names, err := v.listNamespaces(ctx)
	names = sets.List(sets.New(names...))

	// One of them may be the namespace of the page.
	kept := min(len(names), maxInboxNamespaces+1)
	return &scope{namespaces: slices.Clone(names[:kept]), incomplete: err != nil || kept < len(names)}
}
