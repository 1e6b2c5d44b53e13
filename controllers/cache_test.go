// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"encoding/json"
	"log/slog"
	"math/rand"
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
	"k8s.io/apimachinery/pkg/api/apitesting/fuzzer"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metafuzzer "k8s.io/apimachinery/pkg/apis/meta/fuzzer"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	kubejson "sigs.k8s.io/json"
	"sigs.k8s.io/randfill"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const journal = `{"number":1,"holder":"m","first":"2026-09-30T12:00:00Z","started":"2026-09-30T12:00:00Z","deadline":"2026-09-30T12:00:30Z","endpoint":"e","body":"sha256:b"}`

// retryJournal is the journal of a requested retry after one task, before its first attempt.
const retryJournal = `{"retry":{"number":1,"earlierTasks":1,"earlierAttempts":1,"started":"2026-09-30T12:00:00Z","requested":true,"request":1,"author":"ben"}}`

// done returns a completed Delegation with most fields set.
func done() *v1alpha1.Delegation {
	at := metav1.NewTime(time.Date(2026, 9, 30, 12, 1, 0, 0, time.UTC))
	d := &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "books", Name: "reconcile", UID: "uid-1", ResourceVersion: "71", Generation: 2, CreationTimestamp: at,
			Labels: map[string]string{"app": "books"}, Finalizers: []string{v1alpha1.DeliveryFinalizer},
			Annotations:     map[string]string{v1alpha1.AttemptAnnotation: journal, corev1.LastAppliedConfigAnnotation: "{}", "note": "kept"},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DelegationSchedule", Name: "monthly", UID: "uid-s", Controller: ptr.To(true)}},
			ManagedFields:   []metav1.ManagedFieldsEntry{{Manager: "kubectl"}},
		},
		Spec: v1alpha1.DelegationSpec{
			MessageID: "uid-1",
			JobSpec: v1alpha1.JobSpec{
				AgentRef: v1alpha1.AgentReference{Namespace: "ledger", Name: "reconciler"}, ContextID: "c-uid-1",
				Message:                 v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: ptr.To("Reconcile")}, {ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "s", Key: "k"}}}}},
				Refines:                 []v1alpha1.DelegationReference{{Name: "before"}},
				TTLSecondsAfterFinished: ptr.To[int32](60),
			},
		},
		Status: v1alpha1.DelegationStatus{
			ObservedGeneration: 2, Phase: v1alpha1.PhaseCompleted, TaskID: "t-1", ContextID: "c-uid-1", State: v1alpha1.TaskStateCompleted,
			StateMessage: "done", StateTime: &metav1.MicroTime{Time: at.Time}, Attempts: 1,
			StartTime: &at, CompletionTime: &at, Result: v1alpha1.Result{Artifact: "report", Preview: "balanced"},
			Questions:   []v1alpha1.Question{{Number: 1, Time: at, Preview: "Which account?", Digest: "cccccccccccccccc", Reply: &v1alpha1.Reply{Name: "reply", UID: "uid-2", Time: &at}}},
			Results:     v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{{Name: "report", Text: "balanced"}}},
			StoredBytes: 16,
			Delivery: v1alpha1.DeliveryStatus{
				MessageID: "books/uid-1", State: v1alpha1.DeliveryAccepted, FirstAttemptTime: &at, LastAttemptTime: &at,
				Duplicates: []v1alpha1.DuplicateTask{{TaskID: "t-2", Cancellation: v1alpha1.CancellationAccepted}},
			},
			Conditions: []metav1.Condition{
				{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionTrue, Reason: "Accepted", Message: "the message is with task t-1", LastTransitionTime: at},
				{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Completed", LastTransitionTime: at},
				{Type: v1alpha1.ConditionSucceeded, Status: metav1.ConditionTrue, Reason: "Completed", LastTransitionTime: at},
			},
		},
	}
	return d
}

// fail makes the job of done one whose task has failed.
func fail(d *v1alpha1.Delegation) {
	d.Status.Phase, d.Status.State = v1alpha1.PhaseFailed, v1alpha1.TaskStateFailed
}

