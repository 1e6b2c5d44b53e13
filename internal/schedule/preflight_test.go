// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const beforeTheFirstRun = "2026-03-02T06:31Z"

func TestTemplateThatNoRunCouldSendIsReportedBeforeARunIsDue(t *testing.T) {
	cases := map[string]struct {
		given       func(*v1alpha1.DelegationTemplate, *Input)
		wantMessage []string
	}{
		"a message above the size limit": {
			given: func(template *v1alpha1.DelegationTemplate, _ *Input) {
				template.Spec.Message.Parts = slices.Repeat([]v1alpha1.Part{{Text: new(strings.Repeat("x", 220_000))}}, 5)
			},
			wantMessage: []string{"spec.template.spec.message: ", "1048576 are allowed", "valueFrom"},
		},
		"a number that the API server rounds": {
			given: func(template *v1alpha1.DelegationTemplate, _ *Input) {
				template.Spec.Message.Parts = []v1alpha1.Part{{Data: &apiextensionsv1.JSON{Raw: []byte(`{"id":1e30}`)}}}
			},
			wantMessage: []string{"spec.template.spec.message.parts[0]: ", "64 bits"},
		},
		"a reserved metadata key": {
			given: func(template *v1alpha1.DelegationTemplate, _ *Input) {
				template.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"https://a2a.delegation.dev/x":1}`)}
			},
			wantMessage: []string{"spec.template.spec.requestMetadata: ", "only the operator sets"},
		},
		"the answer to a form": {
			given: func(template *v1alpha1.DelegationTemplate, _ *Input) {
				template.Spec.Message.Parts = []v1alpha1.Part{{Data: &apiextensionsv1.JSON{Raw: []byte(`{"interruptResponse":{}}`)}}}
			},
			wantMessage: []string{"spec.template.spec.message has the answer"},
		},
		"annotations that leave no room for the journal": {
			given: func(template *v1alpha1.DelegationTemplate, _ *Input) {
				template.Metadata.Annotations = map[string]string{"note": strings.Repeat("x", 256<<10-100)}
			},
			wantMessage: []string{"spec.template.metadata.annotations", "255 KiB"},
		},
		"no author for an agent that needs one": {
			given:       func(_ *v1alpha1.DelegationTemplate, in *Input) { in.AgentNeedsAuthor = true },
			wantMessage: []string{"set spec.template.spec.author"},
		},
		"confidential results without a bucket": {
			given: func(template *v1alpha1.DelegationTemplate, in *Input) {
				template.Spec.Output = v1alpha1.Output{Store: v1alpha1.OutputBucket}
				in.BucketMissing = true
			},
			wantMessage: []string{"spec.template.spec.output.store", "bucket.name"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			in := Input{Now: at(t, beforeTheFirstRun), Schedule: hourly(t).s}
			tc.given(&in.Schedule.Spec.Template, &in)

			ready := meta.FindStatusCondition(Decide(in).Status.Conditions, v1alpha1.ConditionReady)

			assert.Same(t, "the reason", ready.Reason, string(v1alpha1.ReasonInvalidSpec))
			assert.Contains(t, "the message", ready.Message, tc.wantMessage...)
		})
	}
}

func TestDryRunIsPlannedOnceForEachSpec(t *testing.T) {
	in := Input{Now: at(t, beforeTheFirstRun), Schedule: hourly(t).s}

	first := Decide(in)
	in.Schedule.Status = first.Status
	unchanged := Decide(in)
	in.Schedule.Generation++
	edited := Decide(in)

	assert.Same(t, "a dry run of a new schedule", first.DryRun != nil, true)
	assert.Same(t, "a dry run of an unchanged schedule", unchanged.DryRun != nil, false)
	assert.Same(t, "a dry run of an edited schedule", edited.DryRun != nil, true)
}

func TestMissingInputIsReportedBeforeARunIsDue(t *testing.T) {
	in := Input{Now: at(t, beforeTheFirstRun), Schedule: hourly(t).s}
	in.MissingInput = &MissingInput{KeyReference: v1alpha1.KeyReference{Name: "prompts", Key: "dayly"}, LacksKey: true}

	ready := readyCondition(t, Decide(in))

	assert.Same(t, "the Ready condition", ready.Status, "False")
	assert.Contains(t, "the message", ready.Message, `"dayly"`, `ConfigMap "prompts"`)
}

func TestOnlyASingleUnknownNameLooksLikeAPlaceholder(t *testing.T) {
	for text, want := range map[string]string{
		`Sort the mail of {{ .ScheduleTime }}`:      `{{ .ScheduleTime }}`,
		`{{ .Date.Format "2006-01-02" }}`:           `{{ .Date.Format "2006-01-02" }}`,
		`Sort the mail of {{ .ScheduledTime }}`:     "",
		`Why is {{ .Values.image }} empty in Helm?`: "",
	} {
		s := hourly(t).s
		s.Spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}}

		assert.Same(t, text, UnknownPlaceholder(s), want)
	}
}
