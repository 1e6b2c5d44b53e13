// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// measureLimit shows how much of the time each slot of maxActiveTasks has a running task. A slot is idle from the
// end of a task until the next poll, and then until the next message has arrived.
func (l *lab) measureLimit() {
	const taskLimit = 5
	l.startControlPlane(withFsync)
	l.startManager(testenv.Binary(l.t, "manager"))
	for i, c := range []struct {
		jobs       int
		work, poll time.Duration
	}{{150, time.Second, 100 * time.Millisecond}, {25, 9 * time.Second, 2 * time.Second}} {
		spec, b, n := fastAgent, behavior(c.work.String()), l.scale(c.jobs)
		spec.Delivery.MaxActiveTasks, spec.Updates.PollInterval.Duration = taskLimit, c.poll
		t := l.newTenant(fmt.Sprint("batch-", i), spec, b)
		t.startWatch()
		t.delegate(b, completed, "warm-up")
		writesBefore, names := t.awaitLastWrite(), makeNames("job", n)
		t.delegate(b, completed, names...)
		first := t.getTimes(created)[names[0]]
		_, last := t.getSpan(completed)
		row := fmt.Sprintf("%d tasks of %s, pollInterval %s", n, c.work, c.poll)
		work := float64(n) * c.work.Seconds() / taskLimit
		l.results.add(row, "share of the time that a task slot is busy", work/last.Sub(first).Seconds())
		l.results.add(row, "writes per Delegation", float64(t.awaitLastWrite()-writesBefore)/float64(n))
	}
}
