// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// writesPerAnswer is what the operator writes for a Delegation whose first answer is the last: the journal, the end,
// and an Event.
const writesPerAnswer = 3

// writers write statuses of Delegations that no manager watches, as many a second as the operator does for the slow
// agent.
type writers struct {
	*bench
	objects []*v1alpha1.Delegation
}

func (b *bench) newWriters(ctx context.Context) (*writers, error) {
	w := &writers{bench: b}
	for i := range b.slowInFlight * writesPerAnswer {
		d := newDelegation(finishedNamespace, fmt.Sprintf("written-%02d", i), slowAgent)
		if err := b.client.Create(ctx, d); err != nil {
			return nil, err
		}
		w.objects = append(w.objects, d)
	}
	return w, nil
}

// during writes while something is done.
func (w *writers) during(ctx context.Context, do func(context.Context) error) error {
	writing, stop := context.WithCancel(ctx)
	ended := make(chan error, len(w.objects))
	for i, d := range w.objects {
		go func() { ended <- w.write(writing, d, time.Duration(i)*slowAnswer/time.Duration(len(w.objects))) }()
	}
	err := do(ctx)
	stop()
	for range w.objects {
		err = errors.Join(err, <-ended)
	}
	return err
}

// write updates one status as often as the slow agent answers, until ctx ends.
func (w *writers) write(ctx context.Context, d *v1alpha1.Delegation, offset time.Duration) error {
	next := time.NewTimer(offset)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-next.C:
			next.Reset(slowAnswer)
		}
		now := metav1.NowMicro()
		d.Status.Phase, d.Status.TaskID, d.Status.StateTimestamp = v1alpha1.PhaseWorking, "task-0", &now
		if err := w.client.Status().Update(context.WithoutCancel(ctx), d); err != nil {
			return err
		}
	}
}

// revision is how many writes etcd has taken.
func (b *bench) revision(ctx context.Context) (int64, error) {
	got, err := b.etcd.Get(ctx, "revision")
	if err != nil {
		return 0, err
	}
	return got.Header.Revision, nil
}
