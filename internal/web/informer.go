// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// listPageSize is small, because each listed object can take 1.5 MiB until it is summarized.
const listPageSize = 20

// informer feeds summaries of one kind of object into an index, and accounts for their memory.
type informer struct {
	indexes   *indexes
	index     *index
	client    client.WithWatch
	emptyList client.ObjectList
	store     cache.Store
}

// watch starts an informer for an index. The caller holds the mutex.
func (all *indexes) watch(
	x *index, c client.WithWatch, kind client.Object, emptyList client.ObjectList,
) (cache.Store, cache.InformerSynced) {
	inf := &informer{indexes: all, index: x, client: c, emptyList: emptyList}
	store, controller := cache.NewInformerWithOptions(cache.InformerOptions{
		ObjectType:    kind,
		ListerWatcher: &cache.ListWatch{ListWithContextFunc: inf.list, WatchFuncWithContext: inf.watch},
		Handler:       inf,
		Transform: func(object any) (any, error) {
			inf.shrink(object)
			return object, nil
		},
	})
	inf.store = store
	x.bytes += watchBytes

	go controller.RunWithContext(x.running)
	return store, controller.HasSynced
}

func (inf *informer) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	// With resource version "0", the API server would ignore the limit and send everything in one response.
	options.ResourceVersion = ""
	options.Limit = listPageSize

	list := inf.emptyList.DeepCopyObject().(client.ObjectList)
	if err := inf.client.List(ctx, list, inf.listOptions(options)); err != nil {
		return nil, err
	}

	// client-go collects all pages before it calls Transform.
	return list, meta.EachListItem(list, func(object runtime.Object) error {
		inf.shrink(object)
		return nil
	})
}

func (inf *informer) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	return inf.client.Watch(ctx, inf.emptyList, inf.listOptions(options))
}

func (inf *informer) listOptions(raw metav1.ListOptions) *client.ListOptions {
	return &client.ListOptions{Namespace: inf.index.key.namespace, Limit: raw.Limit, Continue: raw.Continue, Raw: &raw}
}

// shrink reduces an object to what the index needs, and records its size.
func (inf *informer) shrink(object any) {
	if inf.needs(object) {
		summarize(object)
	} else {
		d := object.(*v1alpha1.Delegation)
		*d = v1alpha1.Delegation{ObjectMeta: identity(d)}
	}

	inf.indexes.recordSize(inf.index, object.(client.Object), estimateBytes(object))
}

func (inf *informer) needs(object any) bool {
	return !inf.index.key.inboxOnly || isNeededByInbox(object.(*v1alpha1.Delegation))
}

// OnAdd implements cache.ResourceEventHandler.
func (inf *informer) OnAdd(object any, _ bool) {
	if !inf.needs(object) {
		inf.drop(object)
		return
	}
	inf.index.changes.Add(1)
}

// OnUpdate implements cache.ResourceEventHandler.
func (inf *informer) OnUpdate(_, object any) {
	if !inf.needs(object) {
		inf.drop(object)
	}
	inf.index.changes.Add(1)
}

// OnDelete implements cache.ResourceEventHandler.
func (inf *informer) OnDelete(deleted any) {
	if tombstone, ok := deleted.(cache.DeletedFinalStateUnknown); ok {
		deleted = tombstone.Obj
	}

	if object, ok := deleted.(client.Object); ok {
		inf.indexes.recordSize(inf.index, object, 0)
	}
	inf.index.changes.Add(1)
}

// drop removes an object that was just stored. client-go has no way to filter objects before it stores them.
func (inf *informer) drop(object any) {
	_ = inf.store.Delete(object) // only fails for an object without a name
	inf.indexes.recordSize(inf.index, object.(client.Object), 0)
}
