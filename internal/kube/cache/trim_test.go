// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"encoding/json"
	"math/rand"
	"strings"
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

// The cache holds a stripped copy of a finished Delegation, and the decisions read only its summary.
func TestStrippingKeepsTheSummary(t *testing.T) {
	for name, change := range fixtures.FinishedVariants {
		t.Run(name, func(t *testing.T) {
			d := fixtures.Completed()
			change(d)
			if !record.IsDone(d) {
				t.Fatal("the fixture isn't finished")
			}

			stripped := strip(t, d)

			if diff := cmp.Diff(record.Summarize(d), record.Summarize(stripped)); diff != "" {
				t.Errorf("the summaries differ (-whole +stripped):\n%s", diff)
			}
			for field, values := range delegationIndexes() {
				if diff := cmp.Diff(values(d), values(stripped)); diff != "" {
					t.Errorf("the index %s differs (-whole +stripped):\n%s", field, diff)
				}
			}
			if diff := cmp.Diff(stripped, strip(t, stripped)); diff != "" {
				t.Errorf("stripping isn't idempotent (-once +twice):\n%s", diff)
			}
			expectNoUnreadFields(t, stripped)
			expectSameFromList(t, d)
		})
	}
}

func TestStrippingKeepsWhetherAnEarlierFormatsOutcomeIsMissing(t *testing.T) {
	tests := map[string]struct {
		tools []v1alpha1.ToolStatus
		want  bool
	}{
		"a job with a call might be judged otherwise": {tools: []v1alpha1.ToolStatus{{Name: "pay", Succeeded: 1}}, want: true},
		"a job without one costs no write":            {},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			d := fixtures.Completed()
			d.Status.Tools = tc.tools
			d.Status.Verdict = v1alpha1.Verdict{}
			d.Annotations[v1alpha1.JournalAnnotation] = strings.Replace(d.Annotations[v1alpha1.JournalAnnotation], `,"rules":5`, "", 1)

			if got := record.Summarize(strip(t, d)).LacksOutcome; got != tc.want {
				t.Errorf("got LacksOutcome %t, want %t", got, tc.want)
			}
		})
	}
}

func TestUnfinishedDelegationsAreCachedWithSpecAndStatus(t *testing.T) {
	cases := map[string]func(*v1alpha1.Delegation){
		"the task is in progress":    func(d *v1alpha1.Delegation) { d.Status.Phase = v1alpha1.PhaseWorking },
		"a duplicate isn't canceled": func(d *v1alpha1.Delegation) { d.Status.Delivery.Duplicates[0].Cancellation = "" },
		"the outcome is unknown": func(d *v1alpha1.Delegation) {
			d.Status.Phase = v1alpha1.PhaseUnknown
			d.Status.Conditions = nil
		},
		"a retry is requested": func(d *v1alpha1.Delegation) {
			fixtures.Fail(d)
			d.Status.Delivery.Duplicates = nil
			d.Spec.RetryRequest = new(record.Read(d).NextRetryRequest())
		},
		"the journal has a retry that the status lacks": func(d *v1alpha1.Delegation) {
			fixtures.Fail(d)
			d.Annotations[v1alpha1.JournalAnnotation] = fixtures.RetryJournal
		},
		"a user resolves an unknown outcome": func(d *v1alpha1.Delegation) {
			d.Status.Phase = v1alpha1.PhaseUnknown
			d.Status.Conditions = nil
			d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
		},
	}
	for name, given := range cases {
		t.Run(name, func(t *testing.T) {
			d := fixtures.Completed()
			given(d)

			want := d.DeepCopy()
			want.Annotations, _ = keepKeys(want.Annotations, cachedAnnotations...)
			want.Labels, _ = keepKeys(want.Labels, v1alpha1.ScheduleLabel)
			want.ManagedFields = nil

			if diff := cmp.Diff(want, strip(t, d)); diff != "" {
				t.Errorf("unexpected cached Delegation (-want +got):\n%s", diff)
			}
			expectSameFromList(t, d)
		})
	}
}

