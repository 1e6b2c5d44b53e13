// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package telemetry has the manager's Prometheus metrics and its traces; see docs/operate.md.
//
// The labels namespace and agent of a metric name a RemoteAgent. They are empty if it doesn't exist, since Delegations
// could make up any number of names.
package telemetry

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const prefix = "a2a_delegation_"

var factory = promauto.With(metrics.Registry)

// These metrics are updated when something happens.
var (
	Pushes        = newCounter("pushes_total", "Push notifications received, by HTTP status.", "code")
	DroppedEvents = newCounter("events_dropped_total", "Events that exceeded --event-qps.", "type")

	attempts   = newCounter("attempts_total", "Attempts to deliver a message.", withAgent("outcome")...)
	finished   = newCounter("finished_total", "Delegations that finished.", withAgent("client", "phase", "class")...)
	duplicates = newCounter("duplicate_tasks_total", "Extra tasks that an agent made of one message.", withAgent()...)
	mismatches = newCounter("digest_mismatches_total", "Messages refused for a reused messageId.", withAgent()...)
	delivery   = factory.NewHistogramVec(prometheus.HistogramOpts{
		Name: prefix + "delivery_duration_seconds", Help: "Time from a Delegation's creation to its acceptance.",
		Buckets: []float64{1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14400, 43200, 86400, 259200},
	}, withAgent())
	expiry = factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: prefix + "client_certificate_expiry_timestamp_seconds", Help: "Expiry of the client certificate.",
	}, withAgent())
)

// These gauges are computed at each scrape.
var (
	ready       = newDesc("agent_ready", "1 if the RemoteAgent is Ready, else 0.")
	queued      = newDesc("calls_queued", "Calls that wait for a slot at the agent.")
	delegations = newDesc("delegations", "Delegations that exist.", "client", "phase")
	needsPerson = newDesc("needs_person", "Delegations that need a correction or a decision.", "client", "reason")
	undelivered = newDesc("oldest_undelivered_timestamp_seconds", "Creation of the oldest due message.", "client")
	deadline    = newDesc("next_deadline_timestamp_seconds", "Next deadline of an undelivered message.", "client")
	question    = newDesc("oldest_question_timestamp_seconds", "Start of the oldest open question.", "client")
	stored      = newDesc("stored_result_bytes", "Content of results and questions in the cluster.", "client")
)

func withAgent(labels ...string) []string { return append([]string{"namespace", "agent"}, labels...) }

func newCounter(name, help string, labels ...string) *prometheus.CounterVec {
	return factory.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help}, labels)
}

func newDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(prefix+name, help, withAgent(labels...), nil)
}

// CountAttempt counts one attempt to deliver a message.
func CountAttempt(agent types.NamespacedName, outcome wire.Outcome) {
	attempts.WithLabelValues(agent.Namespace, agent.Name, string(outcome)).Inc()
}

// CountChanges counts what a successful status write changed.
func CountChanges(agent types.NamespacedName, old, d *v1alpha1.Delegation, now time.Time) {
	changes := record.Compare(&old.Status, &d.Status)
	if changes.IsDelivered {
		took := max(now.Sub(record.Read(d).DeliveryStart()), 0)
		delivery.WithLabelValues(agent.Namespace, agent.Name).Observe(took.Seconds())
	}
	if changes.HasMismatch {
		mismatches.WithLabelValues(agent.Namespace, agent.Name).Inc()
	}
	if n := len(d.Status.Delivery.Duplicates) - len(old.Status.Delivery.Duplicates); n > 0 {
		duplicates.WithLabelValues(agent.Namespace, agent.Name).Add(float64(n))
	}
	if changes.IsFinished {
		phase, class := string(d.Status.Phase), string(d.Status.Reason().Class())
		finished.WithLabelValues(agent.Namespace, agent.Name, d.Namespace, phase, class).Inc()
	}
}

// ClientCertificate records when a RemoteAgent's client certificate expires; zero if it has none.
func ClientCertificate(agent types.NamespacedName, expires time.Time) {
	if expires.IsZero() {
		expiry.DeleteLabelValues(agent.Namespace, agent.Name)
		return
	}
	expiry.WithLabelValues(agent.Namespace, agent.Name).Set(float64(expires.Unix()))
}

// ForgetAgent drops the series of a deleted RemoteAgent.
func ForgetAgent(agent types.NamespacedName) {
	type vector interface{ DeletePartialMatch(prometheus.Labels) int }
	for _, v := range []vector{attempts, finished, duplicates, mismatches, delivery, expiry} {
		v.DeletePartialMatch(prometheus.Labels{"namespace": agent.Namespace, "agent": agent.Name})
	}
}

