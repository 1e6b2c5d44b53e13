// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// cardPath is the well-known location of an agent card (A2A 1.0, section 8.2).
	cardPath = ".well-known/agent-card.json"
	// legacyCardPath is the location in A2A 0.2, which many agents of later versions still use. See
	// TestFetchCardFindsTheCard.
	legacyCardPath = ".well-known/agent.json"

	maxCardBytes = 1 << 20
)

var (
	// ErrCardUnavailable indicates that no card could be fetched. The returned error also wraps the cause.
	ErrCardUnavailable = errors.New("card unavailable")
	// ErrCardRefused is an ErrCardUnavailable that persists until the caller gets access. The returned error's
	// message ends with the suggested fix.
	ErrCardRefused = fmt.Errorf("credentials refused: %w", ErrCardUnavailable)
	// ErrCardInvalid indicates that the URL serves something other than an agent card.
	ErrCardInvalid = errors.New("invalid card")
	// ErrCardTooLarge is the cause of an ErrCardInvalid for a document above the size limit.
	ErrCardTooLarge = fmt.Errorf("it is larger than the limit of %d MiB", maxCardBytes>>20)
)

// Card is the subset of an agent card that the operator uses.
type Card = decode.Card

// VerifyFunc verifies a card exactly as it was served, and returns the document to use in its place.
type VerifyFunc func(document []byte) ([]byte, error)

// CardOptions are the optional settings of FetchCard.
type CardOptions struct {
	// History holds earlier credentials, which are redacted like the current ones.
	History *SecretHistory
	// Verify checks the card. If nil, every card is accepted.
	Verify VerifyFunc
	// RateLimit counts each request against the agent's rate limit. If nil, there is no limit.
	RateLimit *ratelimit.Caller
}

// FetchCard fetches a RemoteAgent's card from the first candidate URL that serves one. Cards are limited to 1 MiB,
// and redirects are not followed.
//
// Credentials are sent only after a 401 or 403 response, and never to another origin than that of spec.interfaces.
// They are redacted from the card and from errors.
//
// The returned error wraps ErrCardUnavailable, ErrCardInvalid or the error from options.Verify.
func FetchCard(
	ctx context.Context,
	network Network,
	ra *v1alpha1.RemoteAgent,
	creds auth.Credentials,
	options CardOptions,
) (*Card, error) {
	candidates, err := cardURLs(ra)
	if err != nil {
		return nil, err
	}

	reader := &cardReader{
		network:   network,
		ra:        ra,
		creds:     creds,
		verify:    options.Verify,
		rateLimit: options.RateLimit,
		secrets:   cmp.Or(options.History, &SecretHistory{}),
	}
	reader.secrets.add(secretTexts(nil, creds.Secrets()))

	var failure error
	for _, candidate := range candidates {
		card, err := reader.read(ctx, candidate)
		if err == nil {
			return card, nil
		}

		mayBeElsewhere := errors.Is(err, ErrCardInvalid) || errors.Is(err, egress.ErrStatus)
		if !mayBeElsewhere {
			return nil, reader.sanitize(err)
		}

		// Report the error of the URL that last served the card, or else of the first URL that exists.
		moreRelevant := errors.Is(failure, egress.StatusError(http.StatusNotFound)) && suggestsCard(candidate, err)
		if failure == nil || isLastCardURL(ra, candidate) || moreRelevant {
			failure = err
		}
	}

	return nil, reader.sanitize(failure)
}

// suggestsCard reports whether a failed request shows that the URL may have a card. A large document at the base URL is
// more likely a web page.
func suggestsCard(u *url.URL, err error) bool {
	return errors.Is(err, ErrCardRefused) || (errors.Is(err, ErrCardTooLarge) && strings.HasSuffix(u.Path, ".json"))
}

// cardURLs returns the URLs to try, in order. spec.cardURL is either the URL of the card itself or a base URL.
func cardURLs(ra *v1alpha1.RemoteAgent) ([]*url.URL, error) {
	base, err := url.Parse(ra.Spec.CardURL)
	absolute := err == nil && base.Host != "" && hasHTTPScheme(base)
	if !absolute || base.User != nil {
		return nil, fmt.Errorf("%w: cardURL must be an absolute http or https URL without credentials, "+
			"such as https://finance.example.com", ErrCardUnavailable)
	}

	if strings.HasSuffix(base.Path, ".json") {
		return []*url.URL{base}, nil
	}

	// Don't fall back once the well-known path has served the card: a stale card elsewhere could move the endpoint.
	wellKnown := base.JoinPath(cardPath)
	if isLastCardURL(ra, wellKnown) {
		return []*url.URL{wellKnown}, nil
	}

	return []*url.URL{wellKnown, base.JoinPath(legacyCardPath), base}, nil
}

