// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package telemetry provides the manager's Prometheus metrics and OpenTelemetry traces. See docs/operate/metrics.md.
//
// The "namespace" label is the namespace of the object that a metric describes, because alerts are commonly routed by
// that label. Job metrics identify the RemoteAgent by "agent_namespace" and "agent". Both are empty if the RemoteAgent
// doesn't exist, because Delegations can reference arbitrary names, which would make the cardinality unbounded.
package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const prefix = "a2a_delegation_"

var factory = promauto.With(metrics.Registry)

var (
	// Pushes counts the received push notifications by HTTP status code.
	Pushes = newCounter("pushes_total", "Push notifications received, by HTTP status.", "code")
	// DroppedEvents counts the Events that the rate limiter dropped, by Event type.
	DroppedEvents = newCounter("events_dropped_total", "Events that exceeded --event-qps.", "type")
)

// Metrics that are updated as changes happen. See Collector for those that are computed at scrape time.
var (
	attempts   = newCounter("attempts_total", "Attempts to deliver a message.", agentLabels("outcome")...)
	finished   = newCounter("finished_total", "Jobs that finished.", jobLabels("phase", "class")...)
	tokens     = newCounter("tokens_total", "Tokens of ended tasks, as their agents report them.", jobLabels("type")...)
	duplicates = newCounter("duplicate_tasks_total", "Duplicate tasks created by an agent.", agentLabels()...)
	mismatches = newCounter("digest_mismatches_total", "Messages refused for a reused messageId.", jobLabels()...)

	deliveryDuration = factory.NewHistogramVec(prometheus.HistogramOpts{
		Name:    prefix + "delivery_duration_seconds",
		Help:    "Time from a Delegation's creation to its acceptance.",
		Buckets: []float64{1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14400, 43200, 86400, 259200},
	}, agentLabels())

	certificateExpiry = factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: prefix + "client_certificate_expiry_timestamp_seconds",
		Help: "Expiration time of the client certificate.",
	}, agentLabels())
)

// CountAttempt counts one attempt to deliver a message.
func CountAttempt(agent types.NamespacedName, outcome wire.Outcome) {
	attempts.WithLabelValues(agent.Namespace, agent.Name, string(outcome)).Inc()
}

// CountChanges updates the metrics for a status transition. Call it only after the status write has succeeded.
func CountChanges(agent types.NamespacedName, old, updated *v1alpha1.Delegation, now time.Time) {
	changes := record.Compare(&old.Status, &updated.Status)

	if changes.Delivered {
		duration := max(now.Sub(record.Read(updated).DeliveryStart()), 0)
		deliveryDuration.WithLabelValues(agent.Namespace, agent.Name).Observe(duration.Seconds())
	}

	if changes.DigestMismatch {
		mismatches.WithLabelValues(agent.Namespace, agent.Name, updated.Namespace).Inc()
	}

	newDuplicates := len(updated.Status.Delivery.Duplicates) - len(old.Status.Delivery.Duplicates)
	if newDuplicates > 0 {
		duplicates.WithLabelValues(agent.Namespace, agent.Name).Add(float64(newDuplicates))
	}

	countTokens(agent, old, updated)

	if changes.Finished && updated.Spec.Continues == nil {
		phase := string(updated.Status.Phase)
		class := string(updated.Status.Reason().Class())
		if record.HasSucceeded(&updated.Status) {
			class = string(v1alpha1.ClassReady) // even if the result of an earlier success is missing
		}
		finished.WithLabelValues(agent.Namespace, agent.Name, updated.Namespace, phase, class).Inc()
	}
}

// countTokens counts each task once, when the status first has its final usage.
func countTokens(agent types.NamespacedName, old, updated *v1alpha1.Delegation) {
	hasFinalUsage := func(s *v1alpha1.DelegationStatus) bool { return s.State.Terminal() && s.Tokens.Total > 0 }

	// A job that is deleted and applied again finds its ended task once more.
	isFoundAgain := old.Status.TaskID == "" && updated.Status.RecoveredBy == v1alpha1.RecoveredByReceipt
	if !hasFinalUsage(&updated.Status) || hasFinalUsage(&old.Status) || isFoundAgain {
		return
	}

	usage := updated.Status.Tokens
	tokens.WithLabelValues(agent.Namespace, agent.Name, updated.Namespace, "input").Add(float64(usage.Input))
	tokens.WithLabelValues(agent.Namespace, agent.Name, updated.Namespace, "output").Add(float64(usage.Output))
}

// SetClientCertificateExpiry reports when a RemoteAgent's client certificate expires. The zero time means that it has
// none, and removes the series.
func SetClientCertificateExpiry(agent types.NamespacedName, expires time.Time) {
	if expires.IsZero() {
		certificateExpiry.DeleteLabelValues(agent.Namespace, agent.Name)
		return
	}

	certificateExpiry.WithLabelValues(agent.Namespace, agent.Name).Set(float64(expires.Unix()))
}

// ForgetAgent removes all series of a deleted RemoteAgent.
func ForgetAgent(agent types.NamespacedName) {
	agentSeries := prometheus.Labels{"namespace": agent.Namespace, "agent": agent.Name}
	attempts.DeletePartialMatch(agentSeries)
	duplicates.DeletePartialMatch(agentSeries)
	deliveryDuration.DeletePartialMatch(agentSeries)
	certificateExpiry.DeletePartialMatch(agentSeries)

	jobSeries := prometheus.Labels{"agent_namespace": agent.Namespace, "agent": agent.Name}
	finished.DeletePartialMatch(jobSeries)
	tokens.DeletePartialMatch(jobSeries)
	mismatches.DeletePartialMatch(jobSeries)
}

// agentLabels prepends the labels that identify a RemoteAgent.
func agentLabels(labels ...string) []string {
	return append([]string{"namespace", "agent"}, labels...)
}

// jobLabels prepends the labels that identify a RemoteAgent and the namespace of its jobs.
func jobLabels(labels ...string) []string {
	return append([]string{"agent_namespace", "agent", "namespace"}, labels...)
}

func newCounter(name, help string, labels ...string) *prometheus.CounterVec {
	return factory.NewCounterVec(prometheus.CounterOpts{Name: prefix + name, Help: help}, labels)
}
