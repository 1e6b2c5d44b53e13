// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// indexTTL counts from an index's last request. It must exceed requestTimeout.
const indexTTL = 5 * time.Minute

// kind describes a type of object that the web UI lists.
type kind struct {
	resource    schema.GroupVersionResource
	emptyObject client.Object
	emptyList   client.ObjectList
	indexers    cache.Indexers
}

var (
	delegationKind = &kind{
		resource:    v1alpha1.GroupVersion.WithResource("delegations"),
		emptyObject: &v1alpha1.Delegation{},
		emptyList:   &v1alpha1.DelegationList{},
		indexers:    delegationIndexers,
	}
	scheduleKind = &kind{
		resource:    v1alpha1.GroupVersion.WithResource("delegationschedules"),
		emptyObject: &v1alpha1.DelegationSchedule{},
		emptyList:   &v1alpha1.DelegationScheduleList{},
	}
	agentKind = &kind{
		resource:    v1alpha1.GroupVersion.WithResource("remoteagents"),
		emptyObject: &v1alpha1.RemoteAgent{},
		emptyList:   &v1alpha1.RemoteAgentList{},
	}
	namespaceKind = &kind{
		resource:    corev1.SchemeGroupVersion.WithResource("namespaces"),
		emptyObject: &corev1.Namespace{},
		emptyList:   &corev1.NamespaceList{},
	}
)

type indexKey struct {
	kind *kind
	// namespace may be metav1.NamespaceAll.
	namespace string
	// inboxOnly is true if the index keeps only the Delegations that the inbox needs.
	inboxOnly bool
}

// index caches summaries of one kind of object in one namespace, for all users. It serves lists. Anything that a user
// acts on is read from the API server.
type index struct {
	key     indexKey
	store   cache.Indexer
	lenders lenders
	// synced is closed once the store has its first list.
	synced chan struct{}

	// changes counts the updates of the store, and inboxChanges those that can affect the inbox.
	changes      atomic.Int64
	inboxChanges atomic.Int64
	derived      derived

	started time.Time
	expiry  *time.Timer
	// running is canceled when the index expires, is evicted, or fails to get its first list.
	running context.Context
	stop    context.CancelCauseFunc

	// These fields are guarded by indexes.mu.
	bytes int
	sizes map[client.ObjectKey]int
}

func newIndex(key indexKey) *index {
	x := &index{
		key:     key,
		store:   cache.NewIndexer(cache.MetaNamespaceKeyFunc, key.kind.indexers),
		lenders: lenders{added: make(chan struct{}, 1)},
		synced:  make(chan struct{}),
		started: time.Now(),
		bytes:   watchBytes,
		sizes:   map[client.ObjectKey]int{},
	}

	// The reflector's errors aren't logged, because they would garble the terminal of a local web UI.
	x.running, x.stop = context.WithCancelCause(logr.NewContext(context.Background(), logr.Discard()))
	return x
}

func (x *index) hasSynced() bool {
	select {
	case <-x.synced:
		return true
	default:
		return false
	}
}

// awaitSync waits for the first list. It fails if the index has stopped.
func (x *index) awaitSync(ctx context.Context) error {
	select {
	case <-x.synced:
	case <-x.running.Done():
	case <-ctx.Done():
	}

	if x.running.Err() != nil {
		return context.Cause(x.running)
	}
	if !x.hasSynced() {
		return ctx.Err()
	}
	return nil
}

type indexes struct {
	// maxBytes is the memory budget for all indexes, or 0 for no limit.
	maxBytes int

	mu    sync.Mutex
	byKey map[indexKey]*index
	bytes int
	// evicted holds the keys of the indexes that were evicted less than evictionBackoff ago.
	evicted map[indexKey]bool
}

func newIndexes(maxBytes int) *indexes {
	return &indexes{maxBytes: maxBytes, byKey: map[indexKey]*index{}, evicted: map[indexKey]bool{}}
}

// open returns a synced index, if the user may list what it holds.
func (all *indexes) open(ctx context.Context, user login, key indexKey) (*index, error) {
	if err := checkAccess(ctx, user.client, key); err != nil {
		return nil, err
	}

	x, err := all.findOrStart(user, key)
	if err != nil {
		return nil, err
	}

	if err := x.awaitSync(ctx); err != nil {
		return nil, err
	}
	return x, nil
}

// findOrStart returns an index that may not have synced yet. The user must have just passed checkAccess for the key.
func (all *indexes) findOrStart(user login, key indexKey) (*index, error) {
	all.mu.Lock()
	defer all.mu.Unlock()

	// A complete index serves the inbox too.
	complete := all.byKey[indexKey{kind: key.kind, namespace: key.namespace}]
	if complete != nil && complete.hasSynced() {
		key = complete.key
	}
	if all.evicted[key] {
		return nil, errIndexTooLarge
	}

	x := all.byKey[key]
	if x != nil && !x.expiry.Stop() { // it has just expired
		all.remove(x, nil)
		x = nil
	}
	if x == nil {
		x = all.start(key)
	}

	x.expiry.Reset(indexTTL)
	x.lenders.add(user)
	return x, nil
}

// start adds an index and starts to fill it. The caller holds the mutex.
func (all *indexes) start(key indexKey) *index {
	x := newIndex(key)
	x.expiry = time.AfterFunc(indexTTL, func() { all.close(x, nil) })

	all.byKey[key] = x
	all.bytes += x.bytes
	all.enforceBudget()

	go (&feed{indexes: all, index: x}).run()
	return x
}

func (all *indexes) isEmpty(x *index) bool {
	all.mu.Lock()
	defer all.mu.Unlock()

	return len(x.sizes) == 0
}

// close stops an index. Requests that wait for it fail with the cause.
func (all *indexes) close(x *index, cause error) {
	all.mu.Lock()
	defer all.mu.Unlock()

	all.remove(x, cause)
}

// remove is like close, for a caller that holds the mutex.
func (all *indexes) remove(x *index, cause error) {
	x.stop(cause)
	x.expiry.Stop()
	if all.byKey[x.key] == x {
		delete(all.byKey, x.key)
		all.bytes -= x.bytes
	}
}
