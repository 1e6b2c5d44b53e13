// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestServiceAccountTokensAreNoCredentials(t *testing.T) {
	token := makeJWT("system:serviceaccount:books:robot")

	tests := map[string]struct {
		agent            *v1alpha1.RemoteAgent
		secret           *corev1.Secret
		wantRefusedField string
	}{
		"refuses a Secret of that type": {
			agent:            bearerAgent(),
			secret:           serviceAccountSecret("anything"),
			wantRefusedField: "spec.authentication.bearer.secretRef",
		},
		"refuses a copied token": {
			agent:            bearerAgent(),
			secret:           tokenSecret(token + "\n"),
			wantRefusedField: "spec.authentication.bearer.secretRef",
		},
		"refuses a token within other text": {
			agent:            bearerAgent(),
			secret:           tokenSecret("Bearer " + token),
			wantRefusedField: "spec.authentication.bearer.secretRef",
		},
		"refuses a token in UTF-16": {
			agent:            bearerAgent(),
			secret:           tokenSecret("\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00") + "\x00"),
			wantRefusedField: "spec.authentication.bearer.secretRef",
		},
		"refuses a token as a password": {
			agent:            basicAgent(),
			secret:           basicSecret("u", token),
			wantRefusedField: "spec.authentication.basic.secretRef",
		},
		"accepts another JWT": {
			agent:  bearerAgent(),
			secret: tokenSecret(makeJWT("anna@example.com")),
		},
		"ignores a token under another key": {
			agent:  bearerAgent(),
			secret: secret("books", "finance-token", map[string]string{"token": "t", "other": token}),
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			creds, err := newProvider(tc.secret).For(t.Context(), tc.agent)

			if tc.wantRefusedField == "" {
				requireError(t, err, nil)
				return
			}
			requireError(t, requireExplanation(t, err), ErrServiceAccountToken)
			assert.Contains(t, "the error", err.Error(), tc.wantRefusedField)
			if creds.Authorize != nil {
				t.Error("got credentials with the error, want none")
			}
		})
	}
}

func TestAPIServerErrorIsNotReportedAsAProblemOfTheUser(t *testing.T) {
	failure := errors.New("the API server is unavailable")
	reader := interceptor.NewClient(fake.NewClientBuilder().Build(), interceptor.Funcs{
		Get: func(context.Context, client.WithWatch, client.ObjectKey, client.Object, ...client.GetOption) error {
			return failure
		},
	})

	creds, err := (&Provider{APIReader: reader}).For(t.Context(), bearerAgent())

	requireError(t, err, failure)
	if creds.Authorize != nil {
		t.Error("got credentials with the error, want none")
	}
	if got := AsError(err); got != nil {
		t.Errorf("AsError() = %+v, want nil", got)
	}
}

// The values are padded with line breaks, which every parser skips. So only their size can make them invalid.
func TestValuesHaveASizeLimit(t *testing.T) {
	ca := pki.New(t, "ca")
	pair := ca.Issue(t, "operator")
	validData := map[string]string{
		"token":    "t",
		"username": "u",
		"password": "p",
		"ca.crt":   ca.Certificate,
		"tls.crt":  pair.Certificate,
		"tls.key":  pair.Key,
	}

	tests := map[string]struct {
		agent    *v1alpha1.RemoteAgent
		kind     string
		key      string
		limitKiB int
	}{
		"a bearer token": {agent: bearerAgent(), kind: KindSecret, key: "token", limitKiB: 16},
		"a password":     {agent: basicAgent(), kind: KindSecret, key: "password", limitKiB: 16},
		"a header": {
			agent:    agentWithSpec(v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{Name: "X-Key", SecretRef: new(keyRef("token"))}}}),
			kind:     KindSecret,
			key:      "token",
			limitKiB: 16,
		},
		"a client certificate": {
			agent:    tlsAgent(v1alpha1.TLS{ClientCertSecretRef: &v1alpha1.SecretReference{Name: "finance-token"}}),
			kind:     KindSecret,
			key:      "tls.crt",
			limitKiB: 64,
		},
		"a private key": {
			agent:    tlsAgent(v1alpha1.TLS{ClientCertSecretRef: &v1alpha1.SecretReference{Name: "finance-token"}}),
			kind:     KindSecret,
			key:      "tls.key",
			limitKiB: 64,
		},
		"a CA bundle in a Secret": {
			agent:    tlsAgent(v1alpha1.TLS{CASecretRef: new(keyRef("ca.crt"))}),
			kind:     KindSecret,
			key:      "ca.crt",
			limitKiB: 256,
		},
		"a CA bundle in a ConfigMap": {
			agent:    tlsAgent(v1alpha1.TLS{CAConfigMapRef: new(keyRef("ca.crt"))}),
			kind:     KindConfigMap,
			key:      "ca.crt",
			limitKiB: 256,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			readPaddedTo := func(size int) error {
				data := maps.Clone(validData)
				data[tc.key] += strings.Repeat("\n", size-len(data[tc.key]))
				provider := newProvider(secret("books", "finance-token", data), configMap("finance-token", data))

				_, err := provider.For(t.Context(), tc.agent)
				return err
			}

			errAtLimit := readPaddedTo(tc.limitKiB << 10)
			errAboveLimit := readPaddedTo(tc.limitKiB<<10 + 1)

			requireError(t, errAtLimit, nil)
			_ = requireExplanation(t, errAboveLimit)
			assert.Contains(t, "the error", errAboveLimit.Error(), tc.kind+` "finance-token"`, fmt.Sprintf("limit of %d KiB", tc.limitKiB))
		})
	}
}

func makeJWT(subject string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + encode([]byte(`{"iss":"x","sub":"`+subject+`"}`)) + ".c2ln"
}
