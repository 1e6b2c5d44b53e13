// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestCheckRequiresThatTheApproverPolicyDenies(t *testing.T) {
	cases := map[string]struct {
		policyMissing bool
		// actions are those of the binding. There is no binding without them.
		actions    []admissionregistrationv1.ValidationAction
		wantAnswer string
		wantWhy    string
	}{
		"a binding that denies passes": {
			actions:    []admissionregistrationv1.ValidationAction{"Deny", "Audit"},
			wantAnswer: yes,
			wantWhy:    "is enforced",
		},
		"a binding that only warns fails": {
			actions:    []admissionregistrationv1.ValidationAction{"Warn", "Audit"},
			wantAnswer: no,
			wantWhy:    "isn't enforced",
		},
		"a policy without a binding fails": {
			wantAnswer: no,
			wantWhy:    "isn't enforced",
		},
		"a binding without the policy passes with a note": {
			policyMissing: true,
			actions:       []admissionregistrationv1.ValidationAction{"Deny"},
			wantAnswer:    yes,
			wantWhy:       "isn't installed",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			policies := []admissionregistrationv1.ValidatingAdmissionPolicy{{ObjectMeta: metav1.ObjectMeta{Name: approverPolicyName}}}
			if tc.policyMissing {
				policies = nil
			}
			var bindings []admissionregistrationv1.ValidatingAdmissionPolicyBinding
			if tc.actions != nil {
				spec := admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{
					PolicyName:        approverPolicyName,
					ValidationActions: tc.actions,
				}
				bindings = append(bindings, admissionregistrationv1.ValidatingAdmissionPolicyBinding{Spec: spec})
			}

			got := assessApproverPolicy(policies, bindings)

			if got.answer != tc.wantAnswer {
				t.Errorf("the answer is %q, want %q", got.answer, tc.wantAnswer)
			}
			if !strings.Contains(got.why, tc.wantWhy) {
				t.Errorf("the explanation %q lacks %q", got.why, tc.wantWhy)
			}
		})
	}
}
