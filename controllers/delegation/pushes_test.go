// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"bytes"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestPushes(t *testing.T) {
	shared := newCluster(t)

	t.Run("a standby replica relays each push with a new annotation", func(t *testing.T) {
		c := shared.forSubtest(t)
		d := c.createWorking()
		standby := &Pushes{Client: c.Client, Polls: c.Agents.Polls, Elected: make(chan struct{})}

		for range 2 {
			before := c.Read(d).Annotations[v1alpha1.HintAnnotation]

			c.Must(standby.relay(d.UID))

			if got := c.Read(d).Annotations[v1alpha1.HintAnnotation]; got == before {
				t.Errorf("the annotation is still %q, want a new value", got)
			}
		}
	})

	t.Run("the leader polls the task", func(t *testing.T) {
		c := shared.forSubtest(t)
		d := c.createWorking()
		c.Agents.Polls.Track(polls.Task{
			Name:    types.NamespacedName{Name: d.Name},
			UID:     d.UID,
			Updates: v1alpha1.Updates{PollInterval: metav1.Duration{Duration: time.Hour}},
		})

		c.Must(c.leaderPushes().Trigger(t.Context(), d.UID))

		if got := c.nextWoken().Name; got != d.Name {
			t.Errorf("%q is polled, want %q", got, d.Name)
		}
	})

	t.Run("a push for a Delegation that doesn't exist is refused", func(t *testing.T) {
		err := shared.leaderPushes().Trigger(t.Context(), "no-such-uid")

		if !errors.Is(err, push.ErrUnknown) {
			t.Errorf("got the error %v, want %v", err, push.ErrUnknown)
		}
	})
}

// A standby replica relays pushes through an annotation.
func TestHintsOfOtherReplicas(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]struct {
		// hints has the value of the annotation at each reconcile.
		hints     []string
		wantPolls int
	}{
		"without a hint the task waits for its next poll": {hints: []string{""}, wantPolls: 0},
		"a hint polls the task":                           {hints: []string{"", "one"}, wantPolls: 1},
		"the same hint polls the task only once":          {hints: []string{"", "one", "one"}, wantPolls: 1},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			ns := c.NewNamespace()
			agent := startAgent(t)
			c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) {
				spec.Updates.PollInterval.Duration = time.Hour
				spec.Updates.MaxPollInterval.Duration = time.Hour
			})
			d := fixtures.Delegation(ns, "")
			c.Create(d)
			c.reconcile(d)

			for _, hint := range tc.hints {
				c.annotate(d, v1alpha1.HintAnnotation, hint)
				before := c.Read(d).ResourceVersion

				result := c.reconcile(d)

				if c.Read(d).ResourceVersion != before {
					t.Errorf("hint %q: the Delegation was written although its task is unchanged", hint)
				}
				if result.RequeueAfter == 0 {
					t.Errorf("hint %q: RequeueAfter is 0, want a later reconcile", hint)
				}
				if diff := cmp.Diff(new(0), result.Priority); diff != "" {
					t.Errorf("hint %q: unexpected priority (-want +got):\n%s", hint, diff)
				}
			}
			agent.expectCalls(t, "GetTask", tc.wantPolls)
		})
	}
}

func TestHintForAnUnusableAgentTriggersNoReconcile(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	ra := c.NewAgent(ns, startAgent(t).URL, nil)
	d := fixtures.Delegation(ns, "")
	c.Create(d)
	c.reconcile(d)

	ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{"https://example.com/extension"}}
	c.UpdateStatus(ra)
	for range 2 { // The write that reports the problem adds the finalizer again.
		d = c.Read(d)
		d.Finalizers = nil
		d.Annotations[v1alpha1.HintAnnotation] = "one"
		c.Update(d)
		c.reconcile(d)
	}
	before := len(c.woken)

	for range 5 {
		c.reconcile(d)
	}

	if got := len(c.woken) - before; got > 0 {
		t.Errorf("5 reconciles triggered %d more, want none", got)
	}
}

func TestPushKey(t *testing.T) {
	shared := newCluster(t)

	t.Run("replicas that start concurrently have one key, and the next start has it too", func(t *testing.T) {
		c := shared.forSubtest(t)
		ns := c.NewNamespace()

		keys := make([][]byte, 8)
		var replicas sync.WaitGroup
		for i := range keys {
			replicas.Go(func() {
				key, err := EnsurePushKey(t.Context(), c.Admin, ns)
				if err != nil {
					t.Errorf("replica %d: %v", i, err)
				}
				keys[i] = key
			})
		}
		replicas.Wait()
		nextKey, err := EnsurePushKey(t.Context(), c.Admin, ns)
		c.Must(err)

		if len(nextKey) != push.KeyBytes {
			t.Errorf("the key has %d bytes, want %d", len(nextKey), push.KeyBytes)
		}
		for i, key := range keys {
			if !bytes.Equal(key, nextKey) {
				t.Errorf("replica %d has the key %x, want that of the next start, %x", i, key, nextKey)
			}
		}
	})

	t.Run("a key that is too short is refused and not replaced, since other replicas may use it", func(t *testing.T) {
		c := shared.forSubtest(t)
		ns := c.NewNamespace()
		c.Create(&corev1.Secret{
			ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: PushKeySecret},
			Data:       map[string][]byte{"key": []byte("short")},
		})

		_, err := EnsurePushKey(t.Context(), c.Admin, ns)

		if !errors.Is(err, push.ErrKey) {
			t.Errorf("got the error %v, want %v", err, push.ErrKey)
		}
	})
}

// createWorking creates a Delegation with a task in progress. It waits for the cache, because Trigger doesn't.
func (c *cluster) createWorking() *v1alpha1.Delegation {
	c.Helper()

	d := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(d)

	d.Status.Phase = v1alpha1.PhaseWorking
	d.Status.TaskID = "t-1"
	d.Status.State = v1alpha1.TaskStateWorking
	c.UpdateStatus(d)

	c.readCached(d)
	return d
}

// leaderPushes returns the push handler of the elected replica.
func (c *cluster) leaderPushes() *Pushes {
	elected := make(chan struct{})
	close(elected)
	return &Pushes{Client: c.Client, Polls: c.Agents.Polls, Elected: elected}
}
