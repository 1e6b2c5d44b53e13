// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	toolswatch "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// event is a step in the lifecycle of a Delegation.
type event string

const (
	created   event = "created"   // just before the request to the API server
	received  event = "received"  // the agent has the message
	bound     event = "bound"     // a watch shows the task's id
	completed event = "completed" // a watch shows the phase Completed
)

// tenant is a namespace with its agents. It times the events of its Delegations.
type tenant struct {
	*lab
	namespace string
	agent     *agent
	agentURL  string
	// text follows the Delegation's name in each message.
	text string
	// expect is the expectation of each new Delegation. It may be nil.
	expect *v1alpha1.Expectation

	mu    sync.Mutex
	times map[event]map[string]time.Time
}

// newTenant creates the namespace and one RemoteAgent for each behavior, named after it.
func (l *lab) newTenant(namespace string, spec v1alpha1.RemoteAgentSpec, agents ...behavior) *tenant {
	t := &tenant{
		lab: l, namespace: namespace,
		text:  strings.Repeat("Reconcile the accounts of September 2026 with the bank's statement. ", 8),
		times: map[event]map[string]time.Time{created: {}, received: {}, bound: {}, completed: {}},
	}
	t.agent = &agent{onMessage: func(name string) {
		if !t.record(received, name) {
			l.abort(fmt.Errorf("the agent received the message of %s/%s twice", namespace, name))
		}
	}}
	server := httptest.NewServer(t.agent)
	l.t.Cleanup(server.Close)
	t.agentURL = server.URL + "/"
	l.must(l.client.Create(l.ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}))
	for _, b := range agents {
		l.must(l.client.Create(l.ctx, t.newAgent(string(b), b, spec)))
	}
	return t
}

func (t *tenant) newAgent(name string, b behavior, spec v1alpha1.RemoteAgentSpec) *v1alpha1.RemoteAgent {
	if spec.CardURL == "" {
		spec.Interfaces = []v1alpha1.AgentInterface{{URL: t.agentURL + string(b)}}
	}
	return &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: t.namespace, Name: name}, Spec: spec}
}

// newDelegation sets no messageId, which the manager would look up first.
func (t *tenant) newDelegation(name string, b behavior) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: t.namespace, Name: name}}
	d.Spec.AgentRef.Name = string(b)
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: new(name + " " + t.text)}}
	d.Spec.Expect = t.expect
	return d
}

func makeNames(prefix string, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%s-%06d", prefix, i)
	}
	return names
}

func (t *tenant) create(b behavior, name string) error {
	t.record(created, name)
	return t.client.Create(t.ctx, t.newDelegation(name, b))
}

// delegate creates Delegations concurrently and waits until all have reached an event.
func (t *tenant) delegate(b behavior, until event, names ...string) {
	t.must(t.forEach(writers, len(names), func(i int) error { return t.create(b, names[i]) }))
	t.awaitEvent(until, names)
}

// startWatch records the events bound and completed from now on, until stop is called or the run ends. It uses no Go
// types, since the manager of another checkout may write another status.
func (t *tenant) startWatch() (stop func()) {
	list := &unstructured.UnstructuredList{}
	list.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("DelegationList"))
	t.must(t.client.List(t.ctx, list, client.InNamespace(t.namespace), client.Limit(1)))
	watcher, err := toolswatch.NewRetryWatcherWithContext(t.ctx, list.GetResourceVersion(), &cache.ListWatch{
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return t.client.Watch(ctx, list, &client.ListOptions{Namespace: t.namespace, Raw: &o})
		},
	})
	t.must(err)
	go func() {
		for change := range watcher.ResultChan() {
			d, ok := change.Object.(*unstructured.Unstructured)
			if !ok || change.Type == watch.Error {
				t.abort(fmt.Errorf("watching %s: %w", t.namespace, apierrors.FromObject(change.Object)))
				continue
			}
			status, _ := d.Object["status"].(object)
			text, _ := status["phase"].(string)
			switch phase := v1alpha1.Phase(text); {
			case phase == v1alpha1.PhaseCompleted:
				t.record(bound, d.GetName())
				t.record(completed, d.GetName())
			case phase.Finished() || phase == v1alpha1.PhaseUnknown:
				t.abort(fmt.Errorf("%s/%s is %s: %v", t.namespace, d.GetName(), phase, status["conditions"]))
			case status["taskId"] != nil:
				t.record(bound, d.GetName())
			}
		}
	}()
	return watcher.Stop
}

// record notes the time of an event. It returns false if the event has happened before.
func (t *tenant) record(e event, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, isRepeated := t.times[e][name]
	if !isRepeated {
		t.times[e][name] = time.Now()
	}
	return !isRepeated
}

