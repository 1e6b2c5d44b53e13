// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics are a proxy's Prometheus metrics.
type metrics struct {
	sends, recoveries, unsupported *prometheus.CounterVec
	duplicates                     prometheus.Counter
	inProgress                     prometheus.Gauge
	upstream                       *prometheus.HistogramVec
	added                          prometheus.Histogram

	mu sync.Mutex
	// labels are hashes of the first 100 principals.
	labels map[string]string
}

func newMetrics(registry prometheus.Registerer) *metrics {
	with := promauto.With(registry)
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return with.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	return &metrics{
		sends:      counter("a2a_dedup_sends_total", "Received messages.", "result"),
		recoveries: counter("a2a_dedup_recoveries_total", "Recoveries of messages with an open outcome.", "result"),
		unsupported: counter("a2a_dedup_unsupported_operations_total",
			"Messages that the agent refused as UnsupportedOperation, by a hash of their sender.", "principal"),
		duplicates: counter("a2a_dedup_duplicate_tasks_total", "Second tasks of one message.").WithLabelValues(),
		inProgress: with.NewGauge(prometheus.GaugeOpts{Name: "a2a_dedup_rows_in_progress",
			Help: "Messages that this process is forwarding or looking up."}),
		upstream: with.NewHistogramVec(prometheus.HistogramOpts{Name: "a2a_dedup_upstream_seconds",
			Help: "Time until the agent responded.", Buckets: prometheus.ExponentialBuckets(0.001, 2, 18)}, []string{"method"}),
		added: with.NewHistogram(prometheus.HistogramOpts{Name: "a2a_dedup_added_seconds",
			Help: "Time that a message spent in the proxy.", Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16)}),
		labels: map[string]string{},
	}
}

var errorResults = map[*proxyError]string{errMismatch: "mismatch", errInProgress: "in_progress",
	errOutcomeUnknown: "outcome_unknown", errPrincipal: "unauthenticated", errStore: "store_failed"}

// countSend counts a message by its error, or else by the given result.
func (m *metrics) countSend(result string, err error, added time.Duration) {
	own, _ := errors.AsType[*proxyError](err)
	if result = cmp.Or(errorResults[own], result); result != "" {
		m.sends.WithLabelValues(result).Inc()
	}
	m.added.Observe(added.Seconds())
}

func (m *metrics) countUnsupported(principal string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.labels) < 100 {
		m.labels[principal] = fmt.Sprintf("%.6x", sha256.Sum256([]byte(principal)))
	}
	m.unsupported.WithLabelValues(cmp.Or(m.labels[principal], "other")).Inc()
}

func (c *call) observeAgent(method string, start time.Time) {
	c.waited += time.Since(start)
	c.metrics.upstream.WithLabelValues(method).Observe(time.Since(start).Seconds())
}
