// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"encoding/json"
	"math/rand"
	"testing"

	"github.com/google/go-cmp/cmp"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/apitesting/fuzzer"
	metafuzzer "k8s.io/apimachinery/pkg/apis/meta/fuzzer"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	kubejson "sigs.k8s.io/json"
	"sigs.k8s.io/randfill"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// strip returns what the cache holds of a Delegation that comes by a watch.
func strip(t *testing.T, d *v1alpha1.Delegation) *v1alpha1.Delegation {
	t.Helper()
	out, err := TrimDelegation(d.DeepCopy())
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
	for name, change := range fixtures.FinishedVariants {
		t.Run(name, func(t *testing.T) {
			d := fixtures.Completed()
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
			if copied.ManagedFields != nil || copied.Labels["app"] != "" || copied.Spec.Message.Parts != nil ||
				copied.Status.Artifacts != nil || copied.Status.Conditions != nil {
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
		"the outcome is unknown": {change: func(d *v1alpha1.Delegation) {
			d.Status.Phase, d.Status.Conditions = v1alpha1.PhaseUnknown, nil
		}},
		"a retry is requested": {change: func(d *v1alpha1.Delegation) {
			fixtures.Fail(d)
			d.Spec.RetryRequest = new(record.Read(d).NextRetryRequest())
		}},
		"the journal has a retry that the status lacks": {change: func(d *v1alpha1.Delegation) {
			fixtures.Fail(d)
			d.Annotations[v1alpha1.JournalAnnotation] = fixtures.RetryJournal
		}},
		"a user decides what to do": {change: func(d *v1alpha1.Delegation) {
			d.Status.Phase, d.Status.Conditions = v1alpha1.PhaseUnknown, nil
			d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			d := fixtures.Completed()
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
	fill := fuzzer.FuzzerFor(
		fuzzer.MergeFuzzerFuncs(metafuzzer.Funcs, own),
		rand.NewSource(1),
		serializer.NewCodecFactory(runtime.NewScheme()),
	)
	for range 500 {
		d := fixtures.Completed()
		fill.Fill(&d.ObjectMeta)
		fill.Fill(&d.Spec)
		fill.Fill(&d.Status)
		wantSameFromList(t, d)
	}
	text := []byte(`{"metadata":{"name":"a` + "\xff" + `","name":"b"},"spec":{"messageId":"m","unknown":{"x":1,"x":2}}}`)
	got, err := decodeDelegation(text)
	if err != nil || got.(*v1alpha1.Delegation).Name != "b" || got.(*v1alpha1.Delegation).Spec.MessageID != "m" {
		t.Errorf("an object with invalid UTF-8, repeated and unknown fields: %+v, %v", got, err)
	}
	if o, err := decodeDelegation([]byte(`[]`)); err == nil {
		t.Errorf("something else than a Delegation was decoded as %+v", o)
	}
}

func TestTransformsIgnoreOtherTypes(t *testing.T) {
	for _, transform := range []func(any) (any, error){trimObject, TrimDelegation} {
		if got, err := transform("gone"); got != "gone" || err != nil {
			t.Errorf("something else than an object became %v, %v", got, err)
		}
	}
}
