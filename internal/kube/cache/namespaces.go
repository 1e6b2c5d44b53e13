// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	toolscache "k8s.io/client-go/tools/cache"
	ctrlcache "sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/listaccess"
)

// ownKinds are the operator's kinds. The controllers act when an object of these kinds is missing, for example by
// removing a finalizer, so an incomplete cache would mislead them.
var ownKinds = []string{
	kindName(&v1alpha1.Delegation{}),
	kindName(&v1alpha1.RemoteAgent{}),
	kindName(&v1alpha1.DelegationSchedule{}),
	kindName(&v1alpha1.DelegationReceipt{}),
}

// NamespaceAccess keeps the manager working when it isn't allowed to list some of its namespaces, for example because
// one was deleted.
type NamespaceAccess struct {
	tracker listaccess.Tracker
}

// NewCache is the manager's NewCacheFunc. It requires opts.NewInformer, which [Options] sets.
func (a *NamespaceAccess) NewCache(config *rest.Config, opts ctrlcache.Options) (ctrlcache.Cache, error) {
	newUntracked := opts.NewInformer
	opts.NewInformer = func(
		lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
	) toolscache.SharedIndexInformer {
		build := func(tracked toolscache.ListerWatcher) toolscache.SharedIndexInformer {
			return newUntracked(tracked, example, resync, indexers)
		}
		return a.tracker.NewInformer(kindName(example), lw, build)
	}

	inner, err := ctrlcache.New(config, opts)
	if err != nil {
		return nil, err
	}
	return guardedCache{Cache: inner, tracker: &a.tracker}, nil
}

// CheckReady is the manager's readiness check. It doesn't depend on leadership, so a rolling update can't deadlock.
func (a *NamespaceAccess) CheckReady(*http.Request) error {
	return a.tracker.CheckReady()
}

// guardedCache fails the reads of a namespace while only some of ownKinds are synced for it. When the manager regains
// access to a namespace, the informers sync one after another. In between, a RemoteAgent would seem unused, or the run
// of a schedule would seem deleted.
type guardedCache struct {
	ctrlcache.Cache
	tracker *listaccess.Tracker
}

// Get implements client.Reader.
func (c guardedCache) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if err := c.checkComplete(key.Namespace); err != nil {
		return err
	}
	return c.Cache.Get(ctx, key, o, opts...)
}

// List implements client.Reader.
func (c guardedCache) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	namespace := new(client.ListOptions).ApplyOptions(opts).Namespace
	if err := c.checkComplete(namespace); err != nil {
		return err
	}
	return c.Cache.List(ctx, list, opts...)
}

// checkComplete returns an error if a namespace is partly synced. If no kind is synced, reads are allowed: the
// namespace has nothing to reconcile, and a Delegation of another namespace must be able to report that its RemoteAgent
// is missing.
func (c guardedCache) checkComplete(namespace string) error {
	missing := slices.DeleteFunc(c.tracker.MissingKinds(namespace), func(kind string) bool {
		return !slices.Contains(ownKinds, kind)
	})

	partlySynced := len(missing) > 0 && len(missing) != len(ownKinds)
	if partlySynced {
		return fmt.Errorf("namespace %s waits for the list of %v", namespace, missing)
	}
	return nil
}

// kindName returns the name under which the tracker knows an informer's kind.
func kindName(example runtime.Object) string {
	if metadata, ok := example.(*metav1.PartialObjectMetadata); ok {
		return metadata.Kind
	}
	return fmt.Sprintf("%T", example)
}
