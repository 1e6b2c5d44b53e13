// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/sync/singleflight"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

const (
	bearerPrefix = "Bearer "
	// tokenTimeout limits one token request.
	tokenTimeout = 10 * time.Second
	// expiryLeeway retires a token early, to allow for request latency and clock skew.
	expiryLeeway = 10 * time.Second
	// refreshDivisor triggers a refresh when a fifth of a token's lifetime remains, as in the kubelet.
	refreshDivisor = 5
	// renewPause is the minimum time between renewals. It protects the issuer from an agent that rejects every token.
	renewPause = 10 * time.Second
	// suspectPause is the minimum age at which a 403 replaces a token. An agent may forbid some calls with any token.
	suspectPause = time.Minute
	// refreshKey is the only key in a tokenCache's singleflight group.
	refreshKey = ""
)

var tokenBackoff = backoff.Policy{Min: time.Second, Max: time.Minute}

// tokenCache holds the latest token from one issuer. The caches in x/oauth2 and client-go aren't suitable: they block
// callers during a request regardless of their deadlines, and have no backoff. client-go also returns expired tokens.
type tokenCache struct {
	clock clock.PassiveClock
	// fetch requests a new token from the issuer.
	fetch func(context.Context) (*oauth2.Token, error)
	// requests lets concurrent callers share one fetch.
	requests singleflight.Group
	// assertion is the ServiceAccount token that fetch last presented to a token endpoint, if any.
	assertion atomic.Pointer[string]

	// mu guards the fields below.
	mu sync.Mutex
	// token is empty before the first fetch and after the agent has rejected it.
	token string
	// storedAt is when the token was fetched.
	storedAt time.Time
	// refreshAt is when a background refresh becomes due. It is zero if none is planned.
	refreshAt time.Time
	// expireAt is when the token is no longer used. It is zero if the token doesn't expire.
	expireAt time.Time
	// err is the error from the last fetch.
	err error
	// failures counts consecutive failed fetches.
	failures int
	// retryAt is the end of the backoff after a failed fetch.
	retryAt time.Time
	// renewedAt is when a rejected token was last discarded.
	renewedAt time.Time
}

// authorize implements Credentials.Authorize.
func (c *tokenCache) authorize(req *http.Request) error {
	token, err := c.get(req.Context())
	if err != nil {
		return err
	}

	req.Header.Set("Authorization", bearerPrefix+token)
	return nil
}

// renew implements Credentials.Renew.
func (c *tokenCache) renew(rejected http.Header) bool {
	token, ok := strings.CutPrefix(rejected.Get("Authorization"), bearerPrefix)
	if !ok {
		return false
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if token == c.token && c.clock.Since(c.renewedAt) >= renewPause {
		c.token = ""
		c.renewedAt = c.clock.Now()
	}
	return token != c.token
}

// suspect implements Credentials.Suspect. The token stays in use until its successor arrives, because it may be valid.
func (c *tokenCache) suspect(forbidden http.Header) {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.clock.Now()
	isCurrent := forbidden.Get("Authorization") == bearerPrefix+c.token
	if !isCurrent || !c.expireAt.IsZero() || now.Sub(c.storedAt) < suspectPause {
		return
	}

	c.refreshAt = now
	c.startRefreshIfDue(now)
}

// secrets returns the latest token and assertion.
func (c *tokenCache) secrets() []string {
	c.mu.Lock()
	defer c.mu.Unlock()

	secrets := []string{c.token, ptr.Deref(c.assertion.Load(), "")}
	return slices.DeleteFunc(secrets, func(s string) bool { return s == "" })
}

// get returns a valid token, waiting for one if necessary. A token that is still valid is refreshed in the background,
// so that a short issuer outage delays nothing.
func (c *tokenCache) get(ctx context.Context) (string, error) {
	c.mu.Lock()
	now := c.clock.Now()
	token := c.token
	lastErr := c.err
	valid := c.hasTokenBefore(now, c.expireAt)
	refreshed := c.startRefreshIfDue(now)
	c.mu.Unlock()

	if valid {
		return token, nil
	}
	if refreshed == nil {
		return "", lastErr
	}

	select {
	case result := <-refreshed:
		return result.Val.(string), result.Err
	case <-ctx.Done():
		return "", fmt.Errorf("waiting for a token: %w", context.Cause(ctx))
	}
}

// hasTokenBefore reports whether a token is cached and the deadline, if set, hasn't passed. The caller must hold c.mu.
func (c *tokenCache) hasTokenBefore(now, deadline time.Time) bool {
	return c.token != "" && (deadline.IsZero() || now.Before(deadline))
}

// startRefreshIfDue starts or joins a refresh, and returns nil if none is due. The caller must hold c.mu.
func (c *tokenCache) startRefreshIfDue(now time.Time) <-chan singleflight.Result {
	backingOff := c.err != nil && now.Before(c.retryAt)
	if backingOff || c.hasTokenBefore(now, c.refreshAt) {
		return nil
	}
	return c.requests.DoChan(refreshKey, c.refresh)
}

// refresh fetches a token on behalf of all waiting callers, so it doesn't use any one caller's context.
func (c *tokenCache) refresh() (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), tokenTimeout)
	defer cancel()
	token, err := c.fetch(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()

	// A caller that has seen this result and needs a newer one must not join this request.
	c.requests.Forget(refreshKey)

	now := c.clock.Now()
	if err != nil {
		c.recordFailure(err, now)
		return "", err
	}
	if !token.Expiry.IsZero() && !now.Before(token.Expiry) {
		err := errors.New("the issued token has already expired: check for clock skew")
		c.recordFailure(err, now)
		return "", err
	}

	c.store(token, now)
	return c.token, nil
}

// store caches a token and resets the backoff. The caller must hold c.mu.
func (c *tokenCache) store(token *oauth2.Token, now time.Time) {
	c.token = token.AccessToken
	c.storedAt = now
	c.err = nil
	c.failures = 0

	if token.Expiry.IsZero() {
		c.refreshAt = time.Time{}
		c.expireAt = time.Time{}
		return
	}

	lifetime := token.Expiry.Sub(now)
	leeway := min(expiryLeeway, lifetime/2)
	c.refreshAt = token.Expiry.Add(-max(lifetime/refreshDivisor, leeway))
	c.expireAt = token.Expiry.Add(-leeway)
}

// recordFailure extends the backoff. The caller must hold c.mu.
func (c *tokenCache) recordFailure(err error, now time.Time) {
	c.err = err
	c.failures++
	c.retryAt = now.Add(tokenBackoff.AfterFailures(c.failures))
}