// isLastCardURL reports whether the card in the RemoteAgent's status was fetched from u.
func isLastCardURL(ra *v1alpha1.RemoteAgent, u *url.URL) bool {
	return ra.Status.Card != nil && ra.Status.Card.URL == egress.PublicURL(u.String())
}

// cardReader holds the state of one FetchCard call.
type cardReader struct {
	network   Network
	ra        *v1alpha1.RemoteAgent
	creds     auth.Credentials
	verify    VerifyFunc
	rateLimit *ratelimit.Caller
	secrets   *SecretHistory
}

// read fetches, verifies and decodes the card at one URL.
func (r *cardReader) read(ctx context.Context, cardURL *url.URL) (*Card, error) {
	publicURL := egress.PublicURL(cardURL.String())

	document, err := r.get(ctx, cardURL)
	if err != nil {
		return nil, r.fetchError(publicURL, err)
	}

	if err := validateCard(document); err != nil {
		return nil, invalidCardError(publicURL, err)
	}

	if r.verify != nil {
		document, err = r.verify(document)
		if err != nil {
			return nil, err
		}
	}

	card, err := decode.AgentCard(redactCard(document, r.secrets.list(minSecret), r.ra.Spec.CardURL))
	if err != nil {
		return nil, invalidCardError(publicURL, err)
	}

	card.Status.URL = publicURL
	return card, nil
}

// get requests a document anonymously. If the server refuses, get retries with credentials, and after a 401 once
// more with a renewed token.
func (r *cardReader) get(ctx context.Context, cardURL *url.URL) ([]byte, error) {
	fetcher := &egress.Fetcher{Network: r.network, MaxBytes: maxCardBytes, Header: r.anonymousHeader()}
	hasCredentials := r.creds.Authorize != nil || r.creds.Header != nil

	document, err := r.request(ctx, fetcher, cardURL)
	if !isAccessDenied(err) || !hasCredentials || isCardHostedElsewhere(r.ra) {
		return document, err
	}

	maps.Copy(fetcher.Header, r.creds.Header)
	document, err = r.getAuthorized(ctx, fetcher, cardURL)
	if errors.Is(err, egress.StatusError(http.StatusForbidden)) && r.creds.Suspect != nil {
		r.creds.Suspect(fetcher.Header)
	}
	if !errors.Is(err, egress.StatusError(http.StatusUnauthorized)) || r.creds.Renew == nil {
		return document, err
	}

	renewed := r.creds.Renew(fetcher.Header)
	if !renewed {
		return document, err
	}

	return r.getAuthorized(ctx, fetcher, cardURL)
}

// isCardHostedElsewhere reports whether spec.interfaces pins an endpoint at another origin than the card's. The
// credentials are for that endpoint, and the card's host, such as a catalog, could use them to call it.
func isCardHostedElsewhere(ra *v1alpha1.RemoteAgent) bool {
	if len(ra.Spec.Interfaces) == 0 {
		return false
	}

	cardURL, cardErr := url.Parse(ra.Spec.CardURL)
	endpoint, endpointErr := url.Parse(ra.Spec.Interfaces[0].URL)
	return cardErr != nil || endpointErr != nil || !isSameOrigin(cardURL, endpoint)
}

// anonymousHeader returns the headers that every card request carries.
func (r *cardReader) anonymousHeader() http.Header {
	// Mastra 1.85 selects the card by this header. Without it, it offers only A2A 0.3, which doesn't support lookups.
	header := http.Header{a2a.SvcParamVersion: {wire.CurrentVersion}}

	// A gateway's cache could show a promise or a store that the agent no longer has (RFC 9111, section 5.2.1.4).
	header.Set("Cache-Control", "no-cache")

	if name := r.ra.Spec.SessionHeader; name != "" {
		// The session ID is stable, because the agent's platform would start a machine for each new one.
		sessionID := uuid.NewSHA1(uuid.NameSpaceURL, []byte("card:"+r.ra.Namespace+"/"+r.ra.Name))
		header.Set(string(name), sessionID.String())
	}

	return header
}

// getAuthorized adds the current credentials to the fetcher's headers and requests the document.
func (r *cardReader) getAuthorized(ctx context.Context, fetcher *egress.Fetcher, cardURL *url.URL) ([]byte, error) {
	// This request is never sent. It only collects the headers that Authorize sets.
	authorized := (&http.Request{Header: http.Header{}}).WithContext(ctx)
	if r.creds.Authorize != nil {
		if err := r.creds.Authorize(authorized); err != nil {
			return nil, err
		}
	}

	r.secrets.add(secretTexts(authorized.Header, r.creds.Secrets()))
	maps.Copy(fetcher.Header, authorized.Header)

	return r.request(ctx, fetcher, cardURL)
}

