// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// writers is the number of concurrent clients that saturates a server.
const writers = 32

const shortText = "Reconcile the ledger of September 2026, and list each posting that has no counterpart."

// measureThroughput gives each manager one trial in each round, and bin/manager another one without the admission
// policies. The machine's speed drifts, so the order alternates, and a trial is compared with the API server's write
// rate before and after it.
func (l *lab) measureThroughput() {
	l.startControlPlane(withFsync)
	bare := *l
	bare.startBareControlPlane(withFsync)
	builds := append(l.prepareBuilds(withFsync), build{"without policies", testenv.Binary(l.t, "manager"), &bare})

	objects := l.createBaseline()
	l.measureWriteRate(objects) // warms up the API server
	before := l.measureWriteRate(objects)
	for round := range l.rounds {
		for i, b := range builds {
			rate := b.lab.measureTrial(b.path, b.column, fmt.Sprintf("trial-%d-%d", round, i))
			after := l.measureWriteRate(objects)
			baseline := (before + after) / 2
			l.results.add("API server alone, writes/s", b.column, baseline)
			l.results.add("share of that write rate", b.column, rate/baseline)
			before = after
		}
		slices.Reverse(builds)
	}
}

// measureTrial starts a manager for a new namespace, and has it deliver single Delegations and then a batch. It returns
// the batch's writes per second, including the creations.
func (l *lab) measureTrial(path, column, namespace string) float64 {
	t := l.newTenant(namespace, v1alpha1.RemoteAgentSpec{}, polled, instant)
	t.text = shortText
	t.agent.polledResult = "all accounts are reconciled"
	l.startManager(path, "--namespaces="+namespace)
	defer l.stopManager()
	t.startWatch()
	t.delegate(polled, completed, makeNames("warm-up", l.scale(20))...)
	singles, batch := makeNames("single", l.scale(40)), makeNames("batch", l.scale(600))
	for _, name := range singles {
		t.delegate(instant, completed, name)
	}

	t.expect = &v1alpha1.Expectation{Text: "reconciled"}
	writesBefore, before := t.awaitLastWrite(), l.readUsage()
	serverBefore := l.readAPIServerCPU()
	start := time.Now()
	t.delegate(polled, completed, batch...)
	writesAfter, after := t.awaitLastWrite(), l.readUsage()
	serverAfter := l.readAPIServerCPU()

	_, end := t.getSpan(completed)
	n, writes, seconds := float64(len(batch)), float64(writesAfter-writesBefore), end.Sub(start).Seconds()
	add := func(row string, value float64) { l.results.add(row, column, value) }
	for _, e := range []event{received, bound} {
		add(fmt.Sprintf("idle: %s after, median, ms", e), quantile(t.getLatencies(e, singles), 0.5))
		add(fmt.Sprintf("idle: %s after, longest, ms", e), slices.Max(t.getLatencies(e, singles)))
	}
	add("batch: bound after, median, ms", quantile(t.getLatencies(bound, batch), 0.5))
	add("batch: bound after, p99, ms", quantile(t.getLatencies(bound, batch), 0.99))
	add("writes per Delegation", writes/n)
	add("reconciles per Delegation", (after.reconciles-before.reconciles)/n)
	add("manager's CPU per Delegation, ms", (after.cpuSeconds-before.cpuSeconds)*1000/n)
	add("API server's CPU per Delegation, ms", (serverAfter-serverBefore)*1000/n)
	add("peak memory, MiB", after.peakMiB)
	add("Delegations/s", n/seconds)
	return (n + writes) / seconds
}

// createBaseline creates one Delegation for each writer that looks like a bound one. No manager watches them.
func (l *lab) createBaseline() []*v1alpha1.Delegation {
	t := &tenant{namespace: metav1.NamespaceDefault, text: shortText}
	now := metav1.Now()
	var objects []*v1alpha1.Delegation
	for _, name := range makeNames("baseline", min(writers, l.scale(writers))) {
		d := t.newDelegation(name, polled)
		d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		d.Spec.MessageID, d.Spec.ContextID = name, name
		l.must(l.admin.Create(l.ctx, d))
		d.Status = v1alpha1.DelegationStatus{
			ObservedGeneration: d.Generation, Phase: v1alpha1.PhaseWorking, State: v1alpha1.TaskStateWorking,
			TaskID: name, ContextID: uuid.NewString(), Attempts: 1, StartTime: &now,
			Delivery: v1alpha1.DeliveryStatus{
				MessageID: name, State: v1alpha1.DeliveryAccepted, FirstAttemptTime: &now, LastAttemptTime: &now,
			},
		}
		for _, kind := range []string{v1alpha1.ConditionDelivered, v1alpha1.ConditionReady, v1alpha1.ConditionReconciling} {
			d.Status.Conditions = append(d.Status.Conditions,
				metav1.Condition{Type: kind, Status: metav1.ConditionTrue, Reason: "Working", LastTransitionTime: now})
		}
		objects = append(objects, d)
	}
	return objects
}

// measureWriteRate returns the status updates per second that the API server accepts from one writer per object.
func (l *lab) measureWriteRate(objects []*v1alpha1.Delegation) float64 {
	var writes atomic.Int64
	start := time.Now()
	l.must(l.forEach(len(objects), len(objects), func(i int) error {
		for d := objects[i]; writes.Load() < int64(l.scale(1000)); writes.Add(1) {
			d.Status.StateTime = new(metav1.NowMicro())
			d.ManagedFields = nil // the manager sends none either
			if err := l.admin.Status().Update(l.ctx, d); err != nil {
				return err
			}
		}
		return nil
	}))
	return float64(writes.Load()) / time.Since(start).Seconds()
}
