// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"golang.org/x/sync/singleflight"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/egress"
)

const (
	bearerPrefix = "Bearer "
	tokenTimeout = 10 * time.Second
	// expiryLeeway is the unused end of a token's life: a request takes time to arrive, and clocks differ.
	expiryLeeway = 10 * time.Second
	// After a failure the next request waits for minTokenBackoff, then twice as long each time.
	minTokenBackoff, maxTokenBackoff = time.Second, time.Minute
	// renewPause protects the issuer from an agent that rejects every token.
	renewPause = 10 * time.Second
)

// tokenCache keeps the newest token of one issuer. The caches of x/oauth2 and client-go don't fit: they block callers
// during a request whatever their deadline, and have no backoff. That of client-go also returns expired tokens.
type tokenCache struct {
	clock    clock.PassiveClock
	fetch    func(context.Context) (*oauth2.Token, error)
	requests singleflight.Group

	mu    sync.Mutex
	token string
	// refreshAt and expireAt are zero for a token without expiry.
	refreshAt, expireAt time.Time
	// err is that of the last request. It is returned until retryAt.
	err       error
	backoff   time.Duration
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
		c.backoff = min(max(2*c.backoff, minTokenBackoff), maxTokenBackoff)
		c.retryAt = now.Add(c.backoff)
		return "", err
	}
	c.token, c.backoff, c.refreshAt, c.expireAt = got.AccessToken, 0, time.Time{}, time.Time{}
	if !got.Expiry.IsZero() {
		life := got.Expiry.Sub(now)
		leeway := min(expiryLeeway, life/2)
		c.refreshAt, c.expireAt = got.Expiry.Add(-max(life/5, leeway)), got.Expiry.Add(-leeway) // a fifth, as the kubelet
	}
	return c.token, nil
}

// ErrClientRefused says that a token endpoint will issue no token until a person corrects the client or its secret.
var ErrClientRefused = errors.New("it refuses the client")

var errTokenEndpoint = errors.New("the token endpoint gave no token")

// cacheOAuth2Tokens returns the tokens of the client credentials grant (RFC 6749, section 4.4).
func (k *Keeper) cacheOAuth2Tokens(ra *v1alpha1.RemoteAgent, secret string, authorities []byte) *tokenCache {
	o := ra.Spec.Authentication.OAuth2.DeepCopy()
	config := &clientcredentials.Config{
		ClientID: o.ClientID, ClientSecret: secret, TokenURL: o.TokenURL, Scopes: o.Scopes,
		AuthStyle: oauth2.AuthStyleInHeader,
	}
	if o.ClientAuthentication == v1alpha1.ClientAuthenticationPost {
		config.AuthStyle = oauth2.AuthStyleInParams
	}
	fetch := func(ctx context.Context) (*oauth2.Token, error) {
		token, err := config.Token(context.WithValue(ctx, oauth2.HTTPClient, k.newFetcher(authorities).NewClient()))
		switch {
		case err != nil:
			err = redactTokenError(err, o.ClientSecretRef)
		case token.Type() != "Bearer":
			err = errors.New("it issues tokens of another type than Bearer")
		case !isHeaderValue(token.AccessToken):
			err = errors.New("it issued a token that no header can carry")
		case !token.Expiry.IsZero():
			token.Expiry = k.Clock.Now().Add(time.Until(token.Expiry)) // x/oauth2 used the system's clock
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", errTokenEndpoint, egress.PublicURL(o.TokenURL), err)
		}
		return token, nil
	}
	return k.tokens.get(ra.UID, &tokenCache{clock: k.Clock, fetch: fetch}, o, secret, authorities)
}

// tokenErrorCodes are those of RFC 6749, section 5.2.
var tokenErrorCodes = []string{
	"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope",
}

// redactTokenError keeps the status, a standard error code, and errors from before the request was sent. Anything else
// may contain the client secret, since servers repeat what they were sent.
func redactTokenError(err error, secret v1alpha1.KeyReference) error {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		status := e.Response.StatusCode
		text := fmt.Sprintf("HTTP %d", status)
		if slices.Contains(tokenErrorCodes, e.ErrorCode) {
			text += ", " + e.ErrorCode
		}
		switch {
		case status >= 300 && status < 400:
			text += ": redirects are not followed, give its final URL in spec.authentication.oauth2.tokenURL"
		case status < 500 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests:
			return fmt.Errorf("%s: %w: check spec.authentication.oauth2 and key %s of Secret %s",
				text, ErrClientRefused, secret.Key, secret.Name)
		}
		return errors.New(text)
	}
	if denial := FindError(err); denial != nil {
		return denial
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
		return fmt.Errorf("no connection: %w", e)
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("its certificate is not trusted: %w", e.Err)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it didn't respond within %s", tokenTimeout)
	}
	return errors.New("the response was lost, or isn't a token response of RFC 6749, section 5.1")
}

// Why a ServiceAccount's token can't be used.
var (
	ErrForbidden = errors.New("the operator is not allowed to request its tokens")
	ErrAudience  = errors.New("the API server itself accepts tokens for this audience, so no agent gets one")

	errTokenRequest = errors.New("the API server refuses a token for the audience or the expiration")
)

// cacheServiceAccountTokens returns the tokens of a ServiceAccount in the RemoteAgent's own namespace.
func (k *Keeper) cacheServiceAccountTokens(ra *v1alpha1.RemoteAgent) *tokenCache {
	ra = ra.DeepCopy()
	s := ra.Spec.Authentication.ServiceAccountToken
	fetch := func(ctx context.Context) (*oauth2.Token, error) {
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ra.Namespace, Name: s.ServiceAccountName}}
		request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{
			Audiences: []string{s.Audience}, ExpirationSeconds: ptr.To(int64(s.Expiration.Seconds())),
		}}
		if err := k.Cluster.SubResource("token").Create(ctx, account, request); err != nil {
			return nil, k.explainServiceAccount(ra, err)
		}
		// A token that the API server accepts would give the agent the ServiceAccount's rights in the cluster.
		review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: request.Status.Token}}
		if err := k.Cluster.Create(ctx, review); err != nil || review.Status.Authenticated {
			return nil, k.explainServiceAccount(ra, cmp.Or(err, ErrAudience))
		}
		return &oauth2.Token{AccessToken: request.Status.Token, Expiry: request.Status.ExpirationTimestamp.Time}, nil
	}
	return k.tokens.get(ra.UID, &tokenCache{clock: k.Clock, fetch: fetch}, ra.Namespace, s)
}

func (k *Keeper) explainServiceAccount(ra *v1alpha1.RemoteAgent, err error) error {
	const field = "spec.authentication.serviceAccountToken"
	ref := Reference{Kind: KindServiceAccount, Name: ra.Spec.Authentication.ServiceAccountToken.ServiceAccountName}
	switch {
	case errors.Is(err, ErrAudience):
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, err,
			"name the agent's own audience in "+field+".audience")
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