// getTimes returns the times of an event by the Delegations' names.
func (t *tenant) getTimes(e event) map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.times[e])
}

// getSpan returns when an event happened first and last.
func (t *tenant) getSpan(e event) (first, last time.Time) {
	times := slices.SortedFunc(maps.Values(t.getTimes(e)), time.Time.Compare)
	return times[0], times[len(times)-1]
}

// getLatencies returns the milliseconds from each creation to an event.
func (t *tenant) getLatencies(e event, names []string) []float64 {
	from, to := t.getTimes(created), t.getTimes(e)
	var latencies []float64
	for _, name := range names {
		latencies = append(latencies, toMillis(to[name].Sub(from[name])))
	}
	return latencies
}

func (t *tenant) awaitEvent(e event, names []string) {
	t.await(fmt.Sprintf("the Delegations of %s are %s", t.namespace, e), func() bool {
		times := t.getTimes(e)
		return !slices.ContainsFunc(names, func(name string) bool { return times[name].IsZero() })
	})
}

// etcdKey returns where the API server stores a Delegation.
func (t *tenant) etcdKey(name string) string {
	return "/registry/a2a.delegation.dev/delegations/" + t.namespace + "/" + name
}

// awaitLastWrite waits until the Delegations stop changing, and returns how often they were written after their
// creation. etcd counts that in each key's version.
func (t *tenant) awaitLastWrite() int64 {
	for previous := int64(-1); ; time.Sleep(t.scaleTime(time.Second)) {
		response, err := t.etcd.Get(t.ctx, t.etcdKey(""), clientv3.WithPrefix(), clientv3.WithKeysOnly())
		t.must(err)
		var writes int64
		for _, kv := range response.Kvs {
			writes += kv.Version - 1
		}
		if writes == previous {
			return writes
		}
		previous = writes
	}
}

// measureStoredSize returns the average size of the Delegations in etcd, in KiB.
func (t *tenant) measureStoredSize() float64 {
	response, err := t.etcd.Get(t.ctx, t.etcdKey(""), clientv3.WithPrefix(), clientv3.WithLimit(1000))
	t.must(err)
	bytes := 0
	for _, kv := range response.Kvs {
		bytes += len(kv.Key) + len(kv.Value)
	}
	return float64(bytes) / 1024 / float64(max(len(response.Kvs), 1))
}

// createTemplate creates a Delegation for clone, and waits until a manager has brought it into a phase.
func (t *tenant) createTemplate(name string, b behavior, phase v1alpha1.Phase) *v1alpha1.Delegation {
	d := t.newDelegation(name, b)
	t.must(t.client.Create(t.ctx, d))
	t.await("the template is "+string(phase), func() bool {
		t.must(t.client.Get(t.ctx, client.ObjectKeyFromObject(d), d))
		return d.Status.Phase == phase
	})
	return d
}

// clone copies a bound Delegation in etcd, with new names and ids, and waits until the API server has the copies.
// Through the API server and the manager, 100,000 would take half an hour.
func (t *tenant) clone(d *v1alpha1.Delegation, names []string) {
	stored, err := t.etcd.Get(t.ctx, t.etcdKey(d.Name))
	t.must(err)
	taskID, _, _ := strings.Cut(d.Status.TaskID, "@") // the rest tells the agent what the task does
	cached := &metav1.ListOptions{ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan}
	for chunk := range slices.Chunk(names, 100) { // etcd allows 128 operations in a transaction
		var puts []clientv3.Op
		for _, name := range chunk {
			value := strings.ReplaceAll(string(stored.Kvs[0].Value), d.Name, name)
			value = strings.ReplaceAll(value, string(d.UID), uuid.NewString()) // also in messageId
			value = strings.ReplaceAll(value, d.Status.ContextID, uuid.NewString())
			value = strings.ReplaceAll(value, taskID, uuid.NewString())
			puts = append(puts, clientv3.OpPut(t.etcdKey(name), value))
		}
		response, err := t.etcd.Txn(t.ctx).Then(puts...).Commit()
		t.must(err)
		cached.ResourceVersion = fmt.Sprint(response.Header.Revision)
	}
	t.await("the API server has cached the copies", func() bool {
		err := t.client.List(t.ctx, &v1alpha1.DelegationList{}, &client.ListOptions{Namespace: "default", Raw: cached})
		if !apierrors.IsTimeout(err) && !apierrors.IsTooManyRequests(err) {
			t.must(err)
		}
		return err == nil
	})
}
