// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
)

// summary is what the informer caches instead of a Delegation, to save memory.
type summary struct {
	metav1.PartialObjectMetadata

	unrecorded []*notification
}

// newInformer returns an informer that enqueues the unrecorded notifications of a namespace.
func (n *notifier) newInformer(ctx context.Context, namespace string) (cache.SharedIndexInformer, error) {
	decode := func(text []byte) (runtime.Object, error) {
		d := &v1alpha1.Delegation{}
		err := d.UnmarshalJSON(text)
		return n.summarize(d), err
	}

	source := cache.NewListWatchFromClient(n.client, resource, namespace, fields.Everything())
	informer := n.access.NewInformer(resource, source, func(source cache.ListerWatcher) cache.SharedIndexInformer {
		return streamlist.NewInformer(source, &v1alpha1.Delegation{}, 0, nil, decode)
	})

	err := informer.SetTransform(func(object any) (any, error) {
		if d, ok := object.(*v1alpha1.Delegation); ok {
			return n.summarize(d), nil
		}
		return object, nil
	})
	if err != nil {
		return nil, err
	}

	_, err = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(added any) { n.enqueueNew(ctx, &summary{}, added.(*summary)) },
		UpdateFunc: func(old, updated any) { n.enqueueNew(ctx, old.(*summary), updated.(*summary)) },
	})
	return informer, err
}

func (n *notifier) summarize(d *v1alpha1.Delegation) *summary {
	s := &summary{}
	s.Namespace = d.Namespace
	s.Name = d.Name
	s.UID = d.UID
	s.ResourceVersion = d.ResourceVersion

	recorded := readRecord(d)
	for _, e := range allEvents(d) {
		for recipient := range n.semaphores {
			if !n.isSubscribed(recipient, d, e) {
				continue
			}

			m := &notification{event: e, recipient: recipient, delegation: s}
			if !slices.Contains(recorded[recordKey(d, recipient)], n.signedEntry(m)) {
				s.unrecorded = append(s.unrecorded, m)
			}
		}
	}

	return s
}

// enqueueNew enqueues the notifications that the previous version of a Delegation didn't have.
func (n *notifier) enqueueNew(ctx context.Context, old, updated *summary) {
	for _, m := range updated.unrecorded {
		same := func(other *notification) bool { return other.key == m.key && other.recipient == m.recipient }
		enqueued := old.UID == updated.UID && slices.ContainsFunc(old.unrecorded, same)
		if !enqueued {
			n.queues.add(ctx, m)
		}
	}
}