// failRetry makes the job of done one whose second message was never delivered.
func failRetry(d *v1alpha1.Delegation) {
	d.Annotations[v1alpha1.AttemptAnnotation], d.Spec.RetryRequest = retryJournal, &v1alpha1.RetryRequest{Number: 1, MessageID: "books/uid-1"}
	s := &d.Status
	s.Phase, s.TaskID, s.State, s.Questions = v1alpha1.PhaseUndelivered, "", "", nil
	s.Delivery.Retry, s.Delivery.MessageID, s.RetryHistory = 1, "books/uid-1-retry-1", []v1alpha1.RetryRecord{{MessageID: "books/uid-1", TaskID: "t-1", Time: d.CreationTimestamp}}
}

// finishedVariants are finished Delegations, by what is special about them.
var finishedVariants = map[string]func(*v1alpha1.Delegation){
	"completed":    func(*v1alpha1.Delegation) {},
	"without TTL":  func(d *v1alpha1.Delegation) { d.Spec.TTLSecondsAfterFinished = nil },
	"edited later": func(d *v1alpha1.Delegation) { d.Generation = 3 },
	"with results that expire": func(d *v1alpha1.Delegation) {
		d.Spec.TTLSecondsAfterFinished, d.Spec.Output.TTLSecondsAfterFinished = nil, new(int32(60))
	},
	"continues another": func(d *v1alpha1.Delegation) {
		d.Spec.Refines, d.Spec.Continues = nil, &v1alpha1.QuestionReference{Name: "job"}
	},
	"another messageId":   func(d *v1alpha1.Delegation) { d.Spec.MessageID = "m-71" },
	"own contextId":       func(d *v1alpha1.Delegation) { d.Spec.ContextID = "recon-09" },
	"without a contextId": func(d *v1alpha1.Delegation) { d.Spec.ContextID = "" },
	"being deleted":       func(d *v1alpha1.Delegation) { d.DeletionTimestamp = &metav1.Time{Time: time.Unix(1e9, 0)} },
	"never sent": func(d *v1alpha1.Delegation) {
		d.Annotations, d.Finalizers, d.Status.TaskID, d.Status.Attempts, d.Status.Phase = nil, nil, "", 0, v1alpha1.PhaseRejected
		d.Status.Delivery = v1alpha1.DeliveryStatus{WaitsFor: v1alpha1.WaitsForForce}
		d.Status.Conditions[1].Status, d.Status.Conditions[1].Reason = metav1.ConditionFalse, string(v1alpha1.ReasonMessageIDInUse)
	},
	"ended without an attempt": func(d *v1alpha1.Delegation) {
		d.Annotations[v1alpha1.AttemptAnnotation] = `{"end":{"phase":"Undelivered","reason":"Undelivered","time":"2026-09-30T12:01:00Z"}}`
		d.Status.TaskID, d.Status.Attempts, d.Status.Phase = "", 0, v1alpha1.PhaseUndelivered
	},
	"a restored run":      func(d *v1alpha1.Delegation) { d.OwnerReferences, d.Labels[v1alpha1.ScheduleLabel] = nil, "monthly" },
	"failed":              fail,
	"failed and canceled": func(d *v1alpha1.Delegation) { fail(d); d.Spec.Cancel = true },
	"with a refused request for a retry": func(d *v1alpha1.Delegation) {
		fail(d)
		d.Generation, d.Spec.RetryRequest = 3, &v1alpha1.RetryRequest{Number: 1, MessageID: "another"}
	},
	"retried":                    failRetry,
	"retried, without a journal": func(d *v1alpha1.Delegation) { failRetry(d); d.Annotations = nil },
	"lost while it asked": func(d *v1alpha1.Delegation) {
		d.Status.Phase, d.Status.State = v1alpha1.PhaseFailed, v1alpha1.TaskStateInputRequired
	},
	"abandoned by a person": func(d *v1alpha1.Delegation) {
		d.Status.Phase, d.Status.TaskID, d.Status.State = v1alpha1.PhaseFailed, "", ""
		d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon}
		d.Status.Delivery.WaitsFor = v1alpha1.WaitsForForce
	},
	"abandoned, with an unreadable journal": func(d *v1alpha1.Delegation) {
		d.Status.Phase, d.Status.TaskID = v1alpha1.PhaseFailed, ""
		d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon}
		d.Annotations[v1alpha1.AttemptAnnotation] = "{"
	},
}

// strip returns what the cache holds of a Delegation that comes by a watch.
func strip(t *testing.T, d *v1alpha1.Delegation) *v1alpha1.Delegation {
	t.Helper()
	out, err := trimDelegation(d.DeepCopy())
	if err != nil {
		t.Fatal(err)
	}
	return out.(*v1alpha1.Delegation)
}

