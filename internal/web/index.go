// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const (
	// indexLifetime counts from an index's last request. It must exceed requestTimeout.
	indexLifetime = 5 * time.Minute
	// eventInterval is the shortest time between two reloads of a page.
	eventInterval = 500 * time.Millisecond
)

// index holds summaries of one namespace's Delegations, watched with one user's token. Lists come from it. What a
// person decides on is read from the API server.
type index struct {
	delegations cache.Store
	hasSynced   cache.InformerSynced
	// schedules never syncs for a user who may not list them.
	schedules          cache.Store
	hasSyncedSchedules cache.InformerSynced
	// changes counts the events of all kinds. A stream can keep the counter without keeping the index in memory.
	changes *atomic.Int64
	scope   atomic.Pointer[scope]
	started time.Time
	expiry  *time.Timer
	key     indexKey
	// running ends when the index expires or loses its memory.
	running context.Context
	stop    context.CancelCauseFunc

	// The mutex of indexes guards these.
	used  time.Time
	bytes int
	sizes map[objectKey]int
}

type indexKey struct {
	token, namespace string
	// isForInbox marks an index that keeps only what the inbox needs. Its namespace may be metav1.NamespaceAll.
	isForInbox bool
}

type objectKey struct {
	kind reflect.Type
	name client.ObjectKey
}

type indexes struct {
	// maxBytes is the memory for all indexes; 0 for no limit.
	maxBytes int

	mu    sync.Mutex
	byKey map[indexKey]*index
	bytes int
}

// open returns the index of a token and a namespace. Each call asks the API server first, because a watch outlives
// an expired token and a revoked role.
func (all *indexes) open(ctx context.Context, c client.WithWatch, token, namespace string) (*index, error) {
	if err := checkAccess(ctx, c, namespace); err != nil {
		return nil, err
	}
	x := all.findOrStart(c, indexKey{token: token, namespace: namespace})
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(x.running, func() { cancel(context.Cause(x.running)) })()
	if !cache.WaitForCacheSync(ctx.Done(), x.hasSynced) || x.running.Err() != nil {
		return nil, cmp.Or(context.Cause(x.running), context.Cause(ctx))
	}
	return x, nil
}

func checkAccess(ctx context.Context, c client.Reader, namespace string) error {
	return c.List(ctx, &v1alpha1.DelegationList{}, client.InNamespace(namespace), client.Limit(1))
}

func (all *indexes) findOrStart(c client.WithWatch, key indexKey) *index {
	all.mu.Lock()
	defer all.mu.Unlock()
	if x := all.byKey[key]; x != nil && x.expiry.Stop() {
		x.expiry.Reset(indexLifetime)
		x.used = time.Now()
		return x
	} else if x != nil {
		all.remove(x, nil)
	}
	x := &index{key: key, changes: new(atomic.Int64), started: time.Now(), used: time.Now(), sizes: map[objectKey]int{}}
	// The informers' errors aren't logged: the user's next request gets the same error and shows it.
	x.running, x.stop = context.WithCancelCause(logr.NewContext(context.Background(), logr.Discard()))
	x.delegations, x.hasSynced = all.watch(x, c, &v1alpha1.Delegation{}, &v1alpha1.DelegationList{})
	if !key.isForInbox {
		all.watch(x, c, &v1alpha1.RemoteAgent{}, &v1alpha1.RemoteAgentList{})
		x.schedules, x.hasSyncedSchedules = all.watch(x, c,
			&v1alpha1.DelegationSchedule{}, &v1alpha1.DelegationScheduleList{})
	}
	x.expiry = time.AfterFunc(indexLifetime, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.remove(x, nil)
	})
	if all.byKey == nil {
		all.byKey = map[indexKey]*index{}
	}
	all.byKey[key], all.bytes = x, all.bytes+x.bytes
	all.enforceBudget()
	return x
}

// remove stops an index. The caller holds the mutex.
func (all *indexes) remove(x *index, cause error) {
	x.stop(cause)
	x.expiry.Stop()
	if all.byKey[x.key] == x {
		delete(all.byKey, x.key)
		all.bytes -= x.bytes
	}
}

