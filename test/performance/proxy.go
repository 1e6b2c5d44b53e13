// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// measureProxy sends messages to the finance agent, alternately directly and through the proxy. Both store in SQLite.
func (l *lab) measureProxy() {
	for range l.rounds {
		for _, clients := range []int{1, writers} {
			l.measureRoute("direct", "", clients)
			l.measureRoute("proxy", testenv.Binary(l.t, "dedup-proxy"), clients, "--drain-tasks=4m")
			if l.against != "" {
				l.measureRoute("against "+l.against, l.against, clients)
			}
		}
	}
}

// measureRoute starts new processes: the agent works on after it has responded, which would slow down the next trial.
// If proxyBinary is empty, the clients call the agent directly.
func (l *lab) measureRoute(route, proxyBinary string, clients int, proxyFlags ...string) {
	agent := harness.StartAgent(l.t, "--dedup=false", "--approval=false", "--log-level=error", "--data-dir", l.t.TempDir())
	defer agent.Kill()
	url := agent.URL
	if proxyBinary != "" {
		store := "--store=sqlite:" + l.t.TempDir() + "/messages.db"
		proxy := harness.StartDedupProxyBinary(l.t, proxyBinary, url, append(proxyFlags, "--log-level=error", store)...)
		defer proxy.Kill()
		url = proxy.URL
	}
	l.sendMessages(url, clients, l.scale(50)) // warm-up
	start := time.Now()
	latencies := l.sendMessages(url, clients, l.scale(500))
	row := fmt.Sprintf("%s, concurrency %d", route, clients)
	l.results.add(row, "messages/s", float64(len(latencies))/time.Since(start).Seconds())
	l.results.add(row, "median, ms", quantile(latencies, 0.5))
	l.results.add(row, "p99, ms", quantile(latencies, 0.99))
}

// sendMessages sends n different messages and returns their latencies in milliseconds.
func (l *lab) sendMessages(url string, clients, n int) []float64 {
	const call = `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"configuration":{"returnImmediately":true},` +
		`"message":{"messageId":%q,"role":"ROLE_USER","parts":[{"text":"Reconcile September 2026"}]}}}`
	latencies := make([]float64, n)
	l.must(l.forEach(clients, n, func(i int) error {
		start := time.Now()
		response, err := l.fetch(http.MethodPost, url+"/a2a", fmt.Sprintf(call, uuid.NewString()))
		latencies[i] = toMillis(time.Since(start))
		if err == nil && !strings.Contains(response, `"task"`) {
			return fmt.Errorf("%s responded without a task: %s", url, response)
		}
		return err
	}))
	return latencies
}
