// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	steadyTime, steadyTTL = 30 * time.Minute, 5 * time.Minute
	// jobInterval makes 172,800 jobs a day.
	jobInterval = 500 * time.Millisecond
	// samplesPerQuarter is how often the manager's metrics are read in a quarter of the run.
	samplesPerQuarter = 30
)

// steadyJobs are the kinds of jobs in the order in which they repeat. See createMixedTask.
var steadyJobs = [...]string{"work", "ask", "work", "retry", "work", "work", "fail", "work", "work", "work"}

// measureSteady runs a steady flow of jobs with a TTL, with default settings. Whatever the manager doesn't
// free shows as growth from the third quarter of the run to the last.
func (l *lab) measureSteady() {
	l.startControlPlane(withoutFsync)
	t := l.newTenant("steady", v1alpha1.RemoteAgentSpec{}, mixed)
	l.startManager(testenv.Binary(l.t, "manager"))
	t.delegate(mixed, received, "first")
	var jobs errgroup.Group
	jobs.Go(func() error {
		for i, end := 0, time.Now().Add(l.scaleTime(steadyTime)); time.Now().Before(end) && l.ctx.Err() == nil; i++ {
			jobs.Go(func() error { return t.runJob(fmt.Sprintf("%s-%06d", steadyJobs[i%len(steadyJobs)], i)) })
			time.Sleep(jobInterval)
		}
		return nil
	})
	for quarter := 1; quarter <= 4; quarter++ {
		column := fmt.Sprint("quarter ", quarter)
		for range samplesPerQuarter {
			time.Sleep(l.scaleTime(steadyTime) / 4 / samplesPerQuarter)
			read := l.readMetrics()
			l.results.add("live heap, MiB", column, read("go_gc_heap_live_bytes")/(1<<20))
			l.results.add("goroutines", column, read("go_goroutines"))
			l.results.add("jobs in the cache", column, read("a2a_delegation_delegations"))
		}
	}
	l.must(jobs.Wait())
	const column = "at the end"
	l.results.add("peak memory, MiB", column, l.readUsage().peakMiB)
	l.results.add("size of a Delegation in etcd, KiB", column, t.measureStoredSize())
	l.stopManager()
	l.startManager(testenv.Binary(l.t, "manager"))
	t.delegate(mixed, received, "after-restart")
	took := t.getTimes(received)["after-restart"].Sub(l.manager.started)
	l.results.add("from a restart to the first message, s", column, took.Seconds())
}

// runJob creates a job, replies to its question, and returns an error unless the job ends.
func (t *tenant) runJob(name string) error {
	ttl := int32(max(t.scaleTime(steadyTTL), 10*time.Second).Seconds())
	d := t.newDelegation(name, mixed)
	d.Spec.TTLSecondsAfterFinished = &ttl
	d.Spec.SafeToRepeat = true
	d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 1, Backoff: metav1.Duration{Duration: time.Second}}
	if err := t.client.Create(t.ctx, d); err != nil {
		return err
	}
	err := wait.PollUntilContextTimeout(t.ctx, 3*time.Second, steadyTTL, false, func(ctx context.Context) (bool, error) {
		if err := t.client.Get(ctx, client.ObjectKeyFromObject(d), d); err != nil || d.Status.OpenQuestion() == nil {
			return d.Status.Phase.Finished(), err
		}
		reply := t.newDelegation("reply-"+name, mixed)
		reply.Spec.TTLSecondsAfterFinished = &ttl
		reply.Spec.Continues = &v1alpha1.QuestionReference{Name: name, Digest: d.Status.OpenQuestion().Digest}
		return false, client.IgnoreAlreadyExists(t.client.Create(ctx, reply))
	})
	if err != nil {
		return fmt.Errorf("%s is %s: %w", name, d.Status.Reason(), err)
	}
	return nil
}