// wantSameFromList decodes a Delegation as one of a list, which has to lead to the same as a watch.
func wantSameFromList(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()
	text, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	whole := &v1alpha1.Delegation{}
	if err := kubejson.UnmarshalCaseSensitivePreserveInts(text, whole); err != nil { // as client-go does
		t.Fatal(err)
	}
	got, err := decodeDelegation(text)
	if diff := cmp.Diff(runtime.Object(strip(t, whole)), got); diff != "" || err != nil {
		t.Fatalf("-watch +list: %s, %v\n%s", diff, err, text)
	}
}

// The cache holds a stripped copy of a finished Delegation, and the decisions read only its summary.
func TestStrippingKeepsTheSummary(t *testing.T) {
	for name, change := range finishedVariants {
		t.Run(name, func(t *testing.T) {
			d := done()
			change(d)
			copied := strip(t, d)
			if diff := cmp.Diff(record.Summarize(d), record.Summarize(copied)); diff != "" || !record.IsDone(d) {
				t.Errorf("done: %t; -whole +stripped: %s", record.IsDone(d), diff)
			}
			for field, values := range delegationIndexes() {
				if diff := cmp.Diff(values(d), values(copied)); diff != "" {
					t.Errorf("index %s: %s", field, diff)
				}
			}
			if diff := cmp.Diff(copied, strip(t, copied)); diff != "" {
				t.Errorf("stripped again it is another: %s", diff)
			}
			if copied.ManagedFields != nil || copied.Labels["app"] != "" || copied.Spec.Message.Parts != nil || copied.Status.Artifacts != nil || copied.Status.Conditions != nil {
				t.Errorf("the copy has fields that nothing reads: %+v", copied)
			}
			wantSameFromList(t, d)
		})
	}
}

func TestUnfinishedDelegationsAreCachedWithSpecAndStatus(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*v1alpha1.Delegation)
	}{
		"the task is in progress":    {change: func(d *v1alpha1.Delegation) { d.Status.Phase = v1alpha1.PhaseWorking }},
		"a duplicate isn't canceled": {change: func(d *v1alpha1.Delegation) { d.Status.Delivery.Duplicates[0].Cancellation = "" }},
		"the outcome is unknown":     {change: func(d *v1alpha1.Delegation) { d.Status.Phase, d.Status.Conditions = v1alpha1.PhaseUnknown, nil }},
		"a retry is requested": {change: func(d *v1alpha1.Delegation) {
			fail(d)
			d.Spec.RetryRequest = new(record.Read(d).NextRetryRequest())
		}},
		"the journal has a retry that the status lacks": {change: func(d *v1alpha1.Delegation) {
			fail(d)
			d.Annotations[v1alpha1.AttemptAnnotation] = retryJournal
		}},
		"a person decides what to do": {change: func(d *v1alpha1.Delegation) {
			d.Status.Phase, d.Status.Conditions = v1alpha1.PhaseUnknown, nil
			d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d := done()
			c.change(d)
			want := d.DeepCopy()
			want.Annotations, _ = keepKeys(want.Annotations, cachedAnnotations...)
			want.Labels, _ = keepKeys(want.Labels, v1alpha1.ScheduleLabel)
			want.ManagedFields = nil
			if diff := cmp.Diff(want, strip(t, d)); diff != "" {
				t.Error(diff)
			}
			wantSameFromList(t, d)
		})
	}
}

func TestListsAreDecodedAsClientGoDoes(t *testing.T) {
	own := func(serializer.CodecFactory) []any {
		return []any{
			func(j *apiextensionsv1.JSON, _ randfill.Continue) {
				j.Raw = []byte(`{"cents":9007199254740993,"tags":[null,"ü",1e3]}`)
			},
			func(f *metav1.FieldsV1, _ randfill.Continue) { f.SetRawString(`{"f:spec":{"f:cancel":{}}}`) },
		}
	}
	fill := fuzzer.FuzzerFor(fuzzer.MergeFuzzerFuncs(metafuzzer.Funcs, own), rand.NewSource(1), serializer.NewCodecFactory(runtime.NewScheme()))
	for range 500 {
		d := done()
		fill.Fill(&d.ObjectMeta)
		fill.Fill(&d.Spec)
		fill.Fill(&d.Status)
		wantSameFromList(t, d)
	}
	text := []byte(`{"metadata":{"name":"a` + "\xff" + `","name":"b"},"spec":{"messageId":"m","unknown":{"x":1,"x":2}}}`)
	if got, err := decodeDelegation(text); err != nil || got.(*v1alpha1.Delegation).Name != "b" || got.(*v1alpha1.Delegation).Spec.MessageID != "m" {
		t.Errorf("an object with invalid UTF-8, repeated and unknown fields: %+v, %v", got, err)
	}
	if o, err := decodeDelegation([]byte(`[]`)); err == nil {
		t.Errorf("something else than a Delegation was decoded as %+v", o)
	}
}

