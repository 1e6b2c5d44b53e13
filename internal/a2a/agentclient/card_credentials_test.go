// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
)

// rotatingToken returns each of its tokens until it is rejected.
func rotatingToken(tokens ...string) auth.Credentials {
	return auth.Credentials{
		Header:    http.Header{"X-Tenant": {"the-books-department"}},
		Authorize: func(r *http.Request) error { r.Header.Set("Authorization", "Bearer "+tokens[0]); return nil },
		Renew: func(rejected http.Header) bool {
			if len(tokens) == 1 || rejected.Get("Authorization") != "Bearer "+tokens[0] {
				return false
			}
			tokens = tokens[1:]
			return true
		},
	}
}

// guardCard refuses each request that lacks the secret. It returns the requests' tokens and tenants.
func guardCard(t *testing.T, refusal int, handle http.HandlerFunc) (base string, requests *[]string) {
	t.Helper()
	requests = &[]string{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*requests = append(*requests, r.Header.Get("Authorization")+"/"+r.Header.Get("X-Tenant"))
		if refusal != 0 && r.Header.Get("Authorization") != "Bearer "+secret {
			w.WriteHeader(refusal)
			return
		}
		handle(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL, requests
}

func TestFetchCardSendsCredentialsOnlyAfterARefusal(t *testing.T) {
	const none, old, good = "/", "Bearer old/the-books-department", "Bearer " + secret + "/the-books-department"
	for name, c := range map[string]struct {
		refusal  int
		creds    auth.Credentials
		requests []string
		err      error
	}{
		"a public card":            {0, rotatingToken(secret), []string{none}, nil},
		"401":                      {401, rotatingToken(secret), []string{none, good}, nil},
		"403":                      {403, rotatingToken(secret), []string{none, good}, nil},
		"500":                      {500, rotatingToken(secret), []string{none}, ErrCardUnavailable},
		"a new token after 401":    {401, rotatingToken("old", secret), []string{none, old, good}, nil},
		"no new token after 403":   {403, rotatingToken("old", secret), []string{none, old}, ErrCardRefused},
		"401 without a credential": {401, auth.Credentials{}, []string{none}, ErrCardRefused},
	} {
		t.Run(name, func(t *testing.T) {
			base, requests := guardCard(t, c.refusal, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, simpleCard) })
			_, err := FetchCard(t.Context(), Network{}, remoteAgent(base+"/card.json"), c.creds, CardOptions{})
			if !errors.Is(err, c.err) || !slices.Equal(*requests, c.requests) {
				t.Errorf("%v after %q; want %v after %q", err, *requests, c.err, c.requests)
			}
		})
	}
}

func TestFetchCardAtThePathsOfPlatforms(t *testing.T) {
	for cardURL, served := range map[string]string{
		"/a2a/agentCard/v1.0?api-version=v1":                  "/a2a/agentCard/v1.0?api-version=v1",
		"/runtimes/arn%3Aa%2Fb/invocations?qualifier=DEFAULT": "/runtimes/arn%3Aa%2Fb/invocations" + wellKnown + "?qualifier=DEFAULT",
	} {
		var sessions []string
		base, _ := guardCard(t, 401, func(w http.ResponseWriter, r *http.Request) {
			if sessions = append(sessions, r.Header.Get("X-Session")); r.RequestURI != served {
				w.WriteHeader(http.StatusNotFound)
			}
			_, _ = fmt.Fprint(w, simpleCard)
		})
		ra := remoteAgent(base + cardURL)
		ra.Spec.SessionHeader = "X-Session"
		for range 2 {
			card, err := FetchCard(t.Context(), Network{}, ra, rotatingToken(secret), CardOptions{})
			if path, _, _ := strings.Cut(served, "?"); err != nil || card.Status.URL != base+path {
				t.Fatalf("%s: %+v, %v", cardURL, card, err)
			}
		}
		if sessions = slices.Compact(sessions); len(sessions) != 1 || len(sessions[0]) != 36 {
			t.Errorf("sessions %q, want one UUID", sessions)
		}
	}
}

func TestFetchCardReportsARefusalRatherThanAMissingPath(t *testing.T) {
	base, _ := publishCard(t, site{"/agentCard/v1.0": "401"})
	_, err := FetchCard(t.Context(), Network{}, remoteAgent(base+"/agentCard/v1.0"), auth.Credentials{}, CardOptions{})
	if !errors.Is(err, ErrCardRefused) || !strings.Contains(err.Error(), "Set spec.authentication") {
		t.Errorf("got %v", err)
	}
}

func TestFetchCardShowsAndForwardsNoCredential(t *testing.T) {
	elsewhere, forwarded := publishCard(t, site{})
	echo := func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"name":"for %s","url":"/a2a?key=%[1]s"}`, secret)
	}
	for name, c := range map[string]struct {
		handle http.HandlerFunc
		verify VerifyFunc
	}{
		"a card":        {handle: echo},
		"a signed card": {echo, func(document []byte) ([]byte, error) { return document, nil }},
		"an untrusted card": {echo, func(document []byte) ([]byte, error) {
			return nil, &auth.Error{Reason: v1alpha1.ReasonCardUntrusted, Message: string(document)}
		}},
		"a redirect": {handle: func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, elsewhere+"/"+secret, http.StatusFound)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			base, _ := guardCard(t, 401, c.handle)
			ra := remoteAgent(base)
			card, err := FetchCard(t.Context(), Network{}, ra, rotatingToken(secret), CardOptions{Verify: c.verify})
			if err == nil {
				_, err = SelectInterface(card, ra)
			}
			shown := fmt.Sprintf("%+v %v %v", card, err, auth.AsError(err))
			if err == nil || strings.Contains(shown, secret) || !strings.Contains(shown, redacted) || len(*forwarded) > 0 {
				t.Errorf("got %s, and %d requests elsewhere", shown, len(*forwarded))
			}
		})
	}
}

func TestCardShowsNoEarlierCredential(t *testing.T) {
	const earlier = "sk-0123456789abcdef"
	history := &SecretHistory{}
	history.add(secretTexts(nil, []string{earlier}))
	a := serveBody(t, http.StatusOK, `{"name":"first called with `+earlier+`","url":"/a2a"}`)
	card, err := FetchCard(t.Context(), Network{}, remoteAgent(a.url), auth.Credentials{}, CardOptions{History: history})
	if err != nil || strings.Contains(card.Status.Name, earlier) {
		t.Errorf("the card is %+v (%v)", card, err)
	}
}
