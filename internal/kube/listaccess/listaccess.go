// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package listaccess keeps informers working if they aren't allowed to list one of their namespaces. That also happens
// when a namespace is deleted, because its RoleBindings are deleted with it.
package listaccess

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

// retryInterval is the time between attempts to list a forbidden namespace.
const retryInterval = 5 * time.Second

// namespaceInError extracts the namespace from a Forbidden error. This is necessary because controller-runtime doesn't
// pass the namespace to the informer constructor.
var namespaceInError = regexp.MustCompile(` in the namespace "([^"]+)"`)

// Tracker tracks which informers are forbidden to list their namespace. The zero value is ready to use.
//
// If the initial list is forbidden, the informer syncs with an empty placeholder list. If a relist is forbidden, the
// informer keeps its objects. In both cases it retries until a list succeeds.
type Tracker struct {
	mu      sync.RWMutex
	sources []*source
	// placeholders holds the sources that started with a placeholder, by namespace.
	placeholders map[string][]*source
}

// source wraps the ListerWatcher of one informer.
type source struct {
	tracker  *Tracker
	delegate cache.ListerWatcherWithContext
	informer cache.SharedIndexInformer
	kind     string

	// listed is true once the informer has received a list. Only the informer's reflector accesses it.
	listed bool

	// forbiddenErr is the error of the latest list, if it was forbidden. It is guarded by tracker.mu.
	forbiddenErr error
	// namespace is known only after a list has been forbidden. It is guarded by tracker.mu.
	namespace string
}

// NewInformer wraps lw, passes it to build, and tracks the resulting informer. Informers of the same kind are assumed
// to watch different namespaces.
func (t *Tracker) NewInformer(
	kind string, lw cache.ListerWatcher, build func(cache.ListerWatcher) cache.SharedIndexInformer,
) cache.SharedIndexInformer {
	src := &source{
		tracker:  t,
		delegate: cache.ToListerWatcherWithContext(lw),
		kind:     kind,
	}
	src.informer = build(&cache.ListWatch{ListWithContextFunc: src.list, WatchFuncWithContext: src.watch})

	t.mu.Lock()
	defer t.mu.Unlock()

	t.sources = append(t.sources, src)
	return src.informer
}

// CheckReady returns an error if an informer hasn't synced yet, or if a kind is forbidden in every namespace.
func (t *Tracker) CheckReady() error {
	t.mu.RLock()
	defer t.mu.RUnlock()

	listableKinds := map[string]bool{}
	for _, src := range t.sources {
		if !src.informer.HasSynced() {
			return fmt.Errorf("the first list of %s hasn't arrived", src.kind)
		}
		if src.forbiddenErr == nil {
			listableKinds[src.kind] = true
		}
	}

	for _, src := range t.sources {
		if !listableKinds[src.kind] {
			return fmt.Errorf("no namespace can be listed: %w", src.forbiddenErr)
		}
	}
	return nil
}

// MissingKinds returns the kinds whose informer for the namespace still holds only the placeholder.
func (t *Tracker) MissingKinds(namespace string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()

	var kinds []string
	for _, src := range t.placeholders[namespace] {
		if src.informer.GetStore().LastStoreSyncResourceVersion() == "" {
			kinds = append(kinds, src.kind)
		}
	}
	return kinds
}

func (s *source) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	for {
		list, err := s.delegate.ListWithContext(ctx, options)
		namespaceForbidden := s.recordAccess(ctx, err)
		if !namespaceForbidden || options.Continue != "" {
			return list, err
		}

		if !s.listed {
			s.recordPlaceholder()
			return &metav1.List{}, nil
		}

		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (s *source) watch(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
	// With WatchList, the watch itself delivers the initial objects.
	followsList := options.SendInitialEvents == nil
	if followsList {
		if options.ResourceVersion == "" {
			// This error makes the reflector relist without logging a warning.
			return nil, apierrors.NewResourceExpired("a placeholder can't be watched")
		}
		s.listed = true
	}

	watcher, err := s.delegate.WatchWithContext(ctx, options)
	if err != nil {
		return watcher, err
	}

	s.listed = true
	s.recordAccess(ctx, nil)
	return watcher, nil
}

func (s *source) recordPlaceholder() {
	tracker := s.tracker
	tracker.mu.Lock()
	defer tracker.mu.Unlock()

	if tracker.placeholders == nil {
		tracker.placeholders = map[string][]*source{}
	}
	tracker.placeholders[s.namespace] = append(tracker.placeholders[s.namespace], s)
	s.listed = true
}

// recordAccess records the outcome of a request, and reports whether it was forbidden for a specific namespace. Losing
// and regaining access are logged once per namespace rather than once per kind.
func (s *source) recordAccess(ctx context.Context, err error) (namespaceForbidden bool) {
	if err != nil && !apierrors.IsForbidden(err) {
		return false
	}

	s.tracker.mu.Lock()
	defer s.tracker.mu.Unlock()

	if match := namespaceInError.FindStringSubmatch(fmt.Sprint(err)); match != nil {
		s.namespace = match[1]
		namespaceForbidden = true
	}

	forbiddenBefore := s.tracker.isForbiddenLocked(s.namespace)
	s.forbiddenErr = err
	forbiddenNow := s.tracker.isForbiddenLocked(s.namespace)

	if forbiddenNow && !forbiddenBefore {
		klog.FromContext(ctx).Error(err, "A namespace can't be listed, and is skipped until it can. "+
			"Restore its RoleBinding, or remove it from the configured namespaces", "namespace", s.namespace)
	}
	if forbiddenBefore && !forbiddenNow {
		klog.FromContext(ctx).Info("A namespace can be listed again", "namespace", s.namespace)
	}

	return namespaceForbidden
}

// isForbiddenLocked reports whether any kind is forbidden in the namespace. The caller must hold t.mu.
func (t *Tracker) isForbiddenLocked(namespace string) bool {
	if namespace == "" {
		return false
	}

	return slices.ContainsFunc(t.sources, func(src *source) bool {
		return src.namespace == namespace && src.forbiddenErr != nil
	})
}
