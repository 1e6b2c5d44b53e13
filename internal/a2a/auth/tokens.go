// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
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
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

const (
	bearerPrefix = "Bearer "
	tokenTimeout = 10 * time.Second
	// expiryLeeway is the unused end of a token's life: a request takes time to arrive, and clocks differ.
	expiryLeeway = 10 * time.Second
	// renewPause protects the issuer from an agent that rejects every token.
	renewPause = 10 * time.Second
)

var tokenBackoff = backoff.Policy{Min: time.Second, Max: time.Minute}

// tokenCache keeps the newest token of one issuer. The caches of x/oauth2 and client-go don't fit: they block callers
// during a request whatever their deadline, and have no backoff. That of client-go also returns expired tokens.
type tokenCache struct {
	clock    clock.PassiveClock
	fetch    func(context.Context) (*oauth2.Token, error)
	requests singleflight.Group
	// assertion is the ServiceAccount's token that fetch last presented to a token endpoint; nil for none.
	assertion atomic.Pointer[string]

	mu    sync.Mutex
	token string
	// refreshAt and expireAt are zero for a token without expiry.
	refreshAt, expireAt time.Time
	// err is that of the last request. It is returned until retryAt.
	err       error
	failures  int
	retryAt   time.Time
	renewedAt time.Time
}

// authorize implements Credentials.Authorize.
func (c *tokenCache) authorize(req *http.Request) error {
	token, err := c.get(req.Context())
	if err == nil {
		req.Header.Set("Authorization", bearerPrefix+token)
	}
	return err
}

// renew implements Credentials.Renew.
func (c *tokenCache) renew(rejected http.Header) bool {
	token, hasToken := strings.CutPrefix(rejected.Get("Authorization"), bearerPrefix)
	c.mu.Lock()
	defer c.mu.Unlock()
	if hasToken && token == c.token && c.clock.Since(c.renewedAt) >= renewPause {
		c.token, c.renewedAt = "", c.clock.Now()
	}
	return hasToken && token != c.token
}

// listSecrets returns the latest token and assertion.
func (c *tokenCache) listSecrets() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc([]string{c.token, ptr.Deref(c.assertion.Load(), "")}, func(s string) bool { return s == "" })
}

// get returns a token. It refreshes a valid one in the background, so that a short outage of the issuer delays nothing.
func (c *tokenCache) get(ctx context.Context) (string, error) {
	c.mu.Lock()
	now, token, err := c.clock.Now(), c.token, c.err
	isBefore := func(end time.Time) bool { return token != "" && (end.IsZero() || now.Before(end)) }
	isFresh, isValid := isBefore(c.refreshAt), isBefore(c.expireAt)
	var refreshed <-chan singleflight.Result
	if !isFresh && (err == nil || !now.Before(c.retryAt)) {
		refreshed = c.requests.DoChan("", c.refresh)
	}
	c.mu.Unlock()
	switch {
	case isValid:
		return token, nil
	case refreshed == nil:
		return "", err
	}
	select {
	case result := <-refreshed:
		return result.Val.(string), result.Err
	case <-ctx.Done():
		return "", fmt.Errorf("waiting for a token: %w", ctx.Err())
	}
}

// refresh requests a token for all callers, so it doesn't end with the context of the first one.
func (c *tokenCache) refresh() (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), tokenTimeout)
	defer cancel()
	got, err := c.fetch(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests.Forget("") // a caller that has seen this result and needs another one must not join this request
	now := c.clock.Now()
	if err == nil && !got.Expiry.IsZero() && !now.Before(got.Expiry) {
		err = errors.New("the token that was issued has expired already: compare the clocks")
	}
	if c.err = err; err != nil {
		c.failures++
		c.retryAt = now.Add(tokenBackoff.AfterFailures(c.failures))
		return "", err
	}
	c.token, c.failures, c.refreshAt, c.expireAt = got.AccessToken, 0, time.Time{}, time.Time{}
	if !got.Expiry.IsZero() {
		life := got.Expiry.Sub(now)
		leeway := min(expiryLeeway, life/2)
		c.refreshAt, c.expireAt = got.Expiry.Add(-max(life/5, leeway)), got.Expiry.Add(-leeway) // a fifth, as the kubelet
	}
	return c.token, nil
}

