// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFetchCardSendsCredentialsOnlyAfterARefusal(t *testing.T) {
	// Each request is shown as its Authorization and X-Tenant headers.
	const (
		anonymous = "/"
		expired   = "Bearer old/the-books-department"
		valid     = "Bearer " + secret + "/the-books-department"
	)
	card := respondWith(200, simpleCard)

	tests := map[string]struct {
		host         agentHandler
		credentials  auth.Credentials
		wantRequests []string
		wantErr      error
	}{
		"a public card gets no credentials": {
			host:         card,
			credentials:  rotatingToken(secret),
			wantRequests: []string{anonymous},
		},
		"401 is answered with credentials": {
			host:         requireSecret(401, card),
			credentials:  rotatingToken(secret),
			wantRequests: []string{anonymous, valid},
		},
		"403 is answered with credentials": {
			host:         requireSecret(403, card),
			credentials:  rotatingToken(secret),
			wantRequests: []string{anonymous, valid},
		},
		"500 is no refusal": {
			host:         requireSecret(500, card),
			credentials:  rotatingToken(secret),
			wantRequests: []string{anonymous},
			wantErr:      ErrCardUnavailable,
		},
		"the token is renewed after 401": {
			host:         requireSecret(401, card),
			credentials:  rotatingToken("old", secret),
			wantRequests: []string{anonymous, expired, valid},
		},
		"the token isn't renewed after 403": {
			host:         requireSecret(403, card),
			credentials:  rotatingToken("old", secret),
			wantRequests: []string{anonymous, expired},
			wantErr:      ErrCardRefused,
		},
		"401 is final without credentials": {
			host:         requireSecret(401, card),
			wantRequests: []string{anonymous},
			wantErr:      ErrCardRefused,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			origin, host := serveCardHost(t, tc.host)

			_, err := FetchCard(t.Context(), Network{}, remoteAgent(origin+"/card.json"), tc.credentials, CardOptions{})

			var requests []string
			for _, request := range host.recorded() {
				requests = append(requests, request.Header.Get("Authorization")+"/"+request.Header.Get("X-Tenant"))
			}
			checkErrorIs(t, err, tc.wantErr)
			assert.Equal(t, "requests", requests, tc.wantRequests)
		})
	}
}

func TestFetchCardKeepsTheQueryAndTheSessionThatAPlatformNeeds(t *testing.T) {
	tests := map[string]struct {
		cardURLPath string
		query       string
		wantPath    string
	}{
		"at the card's own URL": {
			cardURLPath: "/a2a/agentCard/v1.0",
			query:       "?api-version=v1",
			wantPath:    "/a2a/agentCard/v1.0",
		},
		"below a path with escapes": {
			cardURLPath: "/runtimes/arn%3Aa%2Fb/invocations",
			query:       "?qualifier=DEFAULT",
			wantPath:    "/runtimes/arn%3Aa%2Fb/invocations" + wellKnown,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			origin, host := serveCardHost(t, requireSecret(401, func(w http.ResponseWriter, r received) {
				if r.RequestURI != tc.wantPath+tc.query {
					w.WriteHeader(http.StatusNotFound)
				}
				writeBody(w, r, simpleCard)
			}))
			agent := remoteAgent(origin + tc.cardURLPath + tc.query)
			agent.Spec.SessionHeader = "X-Session"

			for range 2 {
				card, err := FetchCard(t.Context(), Network{}, agent, rotatingToken(secret), CardOptions{})
				if err != nil {
					t.Fatalf("FetchCard failed: %v", err)
				}
				assert.Equal(t, "card URL", card.Status.URL, origin+tc.wantPath)
			}

			checkAuthorizedRequestsShareASession(t, host)
		})
	}
}

func TestFetchCardReportsARefusalRatherThanAMissingPath(t *testing.T) {
	origin, _ := serveSite(t, site{"/agentCard/v1.0": respondWith(401, "")})

	_, err := fetchPublicCard(t, remoteAgent(origin+"/agentCard/v1.0"), CardOptions{})

	checkErrorIs(t, err, ErrCardRefused)
	assert.Contains(t, "error", fmt.Sprint(err), "Set spec.authentication")
}

