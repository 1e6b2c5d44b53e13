// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
)

// newPushes returns the pushes of a replica. The channel is closed when it leads.
func newPushes(c *cluster) (*Pushes, chan struct{}) {
	elected, pace := make(chan struct{}), push.Pace{PerSecond: 1, Burst: 100}
	return &Pushes{Client: c.Client, Live: c.Live, Polls: c.Agents.Polls, Elected: elected, AllowRelay: push.NewLimiter(pace, pace)}, elected
}

func TestPushes(t *testing.T) {
	c := newCluster(t)
	p, elected := newPushes(c)
	begin := time.Date(2026, 9, 30, 12, 0, 0, 0, time.UTC)
	d := newDelegation(c.newNamespace(), "")
	c.create(d)
	d.Status.Phase, d.Status.TaskID, d.Status.State, d.Status.StateTime = v1alpha1.PhaseWorking, "t-1", v1alpha1.TaskStateWorking, &metav1.MicroTime{Time: begin}
	c.writeStatusOf(d)
	c.cached(d) // Trigger doesn't wait for the cache
	for _, s := range []struct {
		name      string
		state     v1alpha1.TaskState
		second    int
		isWritten bool
	}{
		{"a push of the known state is dropped", v1alpha1.TaskStateWorking, 0, false},
		{"a push with news is passed on to the leader", v1alpha1.TaskStateInputRequired, 5, true},
		{"the same push again is dropped", v1alpha1.TaskStateInputRequired, 5, false},
		{"an older push is dropped", v1alpha1.TaskStateAuthRequired, 3, false},
		{"a push of the end is passed on", v1alpha1.TaskStateCompleted, 9, true},
		{"a push after the end is dropped", v1alpha1.TaskStateWorking, 12, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			before := c.read(d).ResourceVersion
			if err := p.Trigger(t.Context(), d.UID, push.Event{TaskID: "t-1", State: s.state, Timestamp: begin.Add(time.Duration(s.second) * time.Second)}); err != nil {
				t.Error(err)
			}
			if hasWritten := c.read(d).ResourceVersion != before; hasWritten != s.isWritten {
				t.Errorf("the Delegation was written: %t", hasWritten)
			}
		})
	}
	t.Run("the leader polls the task, and writes nothing", func(t *testing.T) {
		close(elected)
		c.Agents.Polls.Track(polls.Task{Name: types.NamespacedName{Name: d.Name}, UID: d.UID, Updates: v1alpha1.Updates{PollInterval: metav1.Duration{Duration: time.Hour}}})
		err := p.Trigger(t.Context(), d.UID, push.Event{TaskID: "t-1", State: v1alpha1.TaskStateCompleted})
		if err != nil || (<-c.woken).Name != d.Name {
			t.Errorf("the task isn't polled: error %v", err)
		}
	})
	t.Run("a push for a Delegation that doesn't exist is refused", func(t *testing.T) {
		if err := p.Trigger(t.Context(), "no-such-uid", push.Event{}); !errors.Is(err, push.ErrUnknown) {
			t.Errorf("error %v, want %v", err, push.ErrUnknown)
		}
	})
}

func TestReplicasPassAPushOnOnce(t *testing.T) {
	c := newCluster(t)
	p, _ := newPushes(c)
	d := newDelegation(c.newNamespace(), "")
	c.create(d)
	c.cached(d)
	counting := &patchCounter{Client: c.admin}
	p.Client = counting
	var replicas sync.WaitGroup
	for range 6 {
		replicas.Go(func() {
			if err := p.relay(t.Context(), d, push.Event{TaskID: "t-1", State: v1alpha1.TaskStateCompleted}); err != nil {
				t.Error(err)
			}
		})
	}
	replicas.Wait()
	if n := counting.accepted.Load(); n != 1 {
		t.Errorf("%d writes for one push", n)
	}
}

// patchCounter counts the patches that the API server accepts.
type patchCounter struct {
	client.Client
	accepted atomic.Int32
}

func (c *patchCounter) Patch(ctx context.Context, o client.Object, patch client.Patch, opts ...client.PatchOption) error {
	err := c.Client.Patch(ctx, o, patch, opts...)
	if err == nil {
		c.accepted.Add(1)
	}
	return err
}

func TestPushKey(t *testing.T) {
	c := newCluster(t)
	t.Run("replicas that start concurrently have one key, and the next start has it too", func(t *testing.T) {
		ns, keys := c.newNamespace(), make([][]byte, 8)
		var replicas sync.WaitGroup
		for i := range keys {
			replicas.Go(func() {
				var err error
				if keys[i], err = PushKey(t.Context(), c.admin, ns); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
		again, err := PushKey(t.Context(), c.admin, ns)
		c.must(err)
		for i, key := range keys {
			if len(key) != push.KeyBytes || !bytes.Equal(key, again) {
				t.Errorf("replica %d has the key %x, the next start %x", i, key, again)
			}
		}
	})
	t.Run("a key that is too short is refused and not replaced, since other replicas may use it", func(t *testing.T) {
		ns := c.newNamespace()
		c.create(&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: PushKeySecret}, Data: map[string][]byte{"key": []byte("short")}})
		if _, err := PushKey(t.Context(), c.admin, ns); !errors.Is(err, push.ErrKey) {
			t.Errorf("error %v, want %v", err, push.ErrKey)
		}
	})
}
