// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"time"
)

const (
	// A case is repeated clientRuns times, unless it has used up clientCaseTime before.
	clientRuns     = 9
	clientCaseTime = time.Second
)

// clientBench measures the clients in one namespace.
type clientBench struct {
	*tenant
	// jobs is the number of finished jobs in the namespace.
	jobs int
	// subjects are the jobs that a case can have restored before each run, by name.
	subjects map[string]subject
	// batch has the names of the current run's subject and of its copies.
	batch []string
	// dir has the files that commands read.
	dir     string
	cardURL string
	// idleCPU is the share of a core that the servers use without requests.
	idleCPU float64

	// startWebUI sets uiURL and tokens, and startPython sets python.
	uiURL  string
	tokens []string
	python *pythonService
}

// cost is what an action has used.
type cost struct {
	cpuMillis, wallMillis float64
	// lists is the number of list requests.
	lists float64
}

// comparison is the result of one case.
type comparison struct{ ours, kubectl cost }

// measureClients compares each client with kubectl, first beside few jobs and then beside many.
func (l *lab) measureClients() {
	b := l.newClientBench()
	fewJobs := l.scale(500)
	manyJobs := l.scale(5000)

	few := b.compareAll(fewJobs)
	many := b.compareAll(manyJobs)

	cpuColumn := fmt.Sprintf("CPU at %d, ms", manyJobs)
	const listsColumn = "list requests"
	for i, c := range clientCases {
		row := c.ours.label + " against " + c.kubectl.label
		l.results.add(row, fmt.Sprintf("CPU ÷ kubectl at %d", fewJobs), few[i].ours.cpuMillis/few[i].kubectl.cpuMillis)
		l.results.add(row, fmt.Sprintf("CPU ÷ kubectl at %d", manyJobs), many[i].ours.cpuMillis/many[i].kubectl.cpuMillis)
		l.results.add(row, cpuColumn, many[i].ours.cpuMillis)
		l.results.add(row, "growth of CPU", many[i].ours.cpuMillis/few[i].ours.cpuMillis)
		l.results.add(row, "wall time, ms", many[i].ours.wallMillis)
		l.results.add(row, "wall time ÷ kubectl", many[i].ours.wallMillis/many[i].kubectl.wallMillis)
		l.results.add(row, listsColumn, many[i].ours.lists)
	}

	tabs := b.measureIdleTabs()
	row := fmt.Sprintf("%d users' idle tabs of the shared web UI, for %s", tabUsers, l.scaleTime(tabTime))
	l.results.add(row, cpuColumn, tabs.cpuMillis)
	l.results.add(row, listsColumn, tabs.lists)
}

// compareAll fills the namespace up to a number of jobs, and returns a result for each of clientCases.
func (b *clientBench) compareAll(jobs int) []comparison {
	b.fill(jobs)
	b.idleCPU = b.measureIdleCPU()

	var results []comparison
	var running *service
	stop := func() {}
	for _, c := range clientCases {
		if c.needs != running {
			stop()
			stop = c.needs.start(b)
			running = c.needs
		}
		results = append(results, b.compare(c))
	}

	stop()
	return results
}

// compare alternates between a client and kubectl, so that a busy moment affects both.
func (b *clientBench) compare(c clientCase) comparison {
	run := func(a action, measure func(func()) cost) cost {
		b.restore(c)
		return measure(func() { a.run(b) })
	}

	// Reading the API server's metrics is expensive, so only the first run counts requests.
	end := time.Now().Add(b.scaleTime(clientCaseTime))
	ours := []cost{run(c.ours, b.measureWithLists)}
	theirs := []cost{run(c.kubectl, b.measure)}

	for len(ours) < clientRuns && time.Now().Before(end) {
		ours = append(ours, run(c.ours, b.measure))
		theirs = append(theirs, run(c.kubectl, b.measure))
	}

	return comparison{ours: medianCost(ours), kubectl: medianCost(theirs)}
}

// medianCost leaves out the runs that have met a garbage collection of the API server, or a cold cache.
func medianCost(runs []cost) cost {
	var cpu, wall []float64
	for _, run := range runs {
		cpu = append(cpu, run.cpuMillis)
		wall = append(wall, run.wallMillis)
	}
	return cost{cpuMillis: quantile(cpu, 0.5), wallMillis: quantile(wall, 0.5), lists: runs[0].lists}
}
