// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestOnlySecretHeadersAreCredentials(t *testing.T) {
	ra := withHeaders(bearerAgent())
	provider := newProvider(tokenSecret("token"), secret("books", "gateway", map[string]string{"key": "Bearer s3cr3t\n"}))

	creds := readCredentials(t, provider, ra)

	want := http.Header{
		"Authorization": {"Bearer token"},
		"X-Gateway-Key": {"Bearer s3cr3t"},
		"Content-Type":  {"application/json"},
	}
	if diff := cmp.Diff(want, authorizedHeader(t, creds)); diff != "" {
		t.Errorf("unexpected authorized header (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(http.Header{"X-Tenant": {"the-books-department"}}, creds.Header); diff != "" {
		t.Errorf("unexpected plain header (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"token", "Bearer s3cr3t", "s3cr3t"}, creds.Secrets()); diff != "" {
		t.Errorf("unexpected secrets (-want +got):\n%s", diff)
	}
	if got := References(ra); len(got) != 2 || got[1].Name != "gateway" {
		t.Errorf("References() = %v, want the token's Secret and the Secret gateway", got)
	}
}

func TestSecretHeaderWithoutAuthentication(t *testing.T) {
	ra := agentWithSpec(v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{Name: "X-Key", SecretRef: new(keyRef("token"))}}})

	runHeaderCases(t, ra, "X-Key", map[string]headerCase{
		"sends the trimmed value":          {secret: tokenSecret("s3cr3t\n"), want: "s3cr3t"},
		"rejects an inner line break":      {secret: tokenSecret("s3c\r\nX-Admin: true"), wantErr: errValueInvalid},
		"rejects a ServiceAccount's token": {secret: serviceAccountSecret("s3cr3t"), wantErr: ErrServiceAccountToken},
		"ignores a Secret in another namespace": {
			secret:  secret("hr", "finance-token", map[string]string{"token": "s3cr3t"}),
			wantErr: ErrNotFound,
		},
	})
}

func TestReservedHeaderIsRefusedWithoutTheSchema(t *testing.T) {
	ra := bearerAgent()
	ra.Spec.Headers = []v1alpha1.Header{{Name: "Transfer_Encoding", Value: "chunked"}}

	_, err := newProvider(tokenSecret("token")).For(t.Context(), ra)

	got := requireExplanation(t, err)
	if got.Reason != v1alpha1.ReasonInvalidSpec {
		t.Errorf("Reason = %s, want %s", got.Reason, v1alpha1.ReasonInvalidSpec)
	}
	assert.Contains(t, "the message", got.Message, "Transfer_Encoding")
}

func TestHeadersGoNeitherToTheTokenEndpointNorToTheKeySet(t *testing.T) {
	var requests atomic.Int32
	expectNoHeaders := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			if r.Header.Get("X-Tenant") != "" || r.Header.Get("X-Gateway-Key") != "" {
				t.Errorf("%s got the header %v, want nothing of spec.headers", r.URL, r.Header)
			}
			_, _ = io.WriteString(w, body)
		}
	}

	issuer := newIssuer(t)
	issuer.handler = expectNoHeaders("access_token=t")
	keySet, _ := newKeySet(t)
	server := newKeyServer(t, keySet)
	server.setHandler(expectNoHeaders(keySet))

	ra := withHeaders(issuer.remoteAgent())
	ra.Spec.Verification = server.remoteAgent().Spec.Verification
	provider := newProvider(tokenSecret(clientSecret), secret("books", "gateway", map[string]string{"key": "s3cr3t"}))
	creds := readCredentials(t, provider, ra)

	authorizedHeader(t, creds)
	creds.Authorities = server.authority()
	_, err := provider.PublicKeys(t.Context(), ra, creds)

	requireError(t, err, nil)
	if got := requests.Load(); got != 2 {
		t.Errorf("got %d requests, want one for the token and one for the keys", got)
	}
}

func withHeaders(ra *v1alpha1.RemoteAgent) *v1alpha1.RemoteAgent {
	ra.Spec.Headers = []v1alpha1.Header{
		{Name: "x-tenant", Value: "the-books-department"},
		{Name: "X-Gateway-Key", SecretRef: &v1alpha1.KeyReference{Name: "gateway", Key: "key"}},
	}
	return ra
}
