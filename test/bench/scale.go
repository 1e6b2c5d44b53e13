// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// measureScale measures the start of a manager that finds many finished Delegations and some unsent ones.
func (l *lab) measureScale(ctx context.Context) error {
	if err := l.startControlPlane(withoutFsync); err != nil {
		return err
	}
	archive, archiveErr := l.newTenant(ctx, "bench-finished", fastAgent, instant)
	active, err := l.newTenant(ctx, "bench-active", fastAgent, instant)
	if err := errors.Join(archiveErr, err); err != nil {
		return err
	}
	manager, err := l.startManager(ctx, l.binary("manager"))
	if err != nil {
		return err
	}
	template, err := archive.createTemplate(ctx, instant, v1alpha1.PhaseCompleted)
	if err != nil {
		return err
	}
	manager.stop()
	finished, unsent := makeNames("finished", l.scale(100_000)), makeNames("unsent", l.scale(1000))
	if err := active.delegate(ctx, instant, created, unsent...); err != nil {
		return err
	}
	if err := errors.Join(archive.clone(ctx, template, finished), active.startWatch(ctx)); err != nil {
		return err
	}

	if manager, err = l.startManager(ctx, l.binary("manager")); err != nil {
		return err
	}
	if err := active.awaitEvent(ctx, completed, unsent); err != nil {
		return err
	}
	time.Sleep(l.scaleTime(5 * time.Second)) // work of low priority counts for the peak too
	used, err := readUsage(ctx, manager)
	if err != nil {
		return err
	}
	first, _ := active.getSpan(received)
	_, last := active.getSpan(completed)
	column := fmt.Sprintf("start with %d finished and %d unsent Delegations", len(finished), len(unsent))
	l.results.add("first message received after, s", column, first.Sub(manager.started).Seconds())
	l.results.add("all completed after, s", column, last.Sub(manager.started).Seconds())
	l.results.add("manager's CPU, s", column, used.cpuSeconds)
	l.results.add("peak memory, MiB", column, used.peakMiB)
	return nil
}
