// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// exportMetrics counts the table's deduplication results, and returns the Prometheus handler. The metrics have the
// same names as those of dedup-proxy, so the same alerts apply. An agent with many callers should limit the
// cardinality of the principal label.
func exportMetrics(table *dedup.Table) http.Handler {
	registry := prometheus.NewRegistry()
	sends := promauto.With(registry).NewCounterVec(prometheus.CounterOpts{
		Name: "a2a_dedup_sends_total",
		Help: "Received messages.",
	}, []string{"result"})
	unsupported := promauto.With(registry).NewCounterVec(prometheus.CounterOpts{
		Name: "a2a_dedup_unsupported_operations_total",
		Help: "Messages to tasks that have ended, by their sender.",
	}, []string{"principal"})

	// An alert sees the first increase only if the series starts at 0.
	for _, result := range []dedup.Result{dedup.First, dedup.Replay, dedup.Mismatch} {
		sends.WithLabelValues(string(result))
	}

	table.Observe = func(principal string, result dedup.Result) {
		if result == dedup.Unsupported {
			unsupported.WithLabelValues(principal).Inc()
			return
		}

		sends.WithLabelValues(string(result)).Inc()
	}

	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}
