// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/lru"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/listaccess"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
)

const (
	resource = "delegations"

	// sentCacheSize is the number of recent notifications that are deduplicated in memory.
	sentCacheSize = 10_000
)

// notifier watches Delegations, sends a notification for each event, and then records it in an annotation.
type notifier struct {
	state

	config *config
	client rest.Interface
	access listaccess.Tracker
	queues *queues
	ready  atomic.Bool

	// sent holds the deliveryKeys of recent notifications, because a job and its reply report the same event.
	sent *lru.Cache
	// semaphores limits each recipient to one send at a time. A channel serves its waiters in order, so namespaces are
	// served round-robin.
	semaphores map[string]chan struct{}
	attempts   attempts
}

// notification is one event for one recipient.
type notification struct {
	event

	recipient  string
	delegation *summary
	// sent prevents a second send if only recording the notification failed. Only the queue's worker accesses it.
	sent bool
}

func (m *notification) deliveryKey() deliveryKey {
	return deliveryKey{recipient: m.recipient, id: m.id(m.delegation)}
}

func newNotifier(ctx context.Context, cluster *rest.Config, c *config) (*notifier, error) {
	persisted, err := syncState(ctx, cluster, c)
	if err != nil {
		return nil, fmt.Errorf("recording the subscriptions in ConfigMap %s: %w", c.State, err)
	}

	client, err := newDelegationClient(cluster)
	if err != nil {
		return nil, err
	}

	n := &notifier{
		state:      persisted,
		config:     c,
		client:     client,
		sent:       lru.New(sentCacheSize),
		semaphores: map[string]chan struct{}{},
	}
	n.queues = &queues{deliver: n.deliver, byKey: map[queueKey]*queue{}}
	for r := range persisted.since {
		n.semaphores[r.recipient] = make(chan struct{}, 1)
	}

	return n, nil
}

// run blocks until ctx is canceled, and then waits until in-flight notifications are sent and recorded.
func (n *notifier) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer n.queues.wait()
	defer cancel()

	var synced []cache.InformerSynced
	for _, namespace := range orDefault(n.config.Namespaces, metav1.NamespaceAll) {
		informer, err := n.newInformer(ctx, namespace)
		if err != nil {
			return err
		}

		synced = append(synced, informer.HasSynced)
		go informer.RunWithContext(ctx)
	}

	if !cache.WaitForCacheSync(ctx.Done(), synced...) {
		return nil
	}
	n.ready.Store(true)
	slog.Info("watching Delegations", "recipients", len(n.semaphores))

	<-ctx.Done()
	return nil
}

// deliver sends a notification before recording it, so that a crash repeats it instead of losing it.
func (n *notifier) deliver(ctx context.Context, m *notification, log *slog.Logger) error {
	key := m.deliveryKey()
	_, duplicate := n.sent.Get(key)

	if !m.sent && !duplicate {
		err := n.send(ctx, m)
		switch {
		case errors.Is(err, errEmpty):
			log.Info("notification skipped", "cause", err)
		case err != nil:
			return err
		default:
			log.Info("notification sent")
		}
		n.sent.Add(key, nil)
	}
	m.sent = true

	// Record the notification even during shutdown, or the next process would send it again.
	ctx = context.WithoutCancel(ctx)
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return n.writeRecord(ctx, m) })
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("recording that it was sent: %w", err)
	}
	return nil
}

func (n *notifier) send(ctx context.Context, m *notification) error {
	variables := m.variables(m.delegation, n.config.UIURL, func(name string) *v1alpha1.Delegation {
		d, _ := n.getDelegation(ctx, m.delegation.Namespace, name) // on error, the notification has fewer details
		return d
	})

	semaphore := n.semaphores[m.recipient]
	select {
	case semaphore <- struct{}{}:
		defer func() { <-semaphore }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if err := n.config.awaitService(ctx, m.recipient); err != nil {
		return err
	}
	return n.attempts.run(m.deliveryKey(), func() error { return n.config.send(m.recipient, variables) })
}

func (n *notifier) getDelegation(ctx context.Context, namespace, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	if err := n.client.Get().Namespace(namespace).Resource(resource).Name(name).Do(ctx).Into(d); err != nil {
		return nil, err
	}
	return d, nil
}

func newDelegationClient(cluster *rest.Config) (*rest.RESTClient, error) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}

	cluster = rest.CopyConfig(cluster)
	cluster.APIPath = "/apis"
	cluster.GroupVersion = &v1alpha1.GroupVersion
	cluster.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	streamlist.Wrap(cluster)

	return rest.RESTClientFor(cluster)
}
