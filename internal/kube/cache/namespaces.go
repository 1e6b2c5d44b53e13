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
	nameKind(&v1alpha1.Delegation{}), nameKind(&v1alpha1.RemoteAgent{}), nameKind(&v1alpha1.DelegationSchedule{}),
}

func nameKind(example runtime.Object) string {
	if metadata, ok := example.(*metav1.PartialObjectMetadata); ok {
		return metadata.Kind
	}
	return fmt.Sprintf("%T", example)
}

// NamespaceAccess keeps the manager working when it isn't allowed to list some of its namespaces, for example because
// one was deleted.
type NamespaceAccess struct{ tracker listaccess.Tracker }

// NewCache is a ctrlcache.NewCacheFunc. The options must have NewInformer, as those of Options do.
func (a *NamespaceAccess) NewCache(config *rest.Config, o ctrlcache.Options) (ctrlcache.Cache, error) {
	newInformer := o.NewInformer
	o.NewInformer = func(
		lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
	) toolscache.SharedIndexInformer {
		return a.tracker.NewInformer(nameKind(example), lw, func(lw toolscache.ListerWatcher) toolscache.SharedIndexInformer {
			return newInformer(lw, example, resync, indexers)
		})
	}
	c, err := ctrlcache.New(config, o)
	return guardedCache{c, &a.tracker}, err
}

// CheckReady is the manager's readiness check. It doesn't depend on leadership, so a rolling update can't deadlock.
func (a *NamespaceAccess) CheckReady(*http.Request) error { return a.tracker.CheckReady() }

// guardedCache fails the reads of a namespace while only some of ownKinds are synced for it. When the manager regains
// access to a namespace, the informers sync one after another. In between, a RemoteAgent would seem unused, or the run
// of a schedule would seem deleted.
type guardedCache struct {
	ctrlcache.Cache
	tracker *listaccess.Tracker
}

func (c guardedCache) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if err := c.checkComplete(key.Namespace); err != nil {
		return err
	}
	return c.Cache.Get(ctx, key, o, opts...)
}

func (c guardedCache) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	if err := c.checkComplete(new(client.ListOptions).ApplyOptions(opts).Namespace); err != nil {
		return err
	}
	return c.Cache.List(ctx, list, opts...)
}

// checkComplete returns an error if a namespace is partly synced. If no kind is synced, reads are allowed: the
// namespace has nothing to reconcile, and a Delegation of another namespace must be able to report that its RemoteAgent
// is missing.
func (c guardedCache) checkComplete(namespace string) error {
	missing := slices.DeleteFunc(c.tracker.ListMissingKinds(namespace),
		func(kind string) bool { return !slices.Contains(ownKinds, kind) })
	if len(missing) == 0 || len(missing) == len(ownKinds) {
		return nil
	}
	return fmt.Errorf("namespace %s waits for the list of %v", namespace, missing)
}
