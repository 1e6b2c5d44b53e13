// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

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
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/listaccess"
)

// ownKinds are the kinds whose absence the controllers act on, for example by removing a finalizer.
var ownKinds = []string{
	nameKind(&v1alpha1.Delegation{}), nameKind(&v1alpha1.RemoteAgent{}), nameKind(&v1alpha1.DelegationSchedule{}),
}

func nameKind(example runtime.Object) string {
	if metadata, ok := example.(*metav1.PartialObjectMetadata); ok {
		return metadata.Kind
	}
	return fmt.Sprintf("%T", example)
}

// NamespaceAccess lets the manager work although it may not list some of its namespaces.
type NamespaceAccess struct{ tracker listaccess.Tracker }

// NewCache is a cache.NewCacheFunc. The options must have NewInformer, as those of CacheOptions do.
func (a *NamespaceAccess) NewCache(config *rest.Config, o cache.Options) (cache.Cache, error) {
	newInformer := o.NewInformer
	o.NewInformer = func(
		lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
	) toolscache.SharedIndexInformer {
		return a.tracker.NewInformer(nameKind(example), lw, func(lw toolscache.ListerWatcher) toolscache.SharedIndexInformer {
			return newInformer(lw, example, resync, indexers)
		})
	}
	c, err := cache.New(config, o)
	return guardedCache{c, &a.tracker}, err
}

// CheckReady is the manager's readiness check. It doesn't depend on leadership, so a rolling update can't deadlock.
func (a *NamespaceAccess) CheckReady(*http.Request) error { return a.tracker.CheckReady() }

// guardedCache refuses reads of a namespace while it has only some of ownKinds. When a namespace can be listed again,
// its kinds arrive one by one. A RemoteAgent would otherwise seem unused, or a schedule's run deleted.
type guardedCache struct {
	cache.Cache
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

// checkComplete accepts a namespace that lacks all kinds. It has nothing to reconcile, and a Delegation of another
// namespace needs a condition that says that its RemoteAgent is missing.
func (c guardedCache) checkComplete(namespace string) error {
	missing := slices.DeleteFunc(c.tracker.ListMissingKinds(namespace),
		func(kind string) bool { return !slices.Contains(ownKinds, kind) })
	if len(missing) == 0 || len(missing) == len(ownKinds) {
		return nil
	}
	return fmt.Errorf("namespace %s waits for the list of %v", namespace, missing)
}
