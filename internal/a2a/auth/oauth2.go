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
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// ErrClientRefused indicates that the token endpoint won't issue tokens until the user fixes the client or its secret.
var ErrClientRefused = errors.New("it refuses the client")

var (
	errTokenEndpoint = errors.New("the token endpoint returned no token")
	errNoAccessToken = errors.New("its response has no access_token, in JSON or as a form (RFC 6749, section 5.1)")
)

// oauth2Tokens returns the token cache for spec.authentication.oauth2. secret is empty if the client authenticates with
// a ServiceAccount token instead.
func (p *Provider) oauth2Tokens(ra *v1alpha1.RemoteAgent, secret string, authorities []byte) *tokenCache {
	spec := ra.Spec.Authentication.OAuth2.DeepCopy()
	account := serviceAccountOf(ra)
	namespace := ra.Namespace

	cache := &tokenCache{clock: p.Clock}
	cache.fetch = func(ctx context.Context) (*oauth2.Token, error) {
		proof := secret
		if account != nil {
			// Request a new assertion every time, since a server may reject one that it has already seen.
			assertion, err := p.requestToken(ctx, account)
			if err != nil {
				return nil, err
			}
			proof = assertion.AccessToken
			cache.assertion.Store(&proof)
		}

		token, err := p.requestOAuth2Token(ctx, p.newFetcher(namespace, authorities), spec, proof)
		if err != nil {
			return nil, fmt.Errorf("%w: %s: %w", errTokenEndpoint, egress.PublicURL(spec.TokenURL), err)
		}
		return token, nil
	}

	return p.tokens.get(ra.UID, cache, spec, secret, authorities)
}

// boundTokenTypes require a proof of possession with every request. Any other type, such as Apigee's BearerToken, is
// treated as a bearer token.
var boundTokenTypes = []string{"dpop", "mac", "pop"}

// requestOAuth2Token calls the token endpoint. proof is the client secret or a ServiceAccount token.
func (p *Provider) requestOAuth2Token(
	ctx context.Context, fetcher egress.Fetcher, spec *v1alpha1.OAuth2Authentication, proof string,
) (*oauth2.Token, error) {
	client := fetcher.NewClient()
	client.Transport = tokenTransport{next: client.Transport, clock: p.Clock}

	token, err := newTokenRequest(spec, proof).Token(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		return nil, redactTokenError(err, spec)
	}
	if slices.Contains(boundTokenTypes, token.TokenType) {
		return nil, fmt.Errorf("it issues tokens of the type %s, and the operator sends only bearer tokens",
			token.TokenType)
	}
	if !isHeaderValue(token.AccessToken) {
		return nil, errors.New("it issued a token that isn't a valid header value")
	}

	// x/oauth2 computes the expiry from the system clock.
	if !token.Expiry.IsZero() {
		token.Expiry = p.Clock.Now().Add(time.Until(token.Expiry))
	}
	return token, nil
}

// reservedParameter mirrors the validation rule on spec.authentication.oauth2.parameters.
var reservedParameter = regexp.MustCompile(`(?i)^(grant_type|client_.*|subject_token|scope)$`)

func newTokenRequest(spec *v1alpha1.OAuth2Authentication, proof string) *clientcredentials.Config {
	const urn = "urn:ietf:params:oauth:"

	form := url.Values{}
	config := &clientcredentials.Config{
		ClientID:       spec.ClientID,
		TokenURL:       spec.TokenURL,
		Scopes:         spec.Scopes,
		EndpointParams: form,
		AuthStyle:      oauth2.AuthStyleInParams,
	}

	switch {
	case spec.ClientAssertion != nil:
		// https://www.rfc-editor.org/rfc/rfc7523#section-2.2
		form.Set("client_assertion_type", urn+"client-assertion-type:jwt-bearer")
		form.Set("client_assertion", proof)
	case spec.TokenExchange != nil:
		// https://www.rfc-editor.org/rfc/rfc8693#section-2.1
		form.Set("grant_type", urn+"grant-type:token-exchange")
		form.Set("subject_token", proof)
		form.Set("subject_token_type", urn+"token-type:jwt")
		form.Set("requested_token_type", urn+"token-type:access_token") // Required by Google.
	case spec.ClientAuthentication == v1alpha1.ClientAuthenticationPost:
		config.ClientSecret = proof
	default:
		config.ClientSecret = proof
		config.AuthStyle = oauth2.AuthStyleInHeader
	}

	for name, value := range spec.Parameters {
		if !reservedParameter.MatchString(name) {
			form.Set(name, string(value))
		}
	}
	return config
}

// tokenTransport normalizes token responses to https://www.rfc-editor.org/rfc/rfc6749#section-5.1. x/oauth2 rejects
// many variants that real servers send, such as JSON served as text/plain, a byte order mark, "accessToken", or an
// expires_in of 3599.0. See TestUnusualTokenResponses.
type tokenTransport struct {
	next  http.RoundTripper
	clock clock.PassiveClock
}

