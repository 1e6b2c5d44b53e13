// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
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

	minBackoff, maxBackoff = time.Second, 5 * time.Minute
	// maxRecorded is how many events the record keeps for each recipient. It has room for the 20 questions that a
	// status shows, for their replies, and for each reason of a stall between them.
	maxRecorded = 72
	// maxRemembered is how many of the latest notifications the notifier remembers without their records.
	maxRemembered = 10_000
	// signingKeyName is the entry of the state's ConfigMap that has the key for the records.
	signingKeyName = "signing-key"
)

// notifier watches Delegations, sends their events, and then records them in an annotation.
//
// A queue holds the notification itself, not the Delegation's name: a time to live may delete a failed Delegation
// immediately.
type notifier struct {
	config *config
	client rest.Interface
	state
	// sent has the recipients and ids of the latest notifications, since two Delegations can show the same event.
	sent   *lru.Cache
	access listaccess.Tracker
	queues *queues
	// turns has a semaphore for each recipient. A channel serves its waiters in order, so namespaces take turns.
	turns   map[string]chan struct{}
	isReady atomic.Bool
}

// state is what the notifier keeps in its ConfigMap.
type state struct {
	// since says when each route was first configured.
	since map[route]time.Time
	// signingKey signs the entries of records. Otherwise an editor could record a notification before it is sent.
	signingKey []byte
}

// route says that a recipient gets one kind of event from one namespace, or from all, if the labels match.
type route struct {
	recipient string
	trigger   trigger
	namespace string
	selector  string
}

// notification is one event for one recipient.
type notification struct {
	event
	recipient  string
	delegation *summary
	// isSent keeps a failed write of the record from repeating the notification. Only the worker uses it.
	isSent bool
}

// summary is what the cache keeps of a Delegation, since there may be very many.
type summary struct {
	metav1.PartialObjectMetadata
	unrecorded []*notification
}

func newNotifier(ctx context.Context, cluster *rest.Config, c *config) (*notifier, error) {
	s, err := registerRoutes(ctx, cluster, c)
	if err != nil {
		return nil, fmt.Errorf("recording the subscriptions in ConfigMap %s: %w", c.State, err)
	}
	n := &notifier{config: c, state: s, sent: lru.New(maxRemembered), turns: map[string]chan struct{}{}}
	n.queues = &queues{deliver: n.deliver, byKey: map[queueKey]*queue{}}
	for r := range s.since {
		n.turns[r.recipient] = make(chan struct{}, 1)
	}

	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		return nil, err
	}
	cluster.APIPath, cluster.GroupVersion = "/apis", &v1alpha1.GroupVersion
	cluster.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	streamlist.Wrap(cluster)
	n.client, err = rest.RESTClientFor(cluster)
	return n, err
}

// registerRoutes returns the state, and stores the present time for new routes. That distinguishes
// history, which a new recipient doesn't want, from events that happened while the notifier was down.
func registerRoutes(ctx context.Context, cluster *rest.Config, c *config) (state, error) {
	core, err := corev1client.NewForConfig(cluster)
	if err != nil {
		return state{}, err
	}
	object, err := core.ConfigMaps(c.State.Namespace).Get(ctx, c.State.Name, metav1.GetOptions{})
	if err != nil {
		return state{}, err
	}
	if len(object.BinaryData[signingKeyName]) == 0 {
		object.BinaryData = map[string][]byte{signingKeyName: []byte(rand.Text())}
	}
	stored, since := object.Data, map[route]time.Time{}
	object.Data = map[string]string{}
	for _, r := range listRoutes(c.Subscriptions) {
		key := hashKey(r.recipient, string(r.trigger), r.namespace, r.selector)
		if since[r], err = time.Parse(time.RFC3339, stored[key]); err != nil {
			since[r] = time.Now().UTC().Truncate(time.Second)
		}
		object.Data[key] = since[r].Format(time.RFC3339)
	}
	_, err = core.ConfigMaps(object.Namespace).Update(ctx, object, metav1.UpdateOptions{})
	return state{since: since, signingKey: object.BinaryData[signingKeyName]}, err
}

func listRoutes(subscriptions []subscription) []route {
	var routes []route
	for _, s := range subscriptions {
		for _, recipient := range s.Recipients {
			for _, t := range orDefault(s.Triggers, allTriggers...) {
				for _, namespace := range orDefault(s.Namespaces, metav1.NamespaceAll) {
					routes = append(routes, route{recipient, t, namespace, s.Selector})
				}
			}
		}
	}
	return routes
}

// run works until the context ends. Notifications in progress are then finished and recorded.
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
	n.isReady.Store(true)
	slog.Info("watching Delegations", "recipients", len(n.turns))
	<-ctx.Done()
	return nil
}

