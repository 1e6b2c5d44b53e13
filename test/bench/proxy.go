// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/uuid"
)

// measureProxy sends messages to the finance agent, in turns directly and through the proxy. Both store in SQLite.
func (l *lab) measureProxy(ctx context.Context) error {
	for range l.rounds {
		for _, clients := range []int{1, writers} {
			for _, route := range []string{"direct", "proxy"} {
				if err := l.measureRoute(ctx, route, clients); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// measureRoute starts new processes: the agent works on after it has responded, which would slow down the next turn.
func (l *lab) measureRoute(ctx context.Context, route string, clients int) error {
	data := filepath.Join(l.dir, uuid.NewString())
	target, err := l.startProcess(ctx, l.binary("finance-agent"), "--listen",
		"--dedup=false", "--approval=false", "--log-level=error", "--data-dir="+data)
	if err != nil {
		return err
	}
	defer target.stop()
	if route == "proxy" {
		target, err = l.startProcess(ctx, l.binary("dedup-proxy"), "--listen", "--upstream="+target.url,
			"--principal=anonymous", "--log-level=error", "--store=sqlite:"+data+".db")
		if err != nil {
			return err
		}
		defer target.stop()
	}
	if _, err := sendMessages(ctx, target.url, clients, l.scale(50)); err != nil { // warm-up
		return err
	}
	start := time.Now()
	latencies, err := sendMessages(ctx, target.url, clients, l.scale(500))
	if err != nil {
		return err
	}
	row := fmt.Sprintf("%s, concurrency %d", route, clients)
	l.results.add(row, "messages/s", float64(len(latencies))/time.Since(start).Seconds())
	l.results.add(row, "median, ms", quantile(latencies, 0.5))
	l.results.add(row, "p99, ms", quantile(latencies, 0.99))
	return nil
}

// sendMessages sends n different messages and returns their latencies in milliseconds.
func sendMessages(ctx context.Context, url string, clients, n int) ([]float64, error) {
	const call = `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"configuration":{"returnImmediately":true},` +
		`"message":{"messageId":%q,"role":"ROLE_USER","parts":[{"text":"Reconcile September 2026"}]}}}`
	latencies := make([]float64, n)
	return latencies, forEach(ctx, clients, n, func(i int) error {
		start := time.Now()
		response, err := fetch(ctx, http.MethodPost, url+"/a2a", fmt.Sprintf(call, uuid.NewString()))
		latencies[i] = toMillis(time.Since(start))
		if err == nil && !strings.Contains(response, `"task"`) {
			return fmt.Errorf("%s responded without a task: %s", url, response)
		}
		return err
	})
}
