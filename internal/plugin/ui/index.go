// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ui

import (
	"context"
	"io"
	"maps"
	"net/http"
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
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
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
	// changes counts the events of Delegations and RemoteAgents.
	changes atomic.Int64
	expiry  *time.Timer
}

type indexKey struct{ token, namespace string }

type indexes struct {
	mu    sync.Mutex
	byKey map[indexKey]*index
}

// open returns the index of a token and a namespace. Each call asks the API server first, because a watch outlives
// an expired token and a revoked role.
func (all *indexes) open(ctx context.Context, c client.WithWatch, token, namespace string) (*index, error) {
	if err := checkAccess(ctx, c, namespace); err != nil {
		return nil, err
	}
	x := all.findOrStart(c, indexKey{token, namespace})
	if !cache.WaitForCacheSync(ctx.Done(), x.hasSynced) {
		return nil, ctx.Err()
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
		return x
	}
	// The informers' errors aren't logged: the user's next request gets the same error and shows it.
	ctx, stop := context.WithCancel(logr.NewContext(context.Background(), logr.Discard()))
	x := &index{}
	x.delegations, x.hasSynced = x.watch(ctx, c, key.namespace, &v1alpha1.Delegation{}, &v1alpha1.DelegationList{})
	x.watch(ctx, c, key.namespace, &v1alpha1.RemoteAgent{}, &v1alpha1.RemoteAgentList{})
	x.expiry = time.AfterFunc(indexLifetime, func() {
		stop()
		all.mu.Lock()
		defer all.mu.Unlock()
		if all.byKey[key] == x {
			delete(all.byKey, key)
		}
	})
	if all.byKey == nil {
		all.byKey = map[indexKey]*index{}
	}
	all.byKey[key] = x
	return x
}

func (x *index) watch(
	ctx context.Context, c client.WithWatch, namespace string, kind client.Object, emptyList client.ObjectList,
) (cache.Store, cache.InformerSynced) {
	options := func(o metav1.ListOptions) *client.ListOptions {
		return &client.ListOptions{Namespace: namespace, Limit: o.Limit, Continue: o.Continue, Raw: &o}
	}
	store, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ObjectType: kind,
		Transform:  summarize,
		ListerWatcher: &cache.ListWatch{
			ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
				list := emptyList.DeepCopyObject().(client.ObjectList)
				o.ResourceVersion = "" // with "0", the API server ignores the limit and sends everything in one response
				if err := c.List(ctx, list, options(o)); err != nil {
					return nil, err
				}
				return list, meta.EachListItem(list, func(item runtime.Object) error {
					_, err := summarize(item) // the informer would first collect all pages
					return err
				})
			},
			WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
				return c.Watch(ctx, emptyList, options(o))
			},
		},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc:    func(any) { x.changes.Add(1) },
			UpdateFunc: func(_, _ any) { x.changes.Add(1) },
			DeleteFunc: func(any) { x.changes.Add(1) },
		},
	})
	go informer.RunWithContext(ctx)
	return store, informer.HasSynced
}

// summarize removes the large fields of a Delegation, which no list shows.
func summarize(object any) (any, error) {
	if d, ok := object.(*v1alpha1.Delegation); ok {
		d.ManagedFields = nil
		// The journal shows whether a failed job waits for a retry.
		maps.DeleteFunc(d.Annotations, func(key, _ string) bool {
			return key != v1alpha1.AttemptAnnotation || !d.Status.Phase.Retryable()
		})
		d.Spec.Message = textMessage(findTitle(d))
		d.Status.Results, d.Status.TaskMetadata = v1alpha1.Results{}, nil
		for i := range d.Status.Questions {
			d.Status.Questions[i].Results = v1alpha1.Results{}
		}
	}
	return object, nil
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
	// A failed write cancels the context.
	send := func(event string) {
		_, _ = io.WriteString(v.w, "event: "+event+"\ndata: -\n\n")
		_ = http.NewResponseController(v.w).Flush()
	}
	for sent := int64(-1); ; {
		if changes := v.index.changes.Load(); changes != sent {
			sent = changes
			send("message")
		}
		select {
		case <-time.After(eventInterval):
		case <-ctx.Done():
			send("renew")
			return nil
		}
	}
}