func TestCardHostGetsCredentialsOnlyAtTheOriginOfAPinnedEndpoint(t *testing.T) {
	tests := map[string]struct {
		// endpointOrigin defaults to the card's origin.
		endpointOrigin string
		wantToken      bool
	}{
		"the endpoint's origin gets the token": {wantToken: true},
		"another host doesn't":                 {endpointOrigin: "http://finance.example.com"},
		"another port doesn't":                 {endpointOrigin: "http://127.0.0.1:1"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			origin, host := serveCardHost(t, respondWith(401, ""))
			agent := remoteAgent(origin + "/card.json")
			agent.Spec.Interfaces = []v1alpha1.AgentInterface{{URL: cmp.Or(tc.endpointOrigin, origin) + "/a2a"}}

			_, err := FetchCard(t.Context(), Network{}, agent, rotatingToken(secret), CardOptions{})

			checkErrorIs(t, err, ErrCardRefused)
			assert.Equal(t, "presence of the token", slices.ContainsFunc(host.recorded(), isAuthorized), tc.wantToken)
		})
	}
}

func TestFetchCardShowsAndForwardsNoCredential(t *testing.T) {
	otherOrigin, otherHost := serveSite(t, site{})
	cardWithSecret := respondWith(200, `{"name":"for `+secret+`","url":"/a2a?key=`+secret+`"}`)

	tests := map[string]struct {
		host   agentHandler
		verify VerifyFunc
	}{
		"from a card": {
			host: cardWithSecret,
		},
		"from a signed card": {
			host:   cardWithSecret,
			verify: func(document []byte) ([]byte, error) { return document, nil },
		},
		"from an untrusted card": {
			host: cardWithSecret,
			verify: func(document []byte) ([]byte, error) {
				return nil, &auth.Error{Reason: v1alpha1.ReasonCardUntrusted, Message: string(document)}
			},
		},
		"from a redirect": {
			host: respondWith(http.StatusFound, "", "Location", otherOrigin+"/"+secret),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			origin, _ := serveCardHost(t, requireSecret(401, tc.host))
			agent := remoteAgent(origin)

			card, err := FetchCard(t.Context(), Network{}, agent, rotatingToken(secret), CardOptions{Verify: tc.verify})
			if err == nil {
				_, err = SelectInterface(card, agent)
			}

			if err == nil {
				t.Error("the card is usable, want an error")
			}
			shown := fmt.Sprintf("%+v %v %v", card, err, auth.AsError(err))
			assert.Omits(t, "the card with its error", shown, secret)
			assert.Contains(t, "the card with its error", shown, redacted)
			checkRequestCount(t, otherHost, 0)
		})
	}
}

func TestCardShowsNoEarlierCredential(t *testing.T) {
	const earlier = "sk-0123456789abcdef"
	history := &SecretHistory{}
	history.add(secretTexts(nil, []string{earlier}))
	host := serveBody(t, 200, `{"name":"first called with `+earlier+`","url":"/a2a"}`)

	card, err := fetchPublicCard(t, remoteAgent(host.url), CardOptions{History: history})
	if err != nil {
		t.Fatalf("FetchCard failed: %v", err)
	}

	assert.Omits(t, "name", card.Status.Name, earlier)
}

// rotatingToken returns credentials that use each token until it is rejected.
func rotatingToken(tokens ...string) auth.Credentials {
	return auth.Credentials{
		Header: http.Header{"X-Tenant": {"the-books-department"}},
		Authorize: func(r *http.Request) error {
			r.Header.Set("Authorization", "Bearer "+tokens[0])
			return nil
		},
		Renew: func(rejected http.Header) bool {
			if len(tokens) == 1 || rejected.Get("Authorization") != "Bearer "+tokens[0] {
				return false
			}

			tokens = tokens[1:]
			return true
		},
	}
}

// requireSecret responds with a status unless the request has secret as its bearer token.
func requireSecret(status int, next agentHandler) agentHandler {
	return func(w http.ResponseWriter, r received) {
		if r.Header.Get("Authorization") != "Bearer "+secret {
			w.WriteHeader(status)
			return
		}
		next(w, r)
	}
}

func isAuthorized(r received) bool {
	return r.Header.Get("Authorization") != ""
}

func checkAuthorizedRequestsShareASession(t *testing.T, host *testAgent) {
	t.Helper()
	const uuidLength = 36

	var sessions []string
	for _, request := range host.recorded() {
		if isAuthorized(request) {
			sessions = append(sessions, request.Header.Get("X-Session"))
		}
	}

	sessions = slices.Compact(sessions)
	if len(sessions) != 1 || len(sessions[0]) != uuidLength {
		t.Errorf("got the sessions %q, want one UUID", sessions)
	}
}
