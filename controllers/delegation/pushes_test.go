// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"bytes"
	"errors"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestPushes(t *testing.T) {
	c, elected := newCluster(t), make(chan struct{})
	p := &Pushes{Client: c.Client, Polls: c.Agents.Polls, Elected: elected}
	d := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(d)
	d.Status.Phase, d.Status.TaskID, d.Status.State = v1alpha1.PhaseWorking, "t-1", v1alpha1.TaskStateWorking
	c.UpdateStatus(d)
	c.cached(d) // Trigger doesn't wait for the cache
	t.Run("a standby replica relays each push with a new annotation", func(t *testing.T) {
		for range 2 {
			before := c.Read(d).Annotations[v1alpha1.HintAnnotation]
			if err := p.relay(d.UID); err != nil || c.Read(d).Annotations[v1alpha1.HintAnnotation] == before {
				t.Errorf("the annotation is still %q: error %v", before, err)
			}
		}
	})
	t.Run("the leader polls the task, and writes nothing", func(t *testing.T) {
		close(elected)
		c.Agents.Polls.Track(polls.Task{
			Name:    types.NamespacedName{Name: d.Name},
			UID:     d.UID,
			Updates: v1alpha1.Updates{PollInterval: metav1.Duration{Duration: time.Hour}},
		})
		err := p.Trigger(t.Context(), d.UID)
		if err != nil || (<-c.woken).Name != d.Name {
			t.Errorf("the task isn't polled: error %v", err)
		}
	})
	t.Run("a push for a Delegation that doesn't exist is refused", func(t *testing.T) {
		if err := p.Trigger(t.Context(), "no-such-uid"); !errors.Is(err, push.ErrUnknown) {
			t.Errorf("error %v, want %v", err, push.ErrUnknown)
		}
	})
}

func TestPushKey(t *testing.T) {
	c := newCluster(t)
	t.Run("replicas that start concurrently have one key, and the next start has it too", func(t *testing.T) {
		ns, keys := c.NewNamespace(), make([][]byte, 8)
		var replicas sync.WaitGroup
		for i := range keys {
			replicas.Go(func() {
				var err error
				if keys[i], err = EnsurePushKey(t.Context(), c.Admin, ns); err != nil {
					t.Error(err)
				}
			})
		}
		replicas.Wait()
		again, err := EnsurePushKey(t.Context(), c.Admin, ns)
		c.Must(err)
		for i, key := range keys {
			if len(key) != push.KeyBytes || !bytes.Equal(key, again) {
				t.Errorf("replica %d has the key %x, the next start %x", i, key, again)
			}
		}
	})
	t.Run("a key that is too short is refused and not replaced, since other replicas may use it", func(t *testing.T) {
		ns := c.NewNamespace()
		c.Create(&corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: PushKeySecret},
			Data:       map[string][]byte{"key": []byte("short")},
		})
		if _, err := EnsurePushKey(t.Context(), c.Admin, ns); !errors.Is(err, push.ErrKey) {
			t.Errorf("error %v, want %v", err, push.ErrKey)
		}
	})
}
