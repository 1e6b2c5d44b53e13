// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func makeJWT(subject string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + encode([]byte(`{"iss":"x","sub":"`+subject+`"}`)) + ".c2ln"
}

func TestServiceAccountTokensAreNoCredentials(t *testing.T) {
	token := makeJWT("system:serviceaccount:books:robot")
	typed := holding("anything")
	typed.Type = corev1.SecretTypeServiceAccountToken
	for _, c := range []struct {
		name   string
		ra     *v1alpha1.RemoteAgent
		secret *corev1.Secret
		field  string
	}{
		{"a Secret of that type", bearer(), typed, "spec.authentication.bearer.secretRef"},
		{"a copied token", bearer(), holding(token + "\n"), "spec.authentication.bearer.secretRef"},
		{"a token within other text", bearer(), holding("Bearer " + token), "spec.authentication.bearer.secretRef"},
		{
			"a password",
			basic(),
			secret("books", "finance-token", map[string]string{"username": "u", "password": token}),
			"spec.authentication.basic.secretRef",
		},
		{"another JWT is sent", bearer(), holding(makeJWT("anna@example.com")), ""},
		{
			"a token under another key does no harm",
			bearer(),
			secret("books", "finance-token", map[string]string{"token": "t", "other": token}),
			"",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			creds, err := newProvider(c.secret).For(t.Context(), c.ra)
			if c.field == "" && err != nil {
				t.Fatal(err)
			}
			if c.field != "" && (creds.Authorize != nil || !errors.Is(explained(err), ErrServiceAccountToken) ||
				!strings.Contains(err.Error(), c.field)) {
				t.Errorf("got %v, want a refusal that names %s", err, c.field)
			}
		})
	}
}