func (n *notifier) newInformer(ctx context.Context, namespace string) (cache.SharedIndexInformer, error) {
	source := cache.NewListWatchFromClient(n.client, resource, namespace, fields.Everything())
	decode := func(text []byte) (runtime.Object, error) {
		d := &v1alpha1.Delegation{}
		err := d.UnmarshalJSON(text)
		return n.summarize(d), err
	}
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
	s.Namespace, s.Name, s.UID, s.ResourceVersion = d.Namespace, d.Name, d.UID, d.ResourceVersion
	record := readRecord(d)
	for _, e := range listEvents(d) {
		for recipient := range n.turns {
			m := &notification{event: e, recipient: recipient, delegation: s}
			if n.isSubscribed(recipient, d, e) && !slices.Contains(record[recordKey(d, recipient)], n.signEntry(m)) {
				s.unrecorded = append(s.unrecorded, m)
			}
		}
	}
	return s
}

// isSubscribed reports whether a recipient gets an event. One from before the subscription counts if it still waits.
func (n *notifier) isSubscribed(recipient string, d *v1alpha1.Delegation, e event) bool {
	for text, selector := range n.config.selectors {
		for _, scope := range []string{d.Namespace, metav1.NamespaceAll} {
			since, ok := n.since[route{recipient, e.trigger, scope, text}]
			if ok && (e.isWaiting || !e.time.Before(since)) && selector.Matches(labels.Set(d.Labels)) {
				return true
			}
		}
	}
	return false
}

// enqueueNew enqueues the notifications that the previous version of a Delegation didn't have.
func (n *notifier) enqueueNew(ctx context.Context, old, updated *summary) {
	for _, m := range updated.unrecorded {
		isSame := func(other *notification) bool { return other.key == m.key && other.recipient == m.recipient }
		if old.UID != updated.UID || !slices.ContainsFunc(old.unrecorded, isSame) {
			n.queues.add(ctx, m)
		}
	}
}

// deliver sends first and records then, so a crash repeats a notification instead of losing it.
func (n *notifier) deliver(ctx context.Context, m *notification, log *slog.Logger) error {
	id := [2]string{m.recipient, m.id(m.delegation)}
	if _, isRepeated := n.sent.Get(id); !m.isSent && !isRepeated {
		if err := n.sendInTurn(ctx, m); err != nil {
			return err
		}
		n.sent.Add(id, nil)
		log.Info("notification sent")
	}
	m.isSent = true
	ctx = context.WithoutCancel(ctx)
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error { return n.writeRecord(ctx, m) })
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("recording that it was sent: %w", err)
	}
	return nil
}

func (n *notifier) sendInTurn(ctx context.Context, m *notification) error {
	variables := m.describe(m.delegation, n.config.UIURL, func(name string) *v1alpha1.Delegation {
		d, _ := n.getDelegation(ctx, m.delegation.Namespace, name) // the notification then has fewer details
		return d
	})
	select {
	case n.turns[m.recipient] <- struct{}{}:
		defer func() { <-n.turns[m.recipient] }()
		return n.config.send(m.recipient, variables)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *notifier) getDelegation(ctx context.Context, namespace, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	if err := n.client.Get().Namespace(namespace).Resource(resource).Name(name).Do(ctx).Into(d); err != nil {
		return nil, err
	}
	return d, nil
}

// signEntry returns the entry that a record has for a notification: the event's key and a signature.
func (n *notifier) signEntry(m *notification) string {
	mac := hmac.New(sha256.New, n.signingKey)
	_, _ = fmt.Fprintf(mac, "%q %q %q", m.delegation.UID, m.recipient, m.key)
	return fmt.Sprintf("%s.%.8x", m.key, mac.Sum(nil))
}

// readRecord returns the entries of the events that were sent, by recordKey. An unreadable record counts as empty.
func readRecord(d *v1alpha1.Delegation) map[string][]string {
	var record map[string][]string
	if json.Unmarshal([]byte(d.Annotations[v1alpha1.NotifiedAnnotation]), &record) != nil || record == nil {
		return map[string][]string{}
	}
	return record
}

func (n *notifier) writeRecord(ctx context.Context, m *notification) error {
	d, err := n.getDelegation(ctx, m.delegation.Namespace, m.delegation.Name)
	if err != nil || d.UID != m.delegation.UID {
		return err
	}
	record, key := readRecord(d), recordKey(d, m.recipient)
	record[key] = append(record[key], n.signEntry(m))
	record[key] = record[key][max(0, len(record[key])-maxRecorded):]
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"resourceVersion": d.ResourceVersion,
		"annotations":     map[string]string{v1alpha1.NotifiedAnnotation: string(text)},
	}})
	if err != nil {
		return err
	}
	request := n.client.Patch(types.MergePatchType).Namespace(d.Namespace).Resource(resource).Name(d.Name)
	return request.Body(patch).Do(ctx).Error()
}

// recordKey doesn't show addresses to tenants.
func recordKey(d *v1alpha1.Delegation, recipient string) string {
	return hashKey(string(d.UID), recipient)
}

func hashKey(parts ...string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

func orDefault[T any](list []T, defaults ...T) []T {
	if len(list) == 0 {
		return defaults
	}
	return list
}
