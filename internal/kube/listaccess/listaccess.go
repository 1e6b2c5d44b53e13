// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package listaccess keeps a namespace that may not be listed from stopping the informers of other namespaces. Deleting
// a namespace has that effect too, since it deletes the RoleBindings.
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

// retryInterval is the time between two attempts to list a forbidden namespace.
const retryInterval = 5 * time.Second

// namespaceInError finds the namespace in the API server's refusal. controller-runtime doesn't pass the namespace to
// the constructor of an informer.
var namespaceInError = regexp.MustCompile(` in the namespace "([^"]+)"`)

// Tracker knows which informers may not list their namespace. Its zero value is ready to use.
//
// If its first list is forbidden, an informer syncs with an empty list, which is a placeholder. If a later list is
// forbidden, the informer keeps its objects. In both cases it lists again until that succeeds.
type Tracker struct {
	mu      sync.RWMutex
	sources []*source
	// placeholders has the sources that began with a placeholder, by namespace.
	placeholders map[string][]*source
}

// source lists and watches for one informer.
type source struct {
	tracker  *Tracker
	from     cache.ListerWatcherWithContext
	informer cache.SharedIndexInformer
	kind     string
	// hasList says that the informer has received a list. Only its reflector uses this field.
	hasList bool
	// refusal is the error of the latest list, if that was forbidden. The tracker's lock guards it and namespace.
	refusal   error
	namespace string
}

// NewInformer returns the informer that build makes of a wrapped lw. Informers with the same kind differ in namespace.
func (t *Tracker) NewInformer(
	kind string, lw cache.ListerWatcher, build func(cache.ListerWatcher) cache.SharedIndexInformer,
) cache.SharedIndexInformer {
	s := &source{tracker: t, from: cache.ToListerWatcherWithContext(lw), kind: kind}
	s.informer = build(&cache.ListWatch{ListWithContextFunc: s.list, WatchFuncWithContext: s.watch})
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sources = append(t.sources, s)
	return s.informer
}

// CheckReady returns an error until all informers have synced, and while a kind can't be listed in any namespace.
func (t *Tracker) CheckReady() error {
	t.mu.RLock()
	defer t.mu.RUnlock()
	isListed := map[string]bool{}
	for _, s := range t.sources {
		if !s.informer.HasSynced() {
			return fmt.Errorf("the first list of %s hasn't arrived", s.kind)
		}
		isListed[s.kind] = isListed[s.kind] || s.refusal == nil
	}
	for _, s := range t.sources {
		if !isListed[s.kind] {
			return fmt.Errorf("no namespace can be listed: %w", s.refusal)
		}
	}
	return nil
}

// ListMissingKinds returns the kinds whose informer holds only a placeholder of a namespace.
func (t *Tracker) ListMissingKinds(namespace string) []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var kinds []string
	for _, s := range t.placeholders[namespace] {
		if s.informer.GetStore().LastStoreSyncResourceVersion() == "" {
			kinds = append(kinds, s.kind)
		}
	}
	return kinds
}

func (s *source) list(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	for {
		list, err := s.from.ListWithContext(ctx, options)
		isNamespaceForbidden := s.recordAccess(ctx, err)
		switch {
		case !isNamespaceForbidden || options.Continue != "":
			return list, err
		case !s.hasList:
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
	followsList := options.SendInitialEvents == nil
	if followsList && options.ResourceVersion == "" {
		// This error makes the reflector list again, without a line in the log.
		return nil, apierrors.NewResourceExpired("a placeholder can't be watched")
	}
	w, err := s.from.WatchWithContext(ctx, options)
	s.hasList = s.hasList || followsList || err == nil
	if err == nil {
		s.recordAccess(ctx, nil)
	}
	return w, err
}

func (s *source) recordPlaceholder() {
	t := s.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.placeholders == nil {
		t.placeholders = map[string][]*source{}
	}
	t.placeholders[s.namespace] = append(t.placeholders[s.namespace], s)
	s.hasList = true
}

// recordAccess notes what a request has shown. It logs the loss and the return of a namespace once for all kinds.
func (s *source) recordAccess(ctx context.Context, err error) (isNamespaceForbidden bool) {
	if err != nil && !apierrors.IsForbidden(err) {
		return false
	}
	t := s.tracker
	t.mu.Lock()
	defer t.mu.Unlock()
	if match := namespaceInError.FindStringSubmatch(fmt.Sprint(err)); match != nil {
		s.namespace, isNamespaceForbidden = match[1], true
	}
	wasLost := t.isLost(s.namespace)
	s.refusal = err
	switch isLost := t.isLost(s.namespace); {
	case isLost && !wasLost:
		klog.FromContext(ctx).Error(err, "A namespace can't be listed, and is skipped until it can. "+
			"Restore its RoleBinding, or remove it from the configured namespaces", "namespace", s.namespace)
	case wasLost && !isLost:
		klog.FromContext(ctx).Info("A namespace can be listed again", "namespace", s.namespace)
	}
	return isNamespaceForbidden
}

func (t *Tracker) isLost(namespace string) bool {
	return namespace != "" &&
		slices.ContainsFunc(t.sources, func(s *source) bool { return s.namespace == namespace && s.refusal != nil })
}