// finish creates a finished Delegation with all fields, and returns it as the API server has it.
func (c *cluster) finish(ns string) *v1alpha1.Delegation {
	c.Helper()
	d, all := newDelegation(ns, ""), done()
	d.Labels, d.Annotations, d.Finalizers = all.Labels, all.Annotations, append(all.Finalizers, "example.com/kept")
	c.create(d)
	d.Status = all.Status
	d.Status.ObservedGeneration = d.Generation
	c.writeStatusOf(d)
	return c.read(d)
}

// cached returns what the cache has of a Delegation.
func (c *cluster) cached(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	c.Helper()
	out := &v1alpha1.Delegation{}
	c.must(c.Client.Get(c.Context(), client.ObjectKeyFromObject(d), out))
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
			c.update(d)
			c.reconcile(d)
		}, func(want *v1alpha1.Delegation) {
			want.Spec.Suspend, want.Generation, want.Status.ObservedGeneration = true, 2, 2
			for i := range want.Status.Conditions {
				want.Status.Conditions[i].ObservedGeneration = 2
			}
		}},
		{"after a deletion", func(d *v1alpha1.Delegation) {
			c.must(c.Client.Delete(t.Context(), d))
			c.reconcile(d)
		}, func(want *v1alpha1.Delegation) { want.Finalizers = []string{"example.com/kept"} }},
		{"when another task of the message is found", func(d *v1alpha1.Delegation) {
			c.newAgent(d.Namespace, startAgent(t, nil).URL, nil)
			late := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "task-1"}}
			key := outbox.CallKey{Operation: wire.SendMessage}
			c.ensureMemory(client.ObjectKeyFromObject(d), d.UID).calls.Add(key, &outbox.CallResult{Attempt: record.Attempt{Number: 1}, Result: late}, time.Now())
			c.reconcile(d)
		}, func(want *v1alpha1.Delegation) {
			want.Status.Delivery.Duplicates = append(want.Status.Delivery.Duplicates, v1alpha1.DuplicateTask{TaskID: "task-1", Cancellation: v1alpha1.CancellationAccepted, State: v1alpha1.TaskStateWorking})
		}},
		{"when nothing is to be written", func(d *v1alpha1.Delegation) { c.reconcile(d) }, func(*v1alpha1.Delegation) {}},
	} {
		t.Run(s.name, func(t *testing.T) {
			want := c.finish(c.newNamespace())
			s.write(want.DeepCopy())
			is := c.read(want)
			s.change(want)
			ignored := cmpopts.IgnoreFields(metav1.ObjectMeta{}, "ResourceVersion", "ManagedFields", "DeletionTimestamp", "DeletionGracePeriodSeconds")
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
	d := c.finish(c.newNamespace())
	t.Run("a write that was decided on an older version conflicts", func(t *testing.T) {
		old := c.cached(d)
		c.touch(d)
		if _, err := getComplete(t.Context(), c.APIReader, old); !apierrors.IsConflict(err) {
			t.Errorf("error %v, want a conflict", err)
		}
	})
	t.Run("one that needs nothing costs no call and no memory", func(t *testing.T) {
		c.ensureMemory(client.ObjectKeyFromObject(d), d.UID)
		live := c.APIReader
		c.APIReader = nil // a call would panic
		c.reconcile(d)
		c.APIReader = live
		if len(c.memories) > 0 {
			t.Errorf("remembered: %v", c.memories)
		}
	})
	t.Run("one that needs a write counts as large, since the cache doesn't know its size", func(t *testing.T) {
		d = c.read(d)
		d.Status.ObservedGeneration = 0
		c.writeStatusOf(d)
		c.cached(d)
		if bytes := c.estimateReconcileBytes(client.ObjectKeyFromObject(d)); bytes < maxReconcileBytesPerNamespace/100 {
			t.Errorf("its reconcile counts with %d bytes, so that a namespace may hold hundreds concurrently", bytes)
		}
	})
	t.Run("one that a person reopens is whole again", func(t *testing.T) {
		d = c.read(d)
		for phase, isWhole := range map[v1alpha1.Phase]bool{v1alpha1.PhaseWorking: true, v1alpha1.PhaseCompleted: false} {
			d.Status.Phase = phase
			c.writeStatusOf(d)
			if got := c.cached(d); (got.Status.Artifacts != nil) != isWhole || (got.Spec.Message.Parts != nil) != isWhole {
				t.Errorf("%s: %+v; want the whole object: %t", phase, got, isWhole)
			}
		}
	})
}

// The cache drops two fields of the other kinds, which no write may erase.
func TestStatusWriteKeepsFieldsThatTheCacheDrops(t *testing.T) {
	c := newCluster(t)
	ra := c.newAgent(c.newNamespace(), "http://127.0.0.1:1", nil)
	ra.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: "{}", "note": "kept"}
	c.update(ra)
	cached := &v1alpha1.RemoteAgent{}
	c.must(c.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), cached))
	if cached.Annotations != nil || cached.ManagedFields != nil {
		t.Errorf("cached: %v, %v", cached.Annotations, cached.ManagedFields)
	}
	cached.Status.Conditions[0].Message = "another"
	c.writeStatusOf(cached)
	is := &v1alpha1.RemoteAgent{}
	c.must(c.admin.Get(t.Context(), client.ObjectKeyFromObject(ra), is))
	if diff := cmp.Diff(ra.Annotations, is.Annotations); diff != "" || len(is.ManagedFields) == 0 {
		t.Errorf("after a write of the status: managed fields %v; %s", is.ManagedFields, diff)
	}
	for _, transform := range []func(any) (any, error){trimObject, trimDelegation} {
		if got, err := transform("gone"); got != "gone" || err != nil {
			t.Errorf("something else than an object became %v, %v", got, err)
		}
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
	ns, large := c.newNamespace(), strings.Repeat("x", 200_000)
	c.newAgent(ns, server.URL, func(s *v1alpha1.RemoteAgentSpec) { s.Contract.TaskLookup.Mode = v1alpha1.LookupNone })
	d := newDelegation(ns, "")
	d.Annotations, d.Spec.Message.Parts[0].Text = map[string]string{"note": large}, &large
	s := &v1alpha1.DelegationSchedule{ObjectMeta: d.ObjectMeta, Spec: v1alpha1.DelegationScheduleSpec{Schedule: "0 0 * * *"}}
	s.Spec.Template.Spec, s.Spec.Template.Metadata.Annotations = d.Spec.JobSpec, d.Annotations
	for _, o := range []client.Object{d, s} {
		c.create(o.DeepCopyObject().(client.Object))
		cached := o.DeepCopyObject().(client.Object)
		c.must(c.Client.Get(t.Context(), client.ObjectKeyFromObject(o), cached))
		if text, _ := json.Marshal(cached); len(text) > maxCachedBytes {
			t.Errorf("the cache holds %d bytes of a %T", len(text), o)
		}
	}

	c.reconcile(d)

	if is := c.read(d); is.Status.TaskID == "" || sent.Load() < int64(len(large)) {
		t.Errorf("the agent got %d bytes, and the status is %+v", sent.Load(), is.Status)
	} else if *is.Spec.Message.Parts[0].Text != large || is.Annotations["note"] != large {
		t.Error("a write has erased what the cache lacks")
	}
}

func TestReplyToAFinishedJobIsLoggedWithItsQuestion(t *testing.T) {
	c, log := newCluster(t), &strings.Builder{}
	c.AuditLog = slog.New(slog.NewJSONHandler(log, nil))
	job := c.finish(c.newNamespace())
	c.newAgent(job.Namespace, startAgent(t, nil).URL, nil)
	reply := newDelegation(job.Namespace, "")
	reply.Name, reply.Spec.Continues = "late", &v1alpha1.QuestionReference{Name: job.Name, Digest: "cccccccccccccccc"}
	c.create(reply)

	c.reconcile(reply)

	if !strings.Contains(log.String(), `"question":"Which account?"`) {
		t.Errorf("the reply is %s, and the log has: %s", c.read(reply).Status.Phase, log)
	}
}
