// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Size limits for a value in a Secret or ConfigMap. The manager keeps a copy of the value for every RemoteAgent that
// references it, so without limits a single Secret could exhaust its memory.
const (
	maxCredentialBytes  = 16 << 10  // a credential or a header value
	maxCertificateBytes = 64 << 10  // a client certificate or its private key
	maxBundleBytes      = 256 << 10 // CA certificates or card verification keys
)

// Credentials holds what a client needs to authenticate to one agent. It is a snapshot, and doesn't reflect later
// changes to a Secret.
type Credentials struct {
	// TLS configures HTTPS. If nil, the defaults apply.
	TLS *tls.Config
	// Authorities holds the PEM-encoded CA certificates that the RemoteAgent references, if any.
	Authorities []byte
	// Authorize adds the credentials to a request. It may block for a token until the request's context is done.
	// It is nil if there is nothing to add.
	Authorize func(*http.Request) error
	// Renew takes the headers of a request that was rejected as unauthenticated, and reports whether Authorize would
	// now use different credentials. It is nil for static credentials.
	Renew func(rejected http.Header) bool
	// Suspect takes the headers of a request that was forbidden. If their token has no known expiry, a new one is
	// fetched in the background, because some gateways respond to an expired token with 403. It is nil if Renew is.
	Suspect func(forbidden http.Header)
	// Header holds the non-confidential values of spec.headers, if any. Authorize sets the confidential ones.
	Header http.Header
	// Warning describes the parts of the CA bundle that were skipped, if any.
	Warning string

	// secrets holds the values that were read from Secrets.
	secrets []string
	// tokens is nil for static credentials.
	tokens *tokenCache
	// check implements Check. It is nil unless a ServiceAccount is used.
	check func(context.Context) error
}

// Secrets returns the values to redact from responses: those read from Secrets, and the latest tokens.
func (c Credentials) Secrets() []string {
	if c.tokens == nil {
		return c.secrets
	}
	return slices.Concat(c.secrets, c.tokens.secrets())
}

// Check requests a ServiceAccount token, if one is configured, so that problems surface before the first message.
// It contacts only the API server.
func (c Credentials) Check(ctx context.Context) error {
	if c.check == nil {
		return nil
	}
	return c.check(ctx)
}

// Expires returns the expiry time of the client certificate, or the zero time if there is none.
func (c Credentials) Expires() time.Time {
	if c.TLS == nil || len(c.TLS.Certificates) == 0 {
		return time.Time{}
	}

	leaf := c.TLS.Certificates[0].Leaf
	if leaf == nil {
		return time.Time{}
	}
	return leaf.NotAfter
}

// For loads the credentials of a RemoteAgent. It returns an *Error if the user has to fix the spec or a referenced
// object.
func (p *Provider) For(ctx context.Context, ra *v1alpha1.RemoteAgent) (Credentials, error) {
	var creds Credentials
	refs := sourcesOf(ra)

	if ra.Spec.TLS != nil {
		creds.TLS = &tls.Config{MinVersion: tls.VersionTLS12, ServerName: ra.Spec.TLS.ServerName}
	}
	if err := p.load(ctx, ra, refs.authorities, maxBundleBytes, creds.setAuthorities); err != nil {
		return Credentials{}, err
	}
	if err := p.load(ctx, ra, refs.certificate, maxCertificateBytes, creds.setCertificate); err != nil {
		return Credentials{}, err
	}

	if account := serviceAccountOf(ra); account != nil {
		p.setServiceAccount(&creds, ra, account)
	}

	setSecret := func(values [][]byte) error { return p.setSecret(&creds, ra, values) }
	if err := p.load(ctx, ra, refs.secret, maxCredentialBytes, setSecret); err != nil {
		return Credentials{}, err
	}

	if err := p.setHeaders(ctx, &creds, ra); err != nil {
		return Credentials{}, err
	}
	return creds, nil
}

// setCertificate takes the values of tls.crt and tls.key, in that order.
func (c *Credentials) setCertificate(values [][]byte) error {
	certificate, err := tls.X509KeyPair(values[0], values[1])
	if err != nil {
		return errCertificateInvalid
	}

	c.TLS.Certificates = []tls.Certificate{certificate}
	return nil
}

// setServiceAccount authenticates with ServiceAccount tokens, either directly or through an OAuth2 token endpoint.
func (p *Provider) setServiceAccount(creds *Credentials, ra *v1alpha1.RemoteAgent, account *serviceAccount) {
	if ra.Spec.Authentication.OAuth2 != nil {
		creds.setTokens(p.oauth2Tokens(ra, "", creds.Authorities))
		creds.check = func(ctx context.Context) error {
			_, err := p.requestToken(ctx, account)
			return err
		}
		return
	}

	tokens := p.serviceAccountTokens(account)
	creds.setTokens(tokens)
	creds.check = func(ctx context.Context) error {
		_, err := tokens.get(ctx)
		return err
	}
}

func (c *Credentials) setTokens(tokens *tokenCache) {
	c.tokens = tokens
	c.Authorize = tokens.authorize
	c.Renew = tokens.renew
	c.Suspect = tokens.suspect
}

// setSecret authenticates with the values of the Secret that spec.authentication references.
func (p *Provider) setSecret(creds *Credentials, ra *v1alpha1.RemoteAgent, values [][]byte) error {
	spec := ra.Spec.Authentication
	if spec.Basic != nil {
		return creds.setBasic(values)
	}

	secret := strings.TrimSpace(string(values[0])) // Values created from files often end in a newline.
	if !isHeaderValue(secret) {
		return errValueInvalid
	}

	switch {
	case spec.Bearer != nil:
		creds.Authorize = authorizeWithHeader("Authorization", bearerPrefix+secret)
	case spec.APIKey != nil:
		creds.Authorize = authorizeWithHeader(string(spec.APIKey.Header), secret)
	case spec.OAuth2 != nil:
		creds.setTokens(p.oauth2Tokens(ra, secret, creds.Authorities))
	}
	creds.secrets = []string{secret}
	return nil
}

func authorizeWithHeader(name, value string) func(*http.Request) error {
	return func(req *http.Request) error {
		req.Header.Set(name, value)
		return nil
	}
}

// setBasic configures HTTP Basic authentication (https://www.rfc-editor.org/rfc/rfc7617#section-2).
// It trims only trailing newlines, since spaces may be part of a password.
func (c *Credentials) setBasic(values [][]byte) error {
	user := strings.TrimRight(string(values[0]), "\r\n")
	if !isBasicAuthValue(user) || strings.Contains(user, ":") {
		return fmt.Errorf("%s %w", corev1.BasicAuthUsernameKey, errUserInvalid)
	}

	password := strings.TrimRight(string(values[1]), "\r\n")
	if !isBasicAuthValue(password) {
		return fmt.Errorf("%s %w", corev1.BasicAuthPasswordKey, errUserInvalid)
	}

	c.Authorize = func(req *http.Request) error {
		req.SetBasicAuth(user, password)
		return nil
	}
	c.secrets = []string{password}
	return nil
}

func isBasicAuthValue(s string) bool {
	return s != "" && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

// isHeaderValue reports whether s is non-empty, printable ASCII.
func isHeaderValue(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}
