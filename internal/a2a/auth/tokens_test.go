// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

func TestTokenIsRefreshedAfterFourFifthsOfItsLifetime(t *testing.T) {
	issuer := newIssuer(t)
	issuer.expiresIn = 1000
	provider, fakeClock := newOAuth2Provider(clientSecret)
	creds := readCredentials(t, provider, issuer.remoteAgent())
	requireToken(t, creds, "t-1")

	// Until then it is cached, also for credentials that are read again.
	fakeClock.Step(790 * time.Second)
	requireToken(t, readCredentials(t, provider, issuer.remoteAgent()), "t-1")

	// The refresh runs in the background.
	fakeClock.Step(20 * time.Second)
	requireToken(t, creds, "t-1")
	awaitToken(t, creds, "t-2")

	// A token isn't used in its last seconds.
	fakeClock.Step(995 * time.Second)
	requireToken(t, creds, "t-3")

	provider.Forget("uid-1")
	requireToken(t, readCredentials(t, provider, issuer.remoteAgent()), "t-4")

	if got := issuer.issued.Load(); got != 4 {
		t.Errorf("%d tokens were issued, want 4", got)
	}
}

func TestTokenWithoutExpiryIsKept(t *testing.T) {
	issuer := newIssuer(t)
	issuer.expiresIn = 0
	provider, fakeClock := newOAuth2Provider(clientSecret)
	creds := readCredentials(t, provider, issuer.remoteAgent())
	requireToken(t, creds, "t-1")

	fakeClock.Step(1000 * time.Hour)

	requireToken(t, creds, "t-1")
}

func TestForbiddenToken(t *testing.T) {
	tests := map[string]struct {
		expiresIn   int
		age         time.Duration
		wantRefresh bool
	}{
		"is replaced if it has no expiry":    {age: suspectPause, wantRefresh: true},
		"is kept if it has just been issued": {age: suspectPause - time.Second},
		"is kept until a known expiry":       {expiresIn: 3600, age: suspectPause},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			issuer := newIssuer(t)
			issuer.expiresIn = tc.expiresIn
			provider, fakeClock := newOAuth2Provider(clientSecret)
			creds := readCredentials(t, provider, issuer.remoteAgent())
			requireToken(t, creds, "t-1")
			fakeClock.Step(tc.age)

			creds.Suspect(http.Header{"Authorization": {"Bearer t-1"}})

			// This joins a refresh if one has started.
			<-creds.tokens.requests.DoChan(refreshKey, func() (any, error) { return "", nil })
			if got := issuer.issued.Load() > 1; got != tc.wantRefresh {
				t.Errorf("a new token was issued: %t, want %t", got, tc.wantRefresh)
			}
		})
	}
}

func TestChangedOAuth2SettingsDropTheCachedToken(t *testing.T) {
	issuer := newIssuer(t)
	provider, _ := newOAuth2Provider(clientSecret)
	requireToken(t, readCredentials(t, provider, issuer.remoteAgent()), "t-1")

	withScope := issuer.remoteAgent()
	withScope.Spec.Authentication.OAuth2.Scopes = []string{"more"}
	requireToken(t, readCredentials(t, provider, withScope), "t-2")

	provider.APIReader = newProvider(tokenSecret("another")).APIReader
	withWrongSecret := readCredentials(t, provider, issuer.remoteAgent())
	requireError(t, withWrongSecret.Authorize(newRequest(t)), errTokenEndpoint)
}

func TestConcurrentCallersShareOneTokenRequest(t *testing.T) {
	const callers = 8
	release := make(chan struct{})
	requests := make(chan struct{}, callers)
	issuer := newIssuer(t)
	issuer.handler = func(w http.ResponseWriter, r *http.Request) {
		requests <- struct{}{}
		<-release
		respondWith("application/json", `{"access_token":"t","token_type":"Bearer"}`)(w, r)
	}
	provider, _ := newOAuth2Provider(clientSecret)
	creds := readCredentials(t, provider, issuer.remoteAgent())

	var group sync.WaitGroup
	for range callers {
		req := newRequest(t)
		group.Go(func() {
			if err := creds.Authorize(req); err != nil {
				t.Errorf("Authorize() = %v, want nil", err)
			}
		})
	}
	<-requests

	// A caller that gives up doesn't end the request of the others.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := creds.Authorize(newRequest(t).WithContext(ctx)); !errors.Is(err, context.Canceled) {
		t.Errorf("Authorize() = %v, want %v", err, context.Canceled)
	}

	close(release)
	group.Wait()

	if len(requests) != 0 {
		t.Errorf("got %d token requests, want 1", 1+len(requests))
	}
}

func TestRejectedTokenIsReplacedOnceForAllCallers(t *testing.T) {
	issuer := newIssuer(t)
	provider, fakeClock := newOAuth2Provider(clientSecret)
	creds := readCredentials(t, provider, issuer.remoteAgent())
	renew := func(rejectedToken string) bool {
		return creds.Renew(http.Header{"Authorization": {"Bearer " + rejectedToken}})
	}
	requireToken(t, creds, "t-1")

	for range 2 { // two callers had the same token
		if !renew("t-1") {
			t.Error("Renew(t-1) = false, want true")
		}
		requireToken(t, creds, "t-2")
	}

	// The replacement isn't replaced immediately.
	if renew("t-2") {
		t.Error("Renew(t-2) = true, want false")
	}

	fakeClock.Step(time.Minute)
	if !renew("t-2") {
		t.Error("Renew(t-2) = false, want true")
	}
	requireToken(t, creds, "t-3")

	renewed := creds.Renew(http.Header{})
	if renewed {
		t.Error("Renew() = true for a request without a token, want false")
	}
}

func TestValidTokenStaysInUseWhileItsIssuerIsUnavailable(t *testing.T) {
	issuer := newIssuer(t)
	issuer.expiresIn = 1000
	provider, fakeClock := newOAuth2Provider(clientSecret)
	creds := readCredentials(t, provider, issuer.remoteAgent())
	requireToken(t, creds, "t-1")

	issuer.Close()
	fakeClock.Step(900 * time.Second)
	for range 3 {
		requireToken(t, creds, "t-1")
	}

	fakeClock.Step(99 * time.Second)
	requireTokenEndpointError(t, creds.Authorize(newRequest(t)), "no connection")
}

// awaitToken waits for the background refresh.
func awaitToken(t *testing.T, creds Credentials, want string) {
	t.Helper()

	var got string
	err := wait.PollUntilContextTimeout(t.Context(), time.Millisecond, 20*time.Second, true, func(context.Context) (bool, error) {
		got = authorizedHeader(t, creds).Get("Authorization")
		return got == "Bearer "+want, nil
	})
	if err != nil {
		t.Fatalf("Authorization = %q, want the bearer token %q: %v", got, want, err)
	}
}
