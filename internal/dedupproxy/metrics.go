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

// maxPrincipalLabels bounds the cardinality of the principal label. Additional principals are counted as "other".
const maxPrincipalLabels = 100

// sendResult is how a message was handled. It is the result label of a2a_dedup_sends_total.
type sendResult string

const (
	resultFirst    sendResult = "first"    // forwarded and accepted
	resultReplay   sendResult = "replay"   // answered with the original's outcome
	resultReleased sendResult = "released" // not delivered, so a retry will be forwarded
	resultInDoubt  sendResult = "open"     // forwarded without a conclusive response
)

// errorResults are the errors that override a call's result.
var errorResults = map[*proxyError]sendResult{
	errMismatch:       "mismatch",
	errInProgress:     "in_progress",
	errOutcomeUnknown: "outcome_unknown",
	errPrincipal:      "unauthenticated",
	errStore:          "store_failed",
}

// metrics are a proxy's Prometheus metrics.
type metrics struct {
	sends           *prometheus.CounterVec
	recoveries      *prometheus.CounterVec
	unsupported     *prometheus.CounterVec
	duplicates      prometheus.Counter
	inProgress      prometheus.Gauge
	upstreamLatency *prometheus.HistogramVec
	addedLatency    prometheus.Histogram

	// mu guards principalLabels, which maps principals to their hashes.
	mu              sync.Mutex
	principalLabels map[string]string
}

func newMetrics(registry prometheus.Registerer) *metrics {
	factory := promauto.With(registry)

	return &metrics{
		sends: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "a2a_dedup_sends_total",
			Help: "Messages received.",
		}, []string{"result"}),
		recoveries: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "a2a_dedup_recoveries_total",
			Help: "Attempts to recover in-doubt messages.",
		}, []string{"result"}),
		unsupported: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "a2a_dedup_unsupported_operations_total",
			Help: "Messages that the agent refused as UnsupportedOperation, by a hash of their sender.",
		}, []string{"principal"}),
		duplicates: factory.NewCounter(prometheus.CounterOpts{
			Name: "a2a_dedup_duplicate_tasks_total",
			Help: "Tasks created for a message that already had one.",
		}),
		inProgress: factory.NewGauge(prometheus.GaugeOpts{
			Name: "a2a_dedup_rows_in_progress",
			Help: "Messages that this process is forwarding or looking up.",
		}),
		upstreamLatency: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "a2a_dedup_upstream_seconds",
			Help:    "Time until the agent responded.",
			Buckets: prometheus.ExponentialBuckets(0.001, 2, 18),
		}, []string{"method"}),
		addedLatency: factory.NewHistogram(prometheus.HistogramOpts{
			Name:    "a2a_dedup_added_seconds",
			Help:    "Time that a message spent in the proxy.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 16),
		}),
		principalLabels: map[string]string{},
	}
}

// observeSend counts a message, and records the latency that the proxy added to it.
func (m *metrics) observeSend(result sendResult, err error, added time.Duration) {
	cause, _ := errors.AsType[*proxyError](err)
	result = cmp.Or(errorResults[cause], result)
	if result != "" {
		m.sends.WithLabelValues(string(result)).Inc()
	}

	m.addedLatency.Observe(added.Seconds())
}

func (m *metrics) countUnsupported(principal string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if len(m.principalLabels) < maxPrincipalLabels {
		m.principalLabels[principal] = fmt.Sprintf("%.6x", sha256.Sum256([]byte(principal)))
	}
	m.unsupported.WithLabelValues(cmp.Or(m.principalLabels[principal], "other")).Inc()
}

func (c *call) observeUpstream(method string, start time.Time) {
	elapsed := time.Since(start)
	c.upstreamTime += elapsed
	c.metrics.upstreamLatency.WithLabelValues(method).Observe(elapsed.Seconds())
}