// request makes one request within the agent's rate limit.
func (r *cardReader) request(ctx context.Context, fetcher *egress.Fetcher, cardURL *url.URL) ([]byte, error) {
	if err := r.rateLimit.Spend(ctx); err != nil {
		return nil, err
	}

	document, err := fetcher.Get(ctx, cardURL)
	status, _ := errors.AsType[egress.StatusError](err)

	r.rateLimit.RecordStatus(int(status))
	if status == http.StatusTooManyRequests {
		r.rateLimit.RecordThrottled()
	} else {
		r.rateLimit.RecordPassed()
	}

	return document, err
}

// validateCard returns an error if the document doesn't look like an agent card.
func validateCard(document []byte) error {
	card, err := decode.AgentCard(document)
	if err != nil {
		return err
	}

	if card.Interfaces == nil && card.Status.Skills == nil {
		return errors.New("the JSON has neither interfaces nor skills")
	}
	return nil
}

// fetchError wraps the error of a card request in the matching sentinel error.
func (r *cardReader) fetchError(publicURL string, err error) error {
	switch {
	case errors.Is(err, egress.ErrTooLarge):
		return invalidCardError(publicURL, ErrCardTooLarge)
	case errors.Is(err, egress.ErrNamespaceRefused):
		return &sanitizedError{cause: errors.Join(ErrCardRefused, err), text: wire.NamespaceNotServed}
	case isAccessDenied(err):
		return fmt.Errorf("%w: %s: %w. %s", ErrCardRefused, publicURL, err, cardCredentialsAdvice(r.ra))
	case errors.Is(err, auth.ErrClientRefused):
		return fmt.Errorf("%w: %w", ErrCardRefused, err)
	default:
		return fmt.Errorf("%w: %s: %w", ErrCardUnavailable, publicURL, err)
	}
}

func invalidCardError(publicURL string, err error) error {
	return fmt.Errorf("%w: %s: %w", ErrCardInvalid, publicURL, err)
}

func isAccessDenied(err error) bool {
	status, _ := errors.AsType[egress.StatusError](err)
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

// cardCredentialsAdvice returns the fix to suggest when access to the card is denied.
func cardCredentialsAdvice(ra *v1alpha1.RemoteAgent) string {
	identity := auth.Identify(ra)

	switch {
	case isCardHostedElsewhere(ra):
		return "Credentials are sent only to the origin in spec.interfaces, so change or remove spec.cardURL"
	case identity.Federated:
		return "Check spec.headers, the scopes and parameters of spec.authentication.oauth2, " +
			"and the client's permissions at the agent"
	case identity.ServiceAccount != "":
		return fmt.Sprintf("Check spec.headers, and that the agent accepts ServiceAccount %s with the audience in "+
			"spec.authentication.serviceAccountToken", identity.ServiceAccount)
	case identity.Secret != "":
		return "Check spec.authentication and spec.headers, or correct Secret " + identity.Secret
	case len(ra.Spec.Interfaces) > 0:
		return "Set spec.authentication or spec.headers, or remove spec.cardURL"
	default:
		return "Set spec.authentication or spec.headers, or specify the endpoint in spec.interfaces"
	}
}

// sanitize reduces an error message to a single line without credentials, because it may quote the server.
func (r *cardReader) sanitize(err error) error {
	// A refusal doesn't quote the server.
	if errors.Is(err, ErrCardRefused) {
		return err
	}

	// A verification error quotes the card.
	if authErr, ok := errors.AsType[*auth.Error](err); ok && authErr.Reason == v1alpha1.ReasonCardUntrusted {
		authErr.Message = r.redact(authErr.Message)
	}

	return &sanitizedError{cause: err, text: textutil.CleanLine(r.redact(err.Error()))}
}

// redact replaces the literal, quoted and URL-escaped forms of each secret that is not part of spec.cardURL.
func (r *cardReader) redact(text string) string {
	for _, secret := range r.secrets.list(minErrorSecret) {
		if strings.Contains(r.ra.Spec.CardURL, secret) {
			continue
		}

		quoted := strconv.Quote(secret)
		goEscaped := quoted[1 : len(quoted)-1]
		urlEscaped := (&url.URL{Path: secret}).EscapedPath()
		text = strings.NewReplacer(secret, redacted, goEscaped, redacted, urlEscaped, redacted).Replace(text)
	}

	return text
}

// sanitizedError replaces the message of an error, but keeps its chain for errors.Is and errors.As.
type sanitizedError struct {
	cause error
	text  string
}

func (e *sanitizedError) Error() string { return e.text }
func (e *sanitizedError) Unwrap() error { return e.cause }
