// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// agentWith returns the RemoteAgent books/finance with one way to authenticate.
func agentWith(auth v1alpha1.Authentication) *v1alpha1.RemoteAgent {
	return agentWithSpec(v1alpha1.RemoteAgentSpec{Authentication: &auth})
}

func agentWithSpec(spec v1alpha1.RemoteAgentSpec) *v1alpha1.RemoteAgent {
	return &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance", UID: "uid-1"},
		Spec:       spec,
	}
}

// bearerAgent returns a RemoteAgent whose bearer token is in tokenSecret.
func bearerAgent() *v1alpha1.RemoteAgent {
	return agentWith(v1alpha1.Authentication{Bearer: &v1alpha1.BearerAuthentication{SecretRef: keyRef("token")}})
}

// basicAgent returns a RemoteAgent whose user name and password are in basicSecret.
func basicAgent() *v1alpha1.RemoteAgent {
	return agentWith(v1alpha1.Authentication{
		Basic: &v1alpha1.BasicAuthentication{SecretRef: v1alpha1.SecretReference{Name: "finance-token"}},
	})
}

// tlsAgent returns a RemoteAgent with TLS settings and no other credentials.
func tlsAgent(config v1alpha1.TLS) *v1alpha1.RemoteAgent {
	return agentWithSpec(v1alpha1.RemoteAgentSpec{TLS: &config})
}

// keyRef refers to a key of the Secret finance-token.
func keyRef(key string) v1alpha1.KeyReference {
	return v1alpha1.KeyReference{Name: "finance-token", Key: key}
}

func tokenSecret(token string) *corev1.Secret {
	return secret("books", "finance-token", map[string]string{"token": token, "other": "not this one"})
}

func basicSecret(username, password string) *corev1.Secret {
	return secret("books", "finance-token", map[string]string{"username": username, "password": password})
}

// serviceAccountSecret returns a tokenSecret of the type that holds a ServiceAccount's token.
func serviceAccountSecret(token string) *corev1.Secret {
	s := tokenSecret(token)
	s.Type = corev1.SecretTypeServiceAccountToken
	return s
}

func secret(namespace, name string, data map[string]string) *corev1.Secret {
	s := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}, Data: map[string][]byte{}}
	for key, value := range data {
		s.Data[key] = []byte(value)
	}
	return s
}

func configMap(name string, data map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: name}, Data: data}
}

// newProvider returns a Provider that reads these objects.
func newProvider(objects ...client.Object) *Provider {
	return &Provider{APIReader: fake.NewClientBuilder().WithObjects(objects...).Build(), Clock: clock.RealClock{}}
}

func readCredentials(t *testing.T, provider *Provider, ra *v1alpha1.RemoteAgent) Credentials {
	t.Helper()

	creds, err := provider.For(t.Context(), ra)
	if err != nil {
		t.Fatalf("reading the credentials: %v", err)
	}
	return creds
}

// newRequest returns a request to the agent that already has an Authorization header.
func newRequest(t *testing.T) *http.Request {
	t.Helper()

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://finance.example.com/a2a", nil)
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("Authorization", "Bearer earlier")
	req.Header.Set("Content-Type", "application/json")
	return req
}

// authorizedHeader returns the header of a request after the credentials were applied to it.
func authorizedHeader(t *testing.T, creds Credentials) http.Header {
	t.Helper()

	req := newRequest(t)
	if err := creds.Authorize(req); err != nil {
		t.Fatalf("authorizing a request: %v", err)
	}
	return req.Header
}

func requireToken(t *testing.T, creds Credentials, want string) {
	t.Helper()

	if got := authorizedHeader(t, creds).Get("Authorization"); got != "Bearer "+want {
		t.Fatalf("Authorization = %q, want the bearer token %q", got, want)
	}
}

// requireError stops the test unless err matches want, which may be nil.
func requireError(t *testing.T, err, want error) {
	t.Helper()

	if !errors.Is(err, want) {
		t.Fatalf("error = %v, want %v", err, want)
	}
}

// requireExplanation returns the explanation for the user that err must contain.
func requireExplanation(t *testing.T, err error) *Error {
	t.Helper()

	explanation := AsError(err)
	if explanation == nil {
		t.Fatalf("error = %v, want an *Error", err)
	}
	return explanation
}

// expectNoSecret checks that a text has no part of the tests' secrets, which all begin with "s3c".
func expectNoSecret(t *testing.T, text string) {
	t.Helper()

	const urlEncodedPart = "of%2Fthe" // of clientSecret
	if strings.Contains(text, "s3c") || strings.Contains(text, urlEncodedPart) {
		t.Errorf("got %q, want no secret in it", text)
	}
}

// headerCase is a Secret, and the header value or the error that it leads to.
type headerCase struct {
	secret  *corev1.Secret
	want    string
	wantErr error
}

// runHeaderCases checks which value the credentials of a RemoteAgent put into a header.
func runHeaderCases(t *testing.T, ra *v1alpha1.RemoteAgent, header string, cases map[string]headerCase) {
	t.Helper()

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			creds, err := newProvider(tc.secret).For(t.Context(), ra)

			requireError(t, err, tc.wantErr)
			if tc.wantErr != nil {
				_ = requireExplanation(t, err)
				expectNoSecret(t, err.Error())
				if creds.Authorize != nil {
					t.Error("got credentials with the error, want none")
				}
				return
			}

			want := newRequest(t).Header
			want.Set(header, tc.want)
			if diff := cmp.Diff(want, authorizedHeader(t, creds)); diff != "" {
				t.Errorf("unexpected header (-want +got):\n%s", diff)
			}
		})
	}
}

func respondWith(contentType, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		_, _ = io.WriteString(w, body)
	}
}