// Collector computes gauges from the stores of the cache. A client's List would copy the struct of every finished
// Delegation at each scrape, even without deep copies.
type Collector struct {
	// CountQueued returns the number of calls that wait for a RemoteAgent.
	CountQueued func(types.UID) int

	mu                  sync.Mutex
	agents, delegations []toolscache.Store // one for each watched namespace
}

// WrapCache returns options for a cache that shares its stores with c. It needs o.NewInformer.
func (c *Collector) WrapCache(o cache.Options) cache.Options {
	newInformer := o.NewInformer
	o.NewInformer = func(
		lw toolscache.ListerWatcher, kind runtime.Object, resync time.Duration, indexers toolscache.Indexers,
	) toolscache.SharedIndexInformer {
		informer := newInformer(lw, kind, resync, indexers)
		c.mu.Lock()
		defer c.mu.Unlock()
		switch kind.(type) {
		case *v1alpha1.RemoteAgent:
			c.agents = append(c.agents, informer.GetStore())
		case *v1alpha1.Delegation:
			c.delegations = append(c.delegations, informer.GetStore())
		}
		return informer
	}
	return o
}

// Start implements manager.Runnable. So only the leader reports the gauges, and only after its cache has synced.
func (c *Collector) Start(context.Context) error { return metrics.Registry.Register(c) }

// Describe implements prometheus.Collector.
func (*Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{
		ready, queued, delegations, needsPerson, undelivered, deadline, question, stored,
	} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	values := gauges{}
	existing := map[types.NamespacedName]types.NamespacedName{} // the zero name for any other agent
	for _, store := range c.agents {
		for _, object := range store.List() {
			ra := object.(*v1alpha1.RemoteAgent)
			name, isReady := types.NamespacedName{Namespace: ra.Namespace, Name: ra.Name}, int64(0)
			if meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady) {
				isReady = 1
			}
			existing[name] = name
			values[series{desc: ready, agent: name}] = isReady
			values[series{desc: queued, agent: name}] = int64(c.CountQueued(ra.UID))
		}
	}
	for _, store := range c.delegations {
		for _, object := range store.List() {
			d := object.(*v1alpha1.Delegation)
			values.addDelegation(existing[d.AgentKey()], d)
		}
	}
	for s, value := range values {
		labels := []string{s.agent.Namespace, s.agent.Name}
		for _, label := range []string{s.client, s.state} {
			if label != "" {
				labels = append(labels, label)
			}
		}
		ch <- prometheus.MustNewConstMetric(s.desc, prometheus.GaugeValue, float64(value), labels...)
	}
}

// series identifies one value of a gauge. Client and state are empty if the gauge has no such label.
type series struct {
	desc   *prometheus.Desc
	agent  types.NamespacedName
	client string
	state  string // a phase or a reason
}

type gauges map[series]int64

func (g gauges) addDelegation(agent types.NamespacedName, d *v1alpha1.Delegation) {
	keepEarliest := func(desc *prometheus.Desc, t time.Time) {
		s := series{desc: desc, agent: agent, client: d.Namespace}
		if earliest, ok := g[s]; !ok || t.Unix() < earliest {
			g[s] = t.Unix()
		}
	}
	phase := cmp.Or(d.Status.Phase, v1alpha1.PhasePending)
	g[series{delegations, agent, d.Namespace, string(phase)}]++
	g[series{desc: stored, agent: agent, client: d.Namespace}] += d.Status.StoredBytes
	reason := d.Status.Reason()
	if reason.Class() == v1alpha1.ClassNeedsPerson {
		g[series{needsPerson, agent, d.Namespace, string(reason)}]++
	}
	switch phase {
	case v1alpha1.PhaseInputRequired, v1alpha1.PhaseAuthRequired:
		keepEarliest(question, d.AskedAt())
	case v1alpha1.PhasePending, v1alpha1.PhaseSending:
		if d.Status.TaskID != "" {
			return // it waits for its retry, whose message isn't due yet
		}
		start := record.Read(d).DeliveryStart()
		if !isWaitingForOthers(reason) {
			keepEarliest(undelivered, start)
		}
		if limit := d.Spec.DeliveryDeadline.Duration; limit > 0 {
			keepEarliest(deadline, start.Add(limit))
		}
		if d.Spec.NotAfter != nil && !record.Read(d).HasBegun() {
			keepEarliest(deadline, d.Spec.NotAfter.Time)
		}
	}
}

// isWaitingForOthers reports whether a message waits for a person or another Delegation, and not for its agent.
func isWaitingForOthers(reason v1alpha1.Reason) bool {
	class := reason.Class()
	return class == v1alpha1.ClassPaused || class == v1alpha1.ClassNeedsPerson ||
		reason == v1alpha1.ReasonWaitingForDelegation
}
