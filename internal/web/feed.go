// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"encoding/json"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
)

// feed keeps an index up to date, and accounts for its memory. It is both the source and the store of a reflector.
type feed struct {
	indexes *indexes
	index   *index
}

// run returns when the index stops.
func (f *feed) run() {
	// Each listed object can take 1.5 MiB until it is summarized, so the list is decoded while it arrives.
	requests := &cache.ListWatch{ListWithContextFunc: f.list, WatchFuncWithContext: f.watch}
	source := streamlist.NewListWatch(requests, f.decode)

	cache.NewReflector(source, f.index.key.kind.emptyObject, f, 0).RunWithContext(f.index.running)
}

// list tries one lender after another.
func (f *feed) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	lenders := &f.index.lenders
	for {
		lender, err := lenders.await(ctx)
		if err != nil {
			return nil, err
		}

		list, err := f.listAs(ctx, lender.client, options)
		if !isDenied(err) {
			return list, err
		}

		lenders.remove(lender)
		if lenders.latest() == nil {
			f.failStart(forbidden(f.index.key)) // the API server's error would name the lender to other users
		}
	}
}

func (f *feed) listAs(ctx context.Context, c client.Reader, options metav1.ListOptions) (runtime.Object, error) {
	list := f.index.key.kind.emptyList.DeepCopyObject().(client.ObjectList)
	if err := c.List(ctx, list, f.listOptions(options)); err != nil {
		isLastAttempt := options.ResourceVersion == "" // streamlist repeats a failed list without a resource version
		if isLastAttempt && !isDenied(err) {
			f.failStart(err)
		}
		return nil, err
	}

	// The list has items only if they haven't passed through decode.
	return list, meta.EachListItem(list, func(object runtime.Object) error {
		f.shrink(object)
		return nil
	})
}

// failStart stops an index that has no list yet, so that requests show the cause instead of timing out. No
// request waits that long for another namespace's inbox, so such an index retries with the reflector's backoff.
func (f *feed) failStart(cause error) {
	if !f.index.hasSynced() && !f.index.key.inboxOnly {
		f.indexes.close(f.index, cause)
	}
}

// watch tries one lender after another. Any error makes the reflector list again, so if all tokens have expired, it
// waits for the next reader instead, and resumes where the previous watch has ended.
func (f *feed) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	lenders := &f.index.lenders
	for {
		lender, err := lenders.await(ctx)
		if err != nil {
			return nil, err
		}

		watcher, err := lender.client.Watch(ctx, f.index.key.kind.emptyList, f.listOptions(options))
		if !isDenied(err) {
			return watcher, err
		}

		// If the only reader may list but not watch, listing again is the only way to see changes.
		lenders.remove(lender)
		wasOnlyReader := apierrors.IsForbidden(err) && lenders.latest() == nil
		if wasOnlyReader && checkAccess(ctx, lender.client, f.index.key) == nil {
			return nil, err
		}
	}
}

func (f *feed) listOptions(raw metav1.ListOptions) *client.ListOptions {
	return &client.ListOptions{Namespace: f.index.key.namespace, Limit: raw.Limit, Continue: raw.Continue, Raw: &raw}
}

func (f *feed) decode(text []byte) (runtime.Object, error) {
	object := f.index.key.kind.emptyObject.DeepCopyObject()
	if err := json.Unmarshal(text, object); err != nil {
		return nil, err
	}

	f.shrink(object)
	return object, nil
}

// shrink reduces an object to what the index needs, and records its size.
func (f *feed) shrink(object any) {
	if f.isUnneeded(object) {
		d := object.(*v1alpha1.Delegation)
		*d = v1alpha1.Delegation{ObjectMeta: identity(d)}
		return
	}

	summarize(object)
	f.indexes.recordSize(f.index, object.(client.Object), estimateBytes(object))
}

func (f *feed) isUnneeded(object any) bool {
	return f.index.key.inboxOnly && !isNeededByInbox(object.(*v1alpha1.Delegation))
}

// Add implements cache.ReflectorStore.
func (f *feed) Add(object any) error { return f.Update(object) }

// Update implements cache.ReflectorStore.
func (f *feed) Update(object any) error {
	if f.isUnneeded(object) {
		return f.Delete(object)
	}

	old, _, err := f.index.store.Get(object)
	if err != nil {
		return err
	}

	f.shrink(object)
	defer f.countChange(affectsInbox(old) || affectsInbox(object))
	return f.index.store.Update(object)
}

// Delete implements cache.ReflectorStore.
func (f *feed) Delete(object any) error {
	old, exists, err := f.index.store.Get(object)
	if !exists {
		return err
	}

	f.indexes.recordSize(f.index, old.(client.Object), 0)
	defer f.countChange(affectsInbox(old))
	return f.index.store.Delete(old)
}

// Replace implements cache.ReflectorStore. The objects have already been shrunk.
func (f *feed) Replace(objects []any, resourceVersion string) error {
	x := f.index
	previous := x.store.List()
	if err := x.store.Replace(slices.DeleteFunc(objects, f.isUnneeded), resourceVersion); err != nil {
		return err
	}

	for _, old := range previous {
		if _, exists, _ := x.store.Get(old); !exists {
			f.indexes.recordSize(x, old.(client.Object), 0)
		}
	}

	f.countChange(true)
	if !x.hasSynced() {
		close(x.synced)
	}
	return nil
}

// Resync implements cache.ReflectorStore.
func (f *feed) Resync() error { return nil }

// countChange must follow the change, so that whoever sees the new count also sees the new content.
func (f *feed) countChange(inInbox bool) {
	f.index.changes.Add(1)
	if inInbox {
		f.index.inboxChanges.Add(1)
	}
}
