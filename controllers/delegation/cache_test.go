// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestWritesToFinishedDelegationsEraseNothing(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]struct {
		given      func(*cluster, *v1alpha1.Delegation)
		wantChange func(*v1alpha1.Delegation)
	}{
		"after an edit of the spec": {
			given: func(c *cluster, d *v1alpha1.Delegation) {
				d.Spec.Suspend = true
				c.Update(d)
			},
			wantChange: func(d *v1alpha1.Delegation) {
				d.Spec.Suspend = true
				d.Generation = 2
				d.Status.ObservedGeneration = 2
				for i := range d.Status.Conditions {
					d.Status.Conditions[i].ObservedGeneration = 2
				}
			},
		},
		"after a deletion": {
			given:      func(c *cluster, d *v1alpha1.Delegation) { c.Must(c.Client.Delete(c.Context(), d)) },
			wantChange: func(d *v1alpha1.Delegation) { d.Finalizers = []string{"example.com/kept"} },
		},
		"when another task of the message is found": {
			given: func(c *cluster, d *v1alpha1.Delegation) {
				c.NewAgent(d.Namespace, startAgent(c.T).URL, nil)

				late := &outbox.CallResult{
					Attempt: record.Attempt{Number: 1},
					Result:  wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "task-1"}},
				}
				state := c.ensureState(client.ObjectKeyFromObject(d), d.UID)
				state.AddResult(outbox.Call{Operation: wire.SendMessage}, late, time.Now())
			},
			wantChange: func(d *v1alpha1.Delegation) {
				d.Status.Delivery.Internal.Format = record.StatusFormat
				d.Status.Delivery.Internal.Standalone = true
				d.Status.Delivery.Duplicates = append(d.Status.Delivery.Duplicates, v1alpha1.DuplicateTask{
					TaskID:       "task-1",
					Cancellation: v1alpha1.CancellationAccepted,
					State:        v1alpha1.TaskStateWorking,
				})
			},
		},
		"when no write is due": {
			given:      func(*cluster, *v1alpha1.Delegation) {},
			wantChange: func(*v1alpha1.Delegation) {},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			d := c.createFinished()
			want := d.DeepCopy()
			tc.wantChange(want)
			tc.given(c, d)

			c.reconcile(d)

			got := c.Read(d)
			if got.DeletionTimestamp != nil {
				want.Generation = got.Generation
			}
			ignored := cmpopts.IgnoreFields(metav1.ObjectMeta{},
				"ResourceVersion", "ManagedFields", "DeletionTimestamp", "DeletionGracePeriodSeconds")
			if diff := cmp.Diff(want, got, ignored); diff != "" {
				t.Errorf("unexpected Delegation (-want +got):\n%s", diff)
			}
			if len(got.ManagedFields) < len(want.ManagedFields) {
				t.Errorf("%d field managers are left, want at least %d", len(got.ManagedFields), len(want.ManagedFields))
			}
		})
	}
}

func TestFinishedDelegationsInTheCache(t *testing.T) {
	shared := newCluster(t)

	t.Run("a write that was decided on an older version conflicts", func(t *testing.T) {
		c := shared.forSubtest(t)
		d := c.createFinished()
		stale := c.readCached(d)
		c.touch(d)

		_, err := cache.GetFull(t.Context(), c.APIReader, stale)

		if !apierrors.IsConflict(err) {
			t.Errorf("got the error %v, want a conflict", err)
		}
	})

	t.Run("one that needs nothing costs no request and no state", func(t *testing.T) {
		c := shared.forSubtest(t)
		d := c.createFinished()
		c.ensureState(client.ObjectKeyFromObject(d), d.UID)
		c.APIReader = forbiddenReader{t: t}

		c.reconcile(d)

		if len(c.states) > 0 {
			t.Errorf("the reconciler keeps the states %v, want none", c.states)
		}
	})

	t.Run("one that needs a write counts as large, since the cache doesn't know its size", func(t *testing.T) {
		c := shared.forSubtest(t)
		d := c.createFinished()
		d.Status.ObservedGeneration = 0
		c.UpdateStatus(d)
		c.readCached(d)

		got := c.EstimateReconcileBytes(client.ObjectKeyFromObject(d))

		if got < workers.MaxBytesPerNamespace/100 {
			t.Errorf("the estimate is %d bytes, want at least %d", got, workers.MaxBytesPerNamespace/100)
		}
	})

	t.Run("one that a user reopens is whole until it finishes again", func(t *testing.T) {
		c := shared.forSubtest(t)
		d := c.createFinished()

		for _, phase := range []v1alpha1.Phase{v1alpha1.PhaseWorking, v1alpha1.PhaseCompleted} {
			d.Status.Phase = phase
			c.UpdateStatus(d)

			cached := c.readCached(d)
			want := phase == v1alpha1.PhaseWorking
			if got := cached.Status.Artifacts != nil; got != want {
				t.Errorf("%s: the artifacts are cached: %t, want %t", phase, got, want)
			}
			if got := cached.Spec.Message.Parts != nil; got != want {
				t.Errorf("%s: the message is cached: %t, want %t", phase, got, want)
			}
		}
	})
}