// Why a ServiceAccount's token can't be used.
var (
	ErrForbidden = errors.New("the operator is not allowed to request its tokens")
	ErrAudience  = errors.New("the API server itself accepts tokens for this audience, so the operator sends none")

	errTokenRequest = errors.New("the API server refuses a token for the audience or the expiration")
)

// account is the ServiceAccount whose tokens a RemoteAgent sends. It is always in the RemoteAgent's own namespace.
type account struct {
	v1alpha1.ServiceAccountTokenAuthentication
	ra *v1alpha1.RemoteAgent
	// field is where the RemoteAgent names it, and receiver who gets the tokens.
	field, receiver string
}

// findAccount returns nil if the RemoteAgent names no ServiceAccount.
func findAccount(ra *v1alpha1.RemoteAgent) *account {
	const field = "spec.authentication."
	a := ptr.Deref(ra.Spec.Authentication, v1alpha1.Authentication{})
	switch o := ptr.Deref(a.OAuth2, v1alpha1.OAuth2Authentication{}); {
	case o.ClientAssertion != nil:
		return &account{*o.ClientAssertion, ra.DeepCopy(), field + "oauth2.clientAssertion", "token endpoint"}
	case o.TokenExchange != nil:
		return &account{*o.TokenExchange, ra.DeepCopy(), field + "oauth2.tokenExchange", "token endpoint"}
	case a.ServiceAccountToken != nil:
		return &account{*a.ServiceAccountToken, ra.DeepCopy(), field + "serviceAccountToken", "agent"}
	}
	return nil
}

func (k *Provider) cacheServiceAccountTokens(a *account) *tokenCache {
	fetch := func(ctx context.Context) (*oauth2.Token, error) { return k.requestToken(ctx, a) }
	return k.tokens.get(a.ra.UID, &tokenCache{clock: k.Clock, fetch: fetch}, a.ra.Namespace,
		a.ServiceAccountTokenAuthentication)
}

// requestToken is the only source of the tokens of ServiceAccounts.
func (k *Provider) requestToken(ctx context.Context, a *account) (*oauth2.Token, error) {
	object := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: a.ra.Namespace, Name: a.ServiceAccountName}}
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
		Audiences: []string{a.Audience}, ExpirationSeconds: ptr.To(int64(a.Expiration.Seconds())),
	}}
	if err := k.Cluster.SubResource("token").Create(ctx, object, request); err != nil {
		return nil, k.explainServiceAccount(a, err)
	}
	// A token that the API server accepts would give its receiver the ServiceAccount's rights in the cluster.
	review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: request.Status.Token}}
	if err := k.Cluster.Create(ctx, review); err != nil || review.Status.Authenticated {
		return nil, k.explainServiceAccount(a, cmp.Or(err, ErrAudience))
	}
	return &oauth2.Token{AccessToken: request.Status.Token, Expiry: request.Status.ExpirationTimestamp.Time}, nil
}

func (k *Provider) explainServiceAccount(a *account, err error) error {
	ra, field, ref := a.ra, a.field, Reference{Kind: KindServiceAccount, Name: a.ServiceAccountName}
	switch {
	case errors.Is(err, ErrAudience):
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, err,
			"name the "+a.receiver+"'s own audience in "+field+".audience")
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, errTokenRequest, "correct "+field)
	case apierrors.IsNotFound(err):
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, ErrNotFound,
			"kubectl create serviceaccount -n "+ra.Namespace+" "+ref.Name)
	case apierrors.IsForbidden(err):
		return ref.newError(ra, v1alpha1.ReasonAccessDenied, ErrForbidden, k.Grant(tokenRole, ra.Namespace)+
			", which grants create on serviceaccounts/token. An installation for some namespaces also needs "+
			"a ClusterRole with create on tokenreviews.authentication.k8s.io, and a ClusterRoleBinding")
	}
	return fmt.Errorf("requesting a token of ServiceAccount %s in namespace %s: %s",
		ref.Name, ra.Namespace, cmp.Or(string(apierrors.ReasonForError(err)), "the API server can't be reached"))
}
