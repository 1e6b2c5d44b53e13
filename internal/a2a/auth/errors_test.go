// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestExplanationNamesTheObjectAndTheRemedy(t *testing.T) {
	tests := map[string]struct {
		kind       string
		cause      error
		wantReason v1alpha1.Reason
		wantText   []string
	}{
		"a missing Secret": {
			kind:       KindSecret,
			cause:      ErrNotFound,
			wantReason: v1alpha1.ReasonObjectNotFound,
			wantText:   []string{`not found: Secret "finance-token"`, `key "token"`},
		},
		"a missing key": {
			kind:       KindSecret,
			cause:      ErrKeyNotFound,
			wantReason: v1alpha1.ReasonObjectNotFound,
			wantText:   []string{`key not found: Secret "finance-token"`, `key "token"`},
		},
		"an invalid value": {
			kind:       KindSecret,
			cause:      errValueInvalid,
			wantReason: v1alpha1.ReasonAuthenticationFailed,
			wantText:   []string{`Secret "finance-token"`, `key "token"`, "line break"},
		},
		"a Secret that the manager may not read": {
			kind:       KindSecret,
			cause:      ErrUnreadable,
			wantReason: v1alpha1.ReasonAccessDenied,
			wantText:   []string{`Secret "finance-token"`, SecretReaderRole, defaultOperator},
		},
		"a missing ConfigMap": {
			kind:       KindConfigMap,
			cause:      ErrNotFound,
			wantReason: v1alpha1.ReasonObjectNotFound,
			wantText:   []string{`ConfigMap "ca"`, `key "ca.crt"`},
		},
		"an invalid CA bundle": {
			kind:       KindConfigMap,
			cause:      errAuthoritiesInvalid,
			wantReason: v1alpha1.ReasonAuthenticationFailed,
			wantText:   []string{`ConfigMap "ca"`, "PEM"},
		},
		"a missing ServiceAccount": {
			kind:       KindServiceAccount,
			cause:      apierrors.NewNotFound(corev1.Resource("serviceaccounts"), "robot"),
			wantReason: v1alpha1.ReasonObjectNotFound,
			wantText:   []string{`not found: ServiceAccount "robot"`},
		},
		"a ServiceAccount whose tokens the manager may not request": {
			kind:       KindServiceAccount,
			cause:      apierrors.NewForbidden(corev1.Resource("serviceaccounts"), "robot", nil),
			wantReason: v1alpha1.ReasonAccessDenied,
			wantText:   []string{`"robot"`, "serviceaccounts/token", tokenRole},
		},
		"a refused audience": {
			kind:       KindServiceAccount,
			cause:      ErrAudience,
			wantReason: v1alpha1.ReasonAuthenticationFailed,
			wantText:   []string{`"robot"`, "audience"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := requireExplanation(t, explainFor(tc.kind, tc.cause))

			if got.Reason != tc.wantReason {
				t.Errorf("Reason = %s, want %s", got.Reason, tc.wantReason)
			}
			if got.Kind != tc.kind {
				t.Errorf("Kind = %s, want %s", got.Kind, tc.kind)
			}
			assert.Contains(t, "the message", got.Message, tc.wantText...)
			assert.Contains(t, "the message", got.Message, `RemoteAgent "finance"`)
			if !strings.Contains(got.Message, "namespace books") && !strings.Contains(got.Message, "-n books") {
				t.Errorf("Message = %q, want it to name the namespace books", got.Message)
			}
		})
	}
}

// explainFor explains a problem with the Secret finance-token, the ConfigMap ca or the ServiceAccount robot.
func explainFor(kind string, cause error) error {
	switch kind {
	case KindSecret:
		return newProvider().Explain(bearerAgent(), &Reference{Kind: kind, Name: "finance-token", Keys: []string{"token"}}, cause)
	case KindConfigMap:
		return newProvider().Explain(bearerAgent(), &Reference{Kind: kind, Name: "ca", Keys: []string{"ca.crt"}}, cause)
	default:
		account := &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot"}
		ra := agentWith(v1alpha1.Authentication{ServiceAccountToken: account})
		return newProvider().explainServiceAccount(serviceAccountOf(ra), cause)
	}
}