// RoundTrip implements http.RoundTripper.
func (t tokenTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("Accept", "application/json")
	resp, err := t.next.RoundTrip(req)
	if err != nil {
		return nil, err
	}

	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err != nil {
		return nil, err
	}

	normalized, err := normalizeTokenResponse(resp.StatusCode, body, t.clock.Now())
	if err != nil {
		return nil, err
	}

	resp.Header.Set("Content-Type", "application/json")
	resp.Body = io.NopCloser(bytes.NewReader(normalized))
	resp.ContentLength = int64(len(normalized))
	return resp, nil
}

func normalizeTokenResponse(status int, body []byte, now time.Time) ([]byte, error) {
	members := parseMembers(body)
	normalized := map[string]any{
		"access_token": strings.TrimPrefix(members["accesstoken"], bearerPrefix),
		"token_type":   strings.ToLower(members["tokentype"]),
		"expires_in":   lifetimeSeconds(members, now),
	}

	if members["accesstoken"] == "" {
		if members["error"] == "" && status < http.StatusMultipleChoices {
			return nil, errNoAccessToken
		}
		normalized["error"] = members["error"]
		normalized["error_description"] = members["errordescription"]
	}
	return json.Marshal(normalized)
}

// parseMembers returns the strings and numbers in a JSON object or URL-encoded form. Names are lowercased and stripped
// of "_" and "-".
func parseMembers(body []byte) map[string]string {
	members := map[string]string{}
	separators := strings.NewReplacer("_", "", "-", "")
	add := func(name, value string) {
		members[separators.Replace(strings.ToLower(name))] = strings.TrimSpace(value)
	}

	text := strings.TrimSpace(strings.TrimPrefix(string(body), "\ufeff"))
	if !strings.HasPrefix(text, "{") {
		form, _ := url.ParseQuery(text) // The valid pairs are returned even on error.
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

// lifetimeSeconds returns how long a token is valid. It returns 0 if the expiry is missing or in the past, in which
// case the token is used until the agent rejects it.
func lifetimeSeconds(members map[string]string, now time.Time) int32 {
	for _, name := range []string{"expiresin", "expireson", "expiresat"} {
		seconds, _ := strconv.ParseFloat(members[name], 64)
		if expiry, err := time.Parse(time.RFC3339, members[name]); err == nil {
			seconds = expiry.Sub(now).Seconds()
		} else if name != "expiresin" {
			seconds -= float64(now.Unix()) // The number is a Unix timestamp.
		}

		if seconds > 0 {
			return int32(min(math.Ceil(seconds), math.MaxInt32))
		}
	}
	return 0
}

// redactTokenError keeps only the HTTP status, a standard error code, and errors that occurred before the request was
// sent. Anything else may contain the client secret or the assertion, since servers echo requests.
func redactTokenError(err error, spec *v1alpha1.OAuth2Authentication) error {
	if retrieveErr, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return explainTokenStatus(retrieveErr, spec)
	}
	if errors.Is(err, errNoAccessToken) {
		return errNoAccessToken
	}

	if denial := AsError(err); denial != nil {
		return denial
	}
	if opErr, ok := errors.AsType[*net.OpError](err); ok && opErr.Op == "dial" {
		return fmt.Errorf("no connection: %w", opErr)
	}

	// The text of a HostnameError includes names that the server controls.
	if errors.As(err, new(x509.HostnameError)) {
		return errors.New("its certificate is not trusted: it is for another host name")
	}
	if certErr, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("its certificate is not trusted: %w", certErr.Err)
	}

	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it didn't respond within %s", tokenTimeout)
	}
	return errors.New("the response was lost, or isn't a token response of RFC 6749, section 5.1")
}

// tokenErrorCodes are safe to show. They come from RFC 6749 and RFC 8693, plus Microsoft Entra's invalid_resource.
var tokenErrorCodes = []string{
	"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type",
	"invalid_scope", "access_denied", "invalid_target", "invalid_resource",
}

// entraCode matches the documented error code at the start of a Microsoft Entra error description.
var entraCode = regexp.MustCompile(`^AADSTS\d{5,7}\b`)

func explainTokenStatus(err *oauth2.RetrieveError, spec *v1alpha1.OAuth2Authentication) error {
	status := err.Response.StatusCode
	summary := wire.DescribeHTTPStatus(status)
	if slices.Contains(tokenErrorCodes, err.ErrorCode) {
		summary += ", " + err.ErrorCode
	}
	if code := entraCode.FindString(err.ErrorDescription); code != "" {
		summary += ", " + code
	}

	if status >= http.StatusMultipleChoices && status < http.StatusBadRequest {
		return fmt.Errorf("%s: redirects are not followed; set the final URL in spec.authentication.oauth2.tokenURL",
			summary)
	}

	transient := status >= http.StatusInternalServerError ||
		status == http.StatusRequestTimeout ||
		status == http.StatusTooManyRequests
	if transient {
		return errors.New(summary)
	}

	proof := "that the server trusts the cluster's issuer, the ServiceAccount and the audience"
	if ref := spec.ClientSecretRef; ref != nil {
		proof = fmt.Sprintf("key %s of Secret %s", ref.Key, ref.Name)
	}
	return fmt.Errorf("%s: %w: check spec.authentication.oauth2 and %s", summary, ErrClientRefused, proof)
}