func TestOversizedExpectationIsCachedAsAnEmptyOne(t *testing.T) {
	d := fixtures.Completed()
	d.Status.Phase = v1alpha1.PhaseWorking
	pattern := `{"a":"` + strings.Repeat("x", 8<<10) + `"}`
	d.Spec.Expect = &v1alpha1.Expectation{Data: &apiextensionsv1.JSON{Raw: []byte(pattern)}}

	cached := strip(t, d)

	if diff := cmp.Diff(&v1alpha1.Expectation{}, cached.Spec.Expect); diff != "" {
		t.Errorf("unexpected cached expectation (-want +got):\n%s", diff)
	}
	expectSameFromList(t, d)
}

func TestListsAreDecodedAsClientGoDoes(t *testing.T) {
	t.Run("random Delegations decode as in a watch", func(t *testing.T) {
		codecs := serializer.NewCodecFactory(runtime.NewScheme())
		filler := fuzzer.FuzzerFor(fuzzer.MergeFuzzerFuncs(metafuzzer.Funcs, rawJSONFuzzers), rand.NewSource(1), codecs)

		for range 500 {
			d := fixtures.Completed()
			filler.Fill(&d.ObjectMeta)
			filler.Fill(&d.Spec)
			filler.Fill(&d.Status)

			expectSameFromList(t, d)
		}
	})

	t.Run("invalid UTF-8, repeated fields and unknown fields are tolerated", func(t *testing.T) {
		text := `{"metadata":{"name":"a` + "\xff" + `","name":"b"},"spec":{"messageId":"m","unknown":{"x":1,"x":2}}}`

		got, err := decodeDelegation([]byte(text))
		if err != nil {
			t.Fatal(err)
		}

		if d := got.(*v1alpha1.Delegation); d.Name != "b" || d.Spec.MessageID != "m" {
			t.Errorf("got the name %q and the messageId %q, want b and m", d.Name, d.Spec.MessageID)
		}
	})

	t.Run("a value that isn't an object is rejected", func(t *testing.T) {
		if got, err := decodeDelegation([]byte(`[]`)); err == nil {
			t.Errorf("got %+v, want an error", got)
		}
	})
}

func TestTransformsIgnoreOtherTypes(t *testing.T) {
	for name, transform := range map[string]func(any) (any, error){"trimObject": trimObject, "TrimDelegation": TrimDelegation} {
		if got, err := transform("gone"); got != "gone" || err != nil {
			t.Errorf("%s() = %v, %v, want its argument unchanged", name, got, err)
		}
	}
}

// strip returns what the cache holds of a Delegation that comes by a watch.
func strip(t *testing.T, d *v1alpha1.Delegation) *v1alpha1.Delegation {
	t.Helper()
	out, err := TrimDelegation(d.DeepCopy())
	if err != nil {
		t.Fatal(err)
	}
	return out.(*v1alpha1.Delegation)
}

// expectSameFromList checks that the cache holds the same whether a Delegation comes from a list or a watch.
func expectSameFromList(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()

	text, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	watched := &v1alpha1.Delegation{}
	if err := kubejson.UnmarshalCaseSensitivePreserveInts(text, watched); err != nil { // as client-go does
		t.Fatal(err)
	}

	listed, err := decodeDelegation(text)
	if err != nil {
		t.Fatalf("decoding %s: %v", text, err)
	}

	if diff := cmp.Diff(runtime.Object(strip(t, watched)), listed); diff != "" {
		t.Fatalf("%s is cached differently (-watch +list):\n%s", text, diff)
	}
}

func expectNoUnreadFields(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()

	for field, isSet := range map[string]bool{
		"metadata.managedFields": d.ManagedFields != nil,
		"metadata.labels.app":    d.Labels["app"] != "",
		"spec.message.parts":     len(d.Spec.Message.Parts) > len(record.SecretRefs(&d.Spec)),
		"spec.expect":            d.Spec.Expect != nil,
		"status.artifacts":       d.Status.Artifacts != nil,
		"status.conditions":      d.Status.Conditions != nil,
	} {
		if isSet {
			t.Errorf("the cache holds %s, which nothing reads", field)
		}
	}
}

// rawJSONFuzzers fills the fields that must hold valid JSON.
func rawJSONFuzzers(serializer.CodecFactory) []any {
	return []any{
		func(j *apiextensionsv1.JSON, _ randfill.Continue) {
			j.Raw = []byte(`{"cents":9007199254740993,"tags":[null,"ü",1e3]}`)
		},
		func(f *metav1.FieldsV1, _ randfill.Continue) { f.SetRawString(`{"f:spec":{"f:cancel":{}}}`) },
	}
}
