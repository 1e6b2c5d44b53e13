// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// indexTTL counts from an index's last request. It must exceed requestTimeout.
const indexTTL = 5 * time.Minute

// index caches summaries of one namespace's Delegations, watched with one user's token. It serves lists. Anything that
// the user acts on is read from the API server.
type index struct {
	key         indexKey
	delegations cache.Store
	hasSynced   cache.InformerSynced
	// schedules never syncs for a user who can't list them.
	schedules          cache.Store
	hasSyncedSchedules cache.InformerSynced
	// changes counts watch events. It is a pointer so that a stream can hold it without retaining the index.
	changes *atomic.Int64
	scope   atomic.Pointer[scope]
	user    atomic.Pointer[string]

	started time.Time
	expiry  *time.Timer
	// running is canceled when the index expires or is evicted.
	running context.Context
	stop    context.CancelCauseFunc

	// These fields are guarded by indexes.mu.
	used  time.Time
	bytes int
	sizes map[objectKey]int
}

type indexKey struct {
	token     string
	namespace string
	// inboxOnly is true if the index keeps only what the inbox needs. Its namespace may be metav1.NamespaceAll.
	inboxOnly bool
}

type objectKey struct {
	kind reflect.Type
	name client.ObjectKey
}

// list returns the summaries, newest first. The caller must not modify them.
func (x *index) list() []*v1alpha1.Delegation {
	var list []*v1alpha1.Delegation
	for _, d := range x.delegations.List() {
		list = append(list, d.(*v1alpha1.Delegation))
	}

	slices.SortFunc(list, func(a, b *v1alpha1.Delegation) int { return state.CompareAge(b, a) })
	return list
}

type indexes struct {
	// maxBytes is the memory budget for all indexes, or 0 for no limit.
	maxBytes int

	mu    sync.Mutex
	byKey map[indexKey]*index
	bytes int
}

// open returns the synced index for a token and a namespace. It checks access on every call, because a watch outlives
// an expired token or a revoked role.
func (all *indexes) open(ctx context.Context, c client.WithWatch, token, namespace string) (*index, error) {
	if err := checkAccess(ctx, c, namespace); err != nil {
		return nil, err
	}

	x := all.findOrStart(c, indexKey{token: token, namespace: namespace})

	// Stop waiting if the index is evicted.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	unregister := context.AfterFunc(x.running, func() { cancel(context.Cause(x.running)) })
	defer unregister()

	synced := cache.WaitForCacheSync(ctx.Done(), x.hasSynced)
	if !synced || x.running.Err() != nil {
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

	x := all.byKey[key]
	if x == nil {
		return all.start(c, key)
	}

	expired := !x.expiry.Stop()
	if expired {
		all.remove(x, nil)
		return all.start(c, key)
	}

	x.expiry.Reset(indexTTL)
	x.used = time.Now()
	return x
}

// start adds an index and starts its informers. The caller holds the mutex.
func (all *indexes) start(c client.WithWatch, key indexKey) *index {
	x := &index{
		key:     key,
		changes: new(atomic.Int64),
		started: time.Now(),
		used:    time.Now(),
		sizes:   map[objectKey]int{},
	}

	// Informer errors aren't logged, because the user's next request gets the same error and displays it.
	x.running, x.stop = context.WithCancelCause(logr.NewContext(context.Background(), logr.Discard()))
	x.delegations, x.hasSynced = all.watch(x, c, &v1alpha1.Delegation{}, &v1alpha1.DelegationList{})
	if !key.inboxOnly {
		all.watch(x, c, &v1alpha1.RemoteAgent{}, &v1alpha1.RemoteAgentList{})
		x.schedules, x.hasSyncedSchedules = all.watch(x, c,
			&v1alpha1.DelegationSchedule{}, &v1alpha1.DelegationScheduleList{})
	}

	x.expiry = time.AfterFunc(indexTTL, func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.remove(x, nil)
	})

	if all.byKey == nil {
		all.byKey = map[indexKey]*index{}
	}
	all.byKey[key] = x
	all.bytes += x.bytes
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