// watch starts an informer for an index. The caller holds the mutex.
func (all *indexes) watch(
	x *index, c client.WithWatch, kind client.Object, emptyList client.ObjectList,
) (cache.Store, cache.InformerSynced) {
	x.bytes += watchBytes
	isNeeded := func(object any) bool { return !x.key.isForInbox || isNeededByInbox(object.(*v1alpha1.Delegation)) }
	transform := func(object any) (any, error) { //nolint:unparam // it is a cache.TransformFunc
		if isNeeded(object) {
			summarize(object)
		} else {
			d := object.(*v1alpha1.Delegation)
			*d = v1alpha1.Delegation{ObjectMeta: keepIdentity(d)}
		}
		all.noteSize(x, object.(client.Object), estimateBytes(object))
		return object, nil
	}
	options := func(o metav1.ListOptions) *client.ListOptions {
		return &client.ListOptions{Namespace: x.key.namespace, Limit: o.Limit, Continue: o.Continue, Raw: &o}
	}
	var store cache.Store
	// An informer has no filter, but calls its handlers right after it has stored an object.
	dropIfUnneeded := func(object any) bool {
		if isNeeded(object) {
			return false
		}
		_ = store.Delete(object) // it fails only for an object without a name
		all.noteSize(x, object.(client.Object), 0)
		return true
	}
	store, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ObjectType: kind,
		Transform:  transform,
		ListerWatcher: &cache.ListWatch{
			ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
				list := emptyList.DeepCopyObject().(client.ObjectList)
				// With the version "0", the API server ignores the limit and sends everything in one response.
				o.ResourceVersion, o.Limit = "", listPageSize
				if err := c.List(ctx, list, options(o)); err != nil {
					return nil, err
				}
				return list, meta.EachListItem(list, func(item runtime.Object) error {
					_, err := transform(item) // the informer would first collect all pages
					return err
				})
			},
			WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
				return c.Watch(ctx, emptyList, options(o))
			},
		},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc: func(object any) {
				if !dropIfUnneeded(object) {
					x.changes.Add(1)
				}
			},
			UpdateFunc: func(_, object any) {
				dropIfUnneeded(object)
				x.changes.Add(1)
			},
			DeleteFunc: func(deleted any) {
				if last, ok := deleted.(cache.DeletedFinalStateUnknown); ok {
					deleted = last.Obj
				}
				if object, ok := deleted.(client.Object); ok {
					all.noteSize(x, object, 0)
				}
				x.changes.Add(1)
			},
		},
	})
	go informer.RunWithContext(x.running)
	return store, informer.HasSynced
}

// list returns the summaries, the newest first. The caller must not change them.
func (x *index) list() []*v1alpha1.Delegation {
	var list []*v1alpha1.Delegation
	for _, d := range x.delegations.List() {
		list = append(list, d.(*v1alpha1.Delegation))
	}
	slices.SortFunc(list, func(a, b *v1alpha1.Delegation) int { return state.CompareAge(b, a) })
	return list
}

// streamEvents tells the browser when to load the page again. The first event covers the time without a stream.
func (v *visit) streamEvents(ctx context.Context) error {
	v.w.Header().Set("Content-Type", "text/event-stream")
	v.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	v.waitingElsewhere = nil                    // no budget covers what a stream keeps
	// A failed write cancels the context.
	send := func(event string) {
		_, _ = io.WriteString(v.w, "event: "+event+"\ndata: -\n\n")
		_ = http.NewResponseController(v.w).Flush()
	}
	for sent := int64(-1); ; {
		changes := v.index.changes.Load()
		for _, other := range v.otherChanges {
			changes += other.Load()
		}
		if changes != sent {
			sent = changes
			send("message")
		}
		select {
		case <-time.After(eventInterval):
		case <-v.index.running.Done(): // the stream must not keep a stopped index in memory
			send("renew")
			return nil
		case <-ctx.Done():
			send("renew")
			return nil
		}
	}
}
