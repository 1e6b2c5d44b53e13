// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"errors"
	"io"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func withHeaders(ra *v1alpha1.RemoteAgent) *v1alpha1.RemoteAgent {
	ra.Spec.Headers = []v1alpha1.Header{
		{Name: "x-tenant", Value: "the-books-department"},
		{Name: "X-Gateway-Key", SecretRef: &v1alpha1.KeyReference{Name: "gateway", Key: "key"}},
	}
	return ra
}

func TestOnlySecretHeadersAreCredentials(t *testing.T) {
	ra := withHeaders(bearer())
	creds := read(t, newProvider(holding("token"), secret("books", "gateway", map[string]string{"key": "Bearer s3cr3t\n"})), ra)
	want := http.Header{"Authorization": {"Bearer token"}, "X-Gateway-Key": {"Bearer s3cr3t"}, "Content-Type": {"application/json"}}
	if got := authorized(t, creds); !reflect.DeepEqual(got, want) ||
		!reflect.DeepEqual(creds.Header, http.Header{"X-Tenant": {"the-books-department"}}) {
		t.Errorf("credentials %v, and other headers %v", got, creds.Header)
	}
	if got := creds.Secrets(); !slices.Equal(got, []string{"token", "Bearer s3cr3t", "s3cr3t"}) {
		t.Errorf("secrets %q", got)
	}
	if got := References(ra); len(got) != 2 || got[1].Name != "gateway" {
		t.Errorf("the watched objects are %v", got)
	}
}

func TestSecretHeaderWithoutAuthentication(t *testing.T) {
	ra := bearer()
	ra.Spec.Authentication, ra.Spec.Headers = nil, []v1alpha1.Header{{Name: "X-Key", SecretRef: new(key("token"))}}
	account := holding("s3cr3t")
	account.Type = "kubernetes.io/service-account-token"
	requireHeader(t, ra, "X-Key", []row{
		{"a key", holding("s3cr3t\n"), "s3cr3t", nil},
		{"a line break inside", holding("s3c\r\nX-Admin: true"), "", errValueInvalid},
		{"a ServiceAccount's token", account, "", ErrServiceAccountToken},
		{"of another namespace", secret("hr", "finance-token", map[string]string{"token": "s3cr3t"}), "", ErrNotFound},
	})
}

func TestReservedHeaderIsRefusedWithoutTheSchema(t *testing.T) {
	ra := bearer()
	ra.Spec.Headers = []v1alpha1.Header{{Name: "Transfer_Encoding", Value: "chunked"}}
	_, err := newProvider(holding("token")).For(t.Context(), ra)
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Reason != v1alpha1.ReasonInvalidSpec || !strings.Contains(e.Message, "Transfer_Encoding") {
		t.Errorf("got %v", err)
	}
}

func TestHeadersGoNeitherToTheTokenEndpointNorToTheKeySet(t *testing.T) {
	var requests atomic.Int32
	respond := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			if r.Header.Get("X-Tenant") != "" || r.Header.Get("X-Gateway-Key") != "" {
				t.Errorf("%s got the headers %v", r.URL, r.Header)
			}
			_, _ = io.WriteString(w, body)
		}
	}
	text, _ := keySet(t)
	i, p := newIssuer(t), publish(t, text)
	i.answer, p.answer = respond("access_token=t"), respond(text)
	ra := withHeaders(i.client(nil))
	ra.Spec.Verification = p.remoteAgent().Spec.Verification
	k := newProvider(holding(clientSecret), secret("books", "gateway", map[string]string{"key": "s3cr3t"}))

	creds := read(t, k, ra)
	authorized(t, creds)
	creds.Authorities = p.authority()
	if _, err := k.PublicKeys(t.Context(), ra, creds); err != nil || requests.Load() != 2 {
		t.Errorf("%d requests, error %v; want one for the token and one for the keys", requests.Load(), err)
	}
}
