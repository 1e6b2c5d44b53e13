// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const (
	clientID     = "operator:1"
	clientSecret = "s3cr3t+of/the=client"
)

// fakeIssuer is a token endpoint of RFC 6749, section 4.4. It issues the tokens t-1, t-2 and so on.
type fakeIssuer struct {
	*httptest.Server
	// secretInBody is true if the client secret is accepted only in the request body, not in the header.
	secretInBody bool
	// expiresIn is the lifetime of the tokens in seconds. If it is 0, responses have none.
	expiresIn int
	// handler, if set, responds instead of the issuer.
	handler http.HandlerFunc

	issued    atomic.Int32
	lastScope atomic.Value
}

func newIssuer(t *testing.T) *fakeIssuer {
	t.Helper()

	issuer := &fakeIssuer{expiresIn: 3600}
	issuer.Server = httptest.NewServer(issuer)
	t.Cleanup(issuer.Close)
	return issuer
}

// ServeHTTP implements http.Handler.
func (i *fakeIssuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if i.handler != nil {
		i.handler(w, r)
		return
	}
	if r.Method != http.MethodPost || r.FormValue("grant_type") != "client_credentials" {
		refuseWith(http.StatusBadRequest, "unsupported_grant_type")(w, r)
		return
	}
	if !i.isAuthenticated(r) {
		refuseWith(http.StatusUnauthorized, "invalid_client")(w, r)
		return
	}

	i.lastScope.Store(r.FormValue("scope"))
	body := map[string]any{"access_token": fmt.Sprintf("t-%d", i.issued.Add(1)), "token_type": "bearer"}
	if i.expiresIn != 0 {
		body["expires_in"] = i.expiresIn
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body)
}

// isAuthenticated follows RFC 6749, section 2.3.1: the client's ID and secret are form-encoded in the header too.
func (i *fakeIssuer) isAuthenticated(r *http.Request) bool {
	if i.secretInBody {
		return r.PostFormValue("client_id") == clientID && r.PostFormValue("client_secret") == clientSecret
	}

	rawID, rawPassword, _ := r.BasicAuth()
	id, _ := url.QueryUnescape(rawID)
	password, _ := url.QueryUnescape(rawPassword)
	return id == clientID && password == clientSecret
}

// remoteAgent returns a RemoteAgent that gets its tokens from the issuer.
func (i *fakeIssuer) remoteAgent() *v1alpha1.RemoteAgent {
	return oauth2Agent(i.URL + "/token?key=s3cr3t-too")
}

func oauth2Agent(tokenURL string) *v1alpha1.RemoteAgent {
	return agentWith(v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
		TokenURL:             tokenURL,
		ClientID:             clientID,
		ClientSecretRef:      new(keyRef("token")),
		ClientAuthentication: v1alpha1.ClientAuthenticationBasic,
	}})
}

// refuseWith responds as RFC 6749, section 5.2 specifies. Like some servers, it repeats the secret in the description.
func refuseWith(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(map[string]string{"error": code, "error_description": "client_secret=" + clientSecret})
	}
}

// newOAuth2Provider returns a Provider that reads a client secret, and its clock.
func newOAuth2Provider(password string) (*Provider, *clocktesting.FakeClock) {
	fakeClock := clocktesting.NewFakeClock(time.Now())
	provider := newProvider(tokenSecret(password))
	provider.Clock = fakeClock
	return provider, fakeClock
}

// requireTokenEndpointError checks the text of an error, and that neither it nor a wrapped error contains a secret.
func requireTokenEndpointError(t *testing.T, err error, wantText ...string) {
	t.Helper()

	requireError(t, err, errTokenEndpoint)
	assert.Contains(t, "the error", err.Error(), wantText...)
	for _, format := range []string{"%v", "%+v", "%#v"} {
		expectNoSecret(t, fmt.Sprintf(format, err))
	}
}
