// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// ErrClientRefused says that a token endpoint will issue no token until a person corrects the client or its secret.
var ErrClientRefused = errors.New("it refuses the client")

var (
	errTokenEndpoint = errors.New("the token endpoint gave no token")
	errNoAccessToken = errors.New("its response has no access_token, in JSON or as a form (RFC 6749, section 5.1)")
)

// cacheOAuth2Tokens returns the tokens of spec.authentication.oauth2. The secret is empty if a ServiceAccount's token
// takes its place. Each request has a new token of the ServiceAccount, since a server may refuse one that it has seen.
func (k *Provider) cacheOAuth2Tokens(ra *v1alpha1.RemoteAgent, secret string, authorities []byte) *tokenCache {
	o, account := ra.Spec.Authentication.OAuth2.DeepCopy(), findAccount(ra)
	cache := &tokenCache{clock: k.Clock}
	cache.fetch = func(ctx context.Context) (*oauth2.Token, error) {
		proof := secret
		if account != nil {
			token, err := k.requestToken(ctx, account)
			if err != nil {
				return nil, err
			}
			proof = token.AccessToken
			cache.assertion.Store(&proof)
		}
		client := k.newFetcher(authorities).NewClient()
		client.Transport = tokenTransport{client.Transport, k.Clock}
		token, err := newTokenRequest(o, proof).Token(context.WithValue(ctx, oauth2.HTTPClient, client))
		switch {
		case err != nil:
			err = redactTokenError(err, o)
		case slices.Contains(boundTokenTypes, token.TokenType):
			err = fmt.Errorf("it issues tokens of the type %s, and the operator sends only bearer tokens", token.TokenType)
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
	return k.tokens.get(ra.UID, cache, o, secret, authorities)
}

// boundTokenTypes need a proof with each request. Any other type is taken for a bearer token, such as Apigee's
// BearerToken.
var boundTokenTypes = []string{"dpop", "mac", "pop"}

// reservedParameter repeats the rule of spec.authentication.oauth2.parameters.
var reservedParameter = regexp.MustCompile(`(?i)^(grant_type|client_.*|subject_token|scope)$`)

// newTokenRequest describes a token request. The proof is the client secret, or the token of a ServiceAccount.
func newTokenRequest(o *v1alpha1.OAuth2Authentication, proof string) *clientcredentials.Config {
	const urn = "urn:ietf:params:oauth:"
	form := url.Values{}
	config := &clientcredentials.Config{
		ClientID: o.ClientID, TokenURL: o.TokenURL, Scopes: o.Scopes, EndpointParams: form,
		AuthStyle: oauth2.AuthStyleInParams,
	}
	switch {
	case o.ClientAssertion != nil: // RFC 7523, section 2.2
		form.Set("client_assertion_type", urn+"client-assertion-type:jwt-bearer")
		form.Set("client_assertion", proof)
	case o.TokenExchange != nil: // RFC 8693, section 2.1
		form.Set("grant_type", urn+"grant-type:token-exchange")
		form.Set("subject_token", proof)
		form.Set("subject_token_type", urn+"token-type:jwt")
		form.Set("requested_token_type", urn+"token-type:access_token") // Google requires it
	case o.ClientAuthentication == v1alpha1.ClientAuthenticationPost:
		config.ClientSecret = proof
	default:
		config.ClientSecret, config.AuthStyle = proof, oauth2.AuthStyleInHeader
	}
	for name, value := range o.Parameters {
		if !reservedParameter.MatchString(name) {
			form.Set(name, string(value))
		}
	}
	return config
}

// tokenTransport rewrites the responses of a token endpoint as RFC 6749 has them. x/oauth2 would refuse many that
// servers really send: JSON as text/plain, a byte order mark, accessToken, or an expires_in of 3599.0.
type tokenTransport struct {
	next  http.RoundTripper
	clock clock.PassiveClock
}

// entraCode matches the number by which Microsoft Entra documents the cause of a refusal.
var entraCode = regexp.MustCompile(`^AADSTS\d{5,7}\b`)

// RoundTrip implements http.RoundTripper.
func (t tokenTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("Accept", "application/json")
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close() // it has been read
	if err != nil {
		return nil, err
	}
	members := readMembers(body)
	standard := map[string]any{
		"access_token": strings.TrimPrefix(members["accesstoken"], bearerPrefix),
		"token_type":   strings.ToLower(members["tokentype"]),
		"expires_in":   readLifetime(members, t.clock.Now()),
	}
	if members["accesstoken"] == "" {
		if members["error"] == "" && resp.StatusCode < http.StatusMultipleChoices {
			return nil, errNoAccessToken
		}
		standard["error"], standard["error_description"] = members["error"], members["errordescription"]
	}
	body, _ = json.Marshal(standard) // strings and integers always have a JSON form
	resp.Header.Set("Content-Type", "application/json")
	resp.Body, resp.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return resp, nil
}

// readMembers reads the strings and numbers of a JSON object or a form. The names are in lower case, without _ and -.
func readMembers(body []byte) map[string]string {
	members, separators := map[string]string{}, strings.NewReplacer("_", "", "-", "")
	add := func(name, value string) {
		members[separators.Replace(strings.ToLower(name))] = strings.TrimSpace(value)
	}
	text := strings.TrimSpace(strings.TrimPrefix(string(body), "\ufeff"))
	if !strings.HasPrefix(text, "{") {
		form, _ := url.ParseQuery(text) // it returns the pairs that are valid
		for name := range form {
			add(name, form.Get(name))
		}
		return members
	}
	for name, value := range gjson.Parse(text).ForEach {
		if value.Type == gjson.String || value.Type == gjson.Number {
			add(name.String(), value.String())
		}
	}
	return members
}

// readLifetime returns the seconds for which a token is valid. It is 0 if the response doesn't say, or names a time
// that has passed: the token is then used until the agent rejects it.
func readLifetime(members map[string]string, now time.Time) int32 {
	for _, name := range []string{"expiresin", "expireson", "expiresat"} {
		seconds, _ := strconv.ParseFloat(members[name], 64)
		if end, err := time.Parse(time.RFC3339, members[name]); err == nil {
			seconds = end.Sub(now).Seconds()
		} else if name != "expiresin" {
			seconds -= float64(now.Unix())
		}
		if seconds > 0 {
			return int32(min(math.Ceil(seconds), math.MaxInt32))
		}
	}
	return 0
}

// tokenErrorCodes are those of RFC 6749 and RFC 8693, and Entra's for an unknown resource.
var tokenErrorCodes = []string{
	"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope",
	"access_denied", "invalid_target", "invalid_resource",
}

// redactTokenError keeps the status, a standard error code, and errors from before the request was sent. Anything else
// may contain the client secret or the assertion, since servers repeat what they were sent.
func redactTokenError(err error, o *v1alpha1.OAuth2Authentication) error {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return explainTokenStatus(e, o)
	}
	if errors.Is(err, errNoAccessToken) {
		return errNoAccessToken
	}
	if denial := FindError(err); denial != nil {
		return denial
	}
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
		return fmt.Errorf("no connection: %w", e)
	}
	if errors.As(err, new(x509.HostnameError)) { // its text has names that the server chose
		return errors.New("its certificate is not trusted: it is for another host name")
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("its certificate is not trusted: %w", e.Err)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it didn't respond within %s", tokenTimeout)
	}
	return errors.New("the response was lost, or isn't a token response of RFC 6749, section 5.1")
}

func explainTokenStatus(e *oauth2.RetrieveError, o *v1alpha1.OAuth2Authentication) error {
	status := e.Response.StatusCode
	text := fmt.Sprintf("HTTP %d", status)
	if slices.Contains(tokenErrorCodes, e.ErrorCode) {
		text += ", " + e.ErrorCode
	}
	if code := entraCode.FindString(e.ErrorDescription); code != "" {
		text += ", " + code
	}
	switch {
	case status >= 300 && status < 400:
		text += ": redirects are not followed, give its final URL in spec.authentication.oauth2.tokenURL"
	case status < 500 && status != http.StatusRequestTimeout && status != http.StatusTooManyRequests:
		proof := "that the server trusts the cluster's issuer, the ServiceAccount and the audience"
		if ref := o.ClientSecretRef; ref != nil {
			proof = fmt.Sprintf("key %s of Secret %s", ref.Key, ref.Name)
		}
		return fmt.Errorf("%s: %w: check spec.authentication.oauth2 and %s", text, ErrClientRefused, proof)
	}
	return errors.New(text)
}
