// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	longTaskCount = 12
	// The first long task works for shortestLongTask, and each further one for longTaskStep more.
	shortestLongTask = 2 * time.Minute
	longTaskStep     = 5 * time.Second
)

// startLongTasks starts tasks at an agent that has the default settings, and no rate limit, streams or push. The
// returned function waits for their results, and reports how late they showed.
func (l *lab) startLongTasks() (report func()) {
	work := map[string]time.Duration{}
	for i := range longTaskCount {
		duration := l.scaleTime(shortestLongTask + time.Duration(i)*longTaskStep).Round(time.Millisecond)
		work["long-"+duration.String()] = duration
	}
	names := slices.Collect(maps.Keys(work))

	t := l.newTenant("long-tasks", v1alpha1.RemoteAgentSpec{}, mixed)
	t.startWatch()
	t.delegate(mixed, bound, names...)

	return func() {
		t.awaitEvent(completed, names)

		began := t.getTimes(received)
		var delays []float64
		for name, shown := range t.getTimes(completed) {
			delays = append(delays, (shown.Sub(began[name]) - work[name]).Seconds())
		}

		l.results.add("from a long task's end to its result, median, s", "operator", quantile(delays, 0.5))
		l.results.add("from a long task's end to its result, longest, s", "operator", slices.Max(delays))
	}
}

// measurePolls starts a manager with many running tasks, and counts their polls. The agent's limits are high, because
// the default rate limit would hide a manager that polls too often.
func (l *lab) measurePolls(path, column string) {
	n := l.scale(10_000)
	t := l.newTenant("running", fastAgent, endless)
	onlyTenant := "--namespaces=" + t.namespace

	l.startManager(path, onlyTenant)
	template := t.createTemplate("bench-template", endless, v1alpha1.PhaseWorking)
	l.stopManager()
	t.clone(template, makeNames("running", n))

	l.startManager(path, onlyTenant)
	defer l.stopManager()

	// After two minutes without a change, the interval has reached the default maxPollInterval.
	l.results.add(fmt.Sprintf("%d running tasks: polls in the two minutes after a start", n), column,
		t.countPolls(l.scaleTime(2*time.Minute)))
	l.results.add(fmt.Sprintf("%d running tasks: polls in the third minute", n), column,
		t.countPolls(l.scaleTime(time.Minute)))
}

// countPolls lets time pass, and returns how many polls the tenant's agents got meanwhile.
func (t *tenant) countPolls(duration time.Duration) float64 {
	before := t.agent.polls.Load()
	end := time.Now().Add(duration)
	t.await("the polls are counted", func() bool { return time.Now().After(end) })

	return float64(t.agent.polls.Load() - before)
}
