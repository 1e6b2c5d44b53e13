// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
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
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// finish creates a finished Delegation with all fields, and returns it as the API server has it.
func (c *cluster) finish(ns string) *v1alpha1.Delegation {
	c.Helper()
	d, all := fixtures.Delegation(ns, ""), fixtures.Completed()
	d.Labels, d.Annotations, d.Finalizers = all.Labels, all.Annotations, append(all.Finalizers, "example.com/kept")
	c.Create(d)
	d.Status = all.Status
	d.Status.ObservedGeneration = d.Generation
	c.UpdateStatus(d)
	return c.Read(d)
}

// cached returns what the cache has of a Delegation.
func (c *cluster) cached(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	c.Helper()
	out := &v1alpha1.Delegation{}
	c.Must(c.Client.Get(c.Context(), client.ObjectKeyFromObject(d), out))
	return out
}

func TestWritesToFinishedDelegationsEraseNothing(t *testing.T) {
	c := newCluster(t)
	for _, s := range []struct {
		name   string
		write  func(*v1alpha1.Delegation)
		change func(*v1alpha1.Delegation)
	}{
		{"after an edit of the spec", func(d *v1alpha1.Delegation) {
			d.Spec.Suspend = true
			c.Update(d)
			c.reconcile(d)
		}, func(want *v1alpha1.Delegation) {
			want.Spec.Suspend, want.Generation, want.Status.ObservedGeneration = true, 2, 2
			for i := range want.Status.Conditions {
				want.Status.Conditions[i].ObservedGeneration = 2
			}
		}},
		{"after a deletion", func(d *v1alpha1.Delegation) {
			c.Must(c.Client.Delete(t.Context(), d))
			c.reconcile(d)
		}, func(want *v1alpha1.Delegation) { want.Finalizers = []string{"example.com/kept"} }},
		{"when another task of the message is found", func(d *v1alpha1.Delegation) {
			c.NewAgent(d.Namespace, startAgent(t, nil).URL, nil)
			late := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "task-1"}}
			key := outbox.CallKey{Operation: wire.SendMessage}
			result := &outbox.CallResult{Attempt: record.Attempt{Number: 1}, Result: late}
			c.ensureState(client.ObjectKeyFromObject(d), d.UID).calls.Add(key, result, time.Now())
			c.reconcile(d)
		}, func(want *v1alpha1.Delegation) {
			want.Status.Delivery.Duplicates = append(want.Status.Delivery.Duplicates, v1alpha1.DuplicateTask{
				TaskID:       "task-1",
				Cancellation: v1alpha1.CancellationAccepted,
				State:        v1alpha1.TaskStateWorking,
			})
		}},
		{"when nothing is to be written", func(d *v1alpha1.Delegation) { c.reconcile(d) }, func(*v1alpha1.Delegation) {}},
	} {
		t.Run(s.name, func(t *testing.T) {
			want := c.finish(c.NewNamespace())
			s.write(want.DeepCopy())
			is := c.Read(want)
			s.change(want)
			ignored := cmpopts.IgnoreFields(metav1.ObjectMeta{},
				"ResourceVersion", "ManagedFields", "DeletionTimestamp", "DeletionGracePeriodSeconds")
			if is.DeletionTimestamp != nil {
				want.Generation = is.Generation
			}
			if diff := cmp.Diff(want, is, ignored); diff != "" {
				t.Error(diff)
			}
			if len(is.ManagedFields) < len(want.ManagedFields) {
				t.Errorf("%d managers of fields are left of %d", len(is.ManagedFields), len(want.ManagedFields))
			}
		})
	}
}

func TestFinishedDelegationsInTheCache(t *testing.T) {
	c := newCluster(t)
	d := c.finish(c.NewNamespace())
	t.Run("a write that was decided on an older version conflicts", func(t *testing.T) {
		old := c.cached(d)
		c.touch(d)
		if _, err := cache.GetFull(t.Context(), c.APIReader, old); !apierrors.IsConflict(err) {
			t.Errorf("error %v, want a conflict", err)
		}
	})
	t.Run("one that needs nothing costs no call and no state", func(t *testing.T) {
		c.ensureState(client.ObjectKeyFromObject(d), d.UID)
		apiReader := c.APIReader
		c.APIReader = nil // a call would panic
		c.reconcile(d)
		c.APIReader = apiReader
		if len(c.states) > 0 {
			t.Errorf("remembered: %v", c.states)
		}
	})
	t.Run("one that needs a write counts as large, since the cache doesn't know its size", func(t *testing.T) {
		d = c.Read(d)
		d.Status.ObservedGeneration = 0
		c.UpdateStatus(d)
		c.cached(d)
		if bytes := c.EstimateReconcileBytes(client.ObjectKeyFromObject(d)); bytes < workers.MaxBytesPerNamespace/100 {
			t.Errorf("its reconcile counts with %d bytes, so that a namespace may hold hundreds concurrently", bytes)
		}
	})
	t.Run("one that a user reopens is whole again", func(t *testing.T) {
		d = c.Read(d)
		for phase, isWhole := range map[v1alpha1.Phase]bool{v1alpha1.PhaseWorking: true, v1alpha1.PhaseCompleted: false} {
			d.Status.Phase = phase
			c.UpdateStatus(d)
			if got := c.cached(d); (got.Status.Artifacts != nil) != isWhole || (got.Spec.Message.Parts != nil) != isWhole {
				t.Errorf("%s: %+v; want the whole object: %t", phase, got, isWhole)
			}
		}
	})
}

