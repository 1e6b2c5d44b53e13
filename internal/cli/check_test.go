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
	installed := []admissionregistrationv1.ValidatingAdmissionPolicy{{ObjectMeta: metav1.ObjectMeta{Name: approverPolicyName}}}
	bound := func(actions ...admissionregistrationv1.ValidationAction) []admissionregistrationv1.ValidatingAdmissionPolicyBinding {
		spec := admissionregistrationv1.ValidatingAdmissionPolicyBindingSpec{PolicyName: approverPolicyName, ValidationActions: actions}
		return []admissionregistrationv1.ValidatingAdmissionPolicyBinding{{Spec: spec}}
	}

	for name, c := range map[string]struct {
		got         finding
		answer, why string
	}{
		"denies":         {assessApproverPolicy(installed, bound("Deny", "Audit")), yes, "is enforced"},
		"only warns":     {assessApproverPolicy(installed, bound("Warn", "Audit")), no, "isn't enforced"},
		"has no binding": {assessApproverPolicy(installed, nil), no, "isn't enforced"},
		"only a binding": {assessApproverPolicy(nil, bound("Deny")), yes, "isn't installed"},
	} {
		if c.got.answer != c.answer || !strings.Contains(c.got.why, c.why) {
			t.Errorf("%s: %+v, want %s and %q", name, c.got, c.answer, c.why)
		}
	}
}