// The cache drops two fields of the other kinds, which no write may erase.
func TestStatusWriteKeepsFieldsThatTheCacheDrops(t *testing.T) {
	c := newCluster(t)
	ra := c.NewAgent(c.NewNamespace(), unusedURL, nil)
	ra.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: "{}", "note": "kept"}
	c.Update(ra)

	cached := &v1alpha1.RemoteAgent{}
	c.Must(c.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), cached))
	if cached.Annotations != nil || cached.ManagedFields != nil {
		t.Errorf("the cache has the annotations %v and the managed fields %v, want neither", cached.Annotations, cached.ManagedFields)
	}

	cached.Status.Conditions[0].Message = "another"
	c.UpdateStatus(cached)

	stored := &v1alpha1.RemoteAgent{}
	c.Must(c.Admin.Get(t.Context(), client.ObjectKeyFromObject(ra), stored))
	if diff := cmp.Diff(ra.Annotations, stored.Annotations); diff != "" {
		t.Errorf("unexpected annotations (-want +got):\n%s", diff)
	}
	if len(stored.ManagedFields) == 0 {
		t.Error("the status write erased the managed fields")
	}
}

func TestLargeContentIsNotCachedAndIsSentWhole(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	agent := startAgent(t)
	c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) { spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone })

	large := strings.Repeat("x", 200_000)
	d := fixtures.Delegation(ns, "")
	d.Annotations = map[string]string{"note": large}
	d.Spec.Message.Parts[0].Text = &large
	d.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"note":"` + large + `"}`)}

	schedule := &v1alpha1.DelegationSchedule{ObjectMeta: d.ObjectMeta}
	schedule.Spec.Schedule = "0 0 * * *"
	schedule.Spec.Template.Spec = d.Spec.JobSpec
	schedule.Spec.Template.Metadata.Annotations = d.Annotations

	c.Create(d.DeepCopy(), schedule.DeepCopy())
	c.expectSmallInCache(d.DeepCopy())
	c.expectSmallInCache(schedule)

	c.reconcile(d)

	sent := agent.received("SendMessage")
	if len(sent) == 0 {
		t.Fatal("the message wasn't sent")
	}
	wantBytes := int64(2 * len(large))
	if got := sent[0].ContentLength; got < wantBytes {
		t.Errorf("the agent received %d bytes, want at least %d", got, wantBytes)
	}

	stored := c.Read(d)
	if stored.Status.TaskID == "" {
		t.Errorf("the status is %+v, want a task ID", stored.Status)
	}
	if *stored.Spec.Message.Parts[0].Text != large {
		t.Error("a write changed the text, which the cache lacks")
	}
	if stored.Annotations["note"] != large {
		t.Error("a write changed the annotation, which the cache lacks")
	}
}

func TestReplyToAFinishedJobIsLoggedWithItsQuestion(t *testing.T) {
	c := newCluster(t)
	log := &strings.Builder{}
	c.AuditLog = slog.New(slog.NewJSONHandler(log, nil))

	job := c.createFinished()
	c.NewAgent(job.Namespace, startAgent(t).URL, nil)
	reply := fixtures.Delegation(job.Namespace, "")
	reply.Name = "late"
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: job.Name, Digest: "cccccccccccccccc"}
	c.Create(reply)

	c.reconcile(reply)

	if want := `"question":"Which account?"`; !strings.Contains(log.String(), want) {
		t.Errorf("the reply is %s, and the log lacks %s:\n%s", c.Read(reply).Status.Phase, want, log)
	}
}

func TestStrippingKeepsTheContextKeys(t *testing.T) {
	for name, change := range fixtures.FinishedVariants {
		t.Run(name, func(t *testing.T) {
			d := fixtures.Completed()
			change(d)

			stripped, err := cache.TrimDelegation(d.DeepCopy())
			if err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(caller.ContextKeys(d), caller.ContextKeys(stripped.(*v1alpha1.Delegation))); diff != "" {
				t.Errorf("the context keys differ (-whole +stripped):\n%s", diff)
			}
		})
	}
}

// createFinished creates a finished Delegation with all fields in a new namespace, and returns it as the API server has it.
func (c *cluster) createFinished() *v1alpha1.Delegation {
	c.Helper()

	completed := fixtures.Completed()
	d := fixtures.Delegation(c.NewNamespace(), "")
	d.Labels = completed.Labels
	d.Annotations = completed.Annotations
	d.Finalizers = slices.Concat(completed.Finalizers, []string{"example.com/kept"})
	c.Create(d)

	d.Status = completed.Status
	d.Status.ObservedGeneration = d.Generation
	c.UpdateStatus(d)
	return c.Read(d)
}

// expectSmallInCache overwrites an object with the cache's copy, and checks its size.
func (c *cluster) expectSmallInCache(o client.Object) {
	c.Helper()

	c.Must(c.Client.Get(c.Context(), client.ObjectKeyFromObject(o), o))
	encoded, err := json.Marshal(o)
	c.Must(err)

	if len(encoded) > cache.MaxContentBytes {
		c.Errorf("the cache holds %d bytes of a %T, want at most %d", len(encoded), o, cache.MaxContentBytes)
	}
}

// forbiddenReader fails its test on any read.
type forbiddenReader struct {
	t *testing.T
}

// Get implements client.Reader.
func (r forbiddenReader) Get(_ context.Context, key client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	r.t.Errorf("unexpected read of the %T %s", o, key)
	return errors.ErrUnsupported
}

// List implements client.Reader.
func (r forbiddenReader) List(_ context.Context, list client.ObjectList, _ ...client.ListOption) error {
	r.t.Errorf("unexpected read of a %T", list)
	return errors.ErrUnsupported
}