// The cache drops two fields of the other kinds, which no write may erase.
func TestStatusWriteKeepsFieldsThatTheCacheDrops(t *testing.T) {
	c := newCluster(t)
	ra := c.NewAgent(c.NewNamespace(), "http://127.0.0.1:1", nil)
	ra.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: "{}", "note": "kept"}
	c.Update(ra)
	cached := &v1alpha1.RemoteAgent{}
	c.Must(c.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), cached))
	if cached.Annotations != nil || cached.ManagedFields != nil {
		t.Errorf("cached: %v, %v", cached.Annotations, cached.ManagedFields)
	}
	cached.Status.Conditions[0].Message = "another"
	c.UpdateStatus(cached)
	is := &v1alpha1.RemoteAgent{}
	c.Must(c.Admin.Get(t.Context(), client.ObjectKeyFromObject(ra), is))
	if diff := cmp.Diff(ra.Annotations, is.Annotations); diff != "" || len(is.ManagedFields) == 0 {
		t.Errorf("after a write of the status: managed fields %v; %s", is.ManagedFields, diff)
	}
}

func TestLargeContentIsNotCachedAndIsSentWhole(t *testing.T) {
	c := newCluster(t)
	var sent atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent.Store(max(sent.Load(), r.ContentLength))
		readCall(r).respond(w, `{"task":{"id":"task-1","status":{"state":"TASK_STATE_WORKING"}}}`)
	}))
	defer server.Close()
	ns, large := c.NewNamespace(), strings.Repeat("x", 200_000)
	c.NewAgent(ns, server.URL, func(s *v1alpha1.RemoteAgentSpec) { s.Contract.TaskLookup.Mode = v1alpha1.LookupNone })
	d := fixtures.Delegation(ns, "")
	d.Annotations, d.Spec.Message.Parts[0].Text = map[string]string{"note": large}, &large
	d.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"note":"` + large + `"}`)}
	s := &v1alpha1.DelegationSchedule{ObjectMeta: d.ObjectMeta, Spec: v1alpha1.DelegationScheduleSpec{Schedule: "0 0 * * *"}}
	s.Spec.Template.Spec, s.Spec.Template.Metadata.Annotations = d.Spec.JobSpec, d.Annotations
	for _, o := range []client.Object{d, s} {
		c.Create(o.DeepCopyObject().(client.Object))
		cached := o.DeepCopyObject().(client.Object)
		c.Must(c.Client.Get(t.Context(), client.ObjectKeyFromObject(o), cached))
		if text, _ := json.Marshal(cached); len(text) > cache.MaxContentBytes {
			t.Errorf("the cache holds %d bytes of a %T", len(text), o)
		}
	}

	c.reconcile(d)

	if is := c.Read(d); is.Status.TaskID == "" || sent.Load() < int64(2*len(large)) {
		t.Errorf("the agent got %d bytes, and the status is %+v", sent.Load(), is.Status)
	} else if *is.Spec.Message.Parts[0].Text != large || is.Annotations["note"] != large {
		t.Error("a write has erased what the cache lacks")
	}
}

func TestReplyToAFinishedJobIsLoggedWithItsQuestion(t *testing.T) {
	c, log := newCluster(t), &strings.Builder{}
	c.AuditLog = slog.New(slog.NewJSONHandler(log, nil))
	job := c.finish(c.NewNamespace())
	c.NewAgent(job.Namespace, startAgent(t, nil).URL, nil)
	reply := fixtures.Delegation(job.Namespace, "")
	reply.Name, reply.Spec.Continues = "late", &v1alpha1.QuestionReference{Name: job.Name, Digest: "cccccccccccccccc"}
	c.Create(reply)

	c.reconcile(reply)

	if !strings.Contains(log.String(), `"question":"Which account?"`) {
		t.Errorf("the reply is %s, and the log has: %s", c.Read(reply).Status.Phase, log)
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
			if diff := cmp.Diff(contextKeys(d), contextKeys(stripped.(*v1alpha1.Delegation))); diff != "" {
				t.Errorf("-whole +stripped: %s", diff)
			}
		})
	}
}
