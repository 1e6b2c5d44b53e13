// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

const maxKeySetBytes = 256 << 10 // an RSA key of 4096 bits takes less than 1 KiB

// ErrKeysUnavailable says that no key set could be read. The cause is wrapped too.
var ErrKeysUnavailable = errors.New("the keys are not available")

// FetchKeySet reads a JWK set (RFC 7517) of at most 256 KiB, without redirects. Errors wrap ErrKeysUnavailable.
func FetchKeySet(ctx context.Context, n Network, keysURL string) ([]byte, error) {
	u, err := url.Parse(keysURL)
	if err != nil || u.Host == "" || u.Scheme != "https" || u.User != nil {
		return nil, fmt.Errorf("%w: jwksURL must be an absolute https URL without credentials", ErrKeysUnavailable)
	}
	keys, err := getDocument(ctx, n, u, maxKeySetBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrKeysUnavailable, PublicURL(keysURL), err)
	}
	return keys, nil
}

// errTooLarge says that a document is larger than the operator reads.
var errTooLarge = errors.New("the document is too large")

// statusError describes a response with an HTTP status other than 200.
type statusError string

// Error implements error.
func (e statusError) Error() string { return string(e) }

// networkError cleans the text of an error, since a server may have written a part of it.
type networkError struct{ error }

// Error implements error.
func (e networkError) Error() string { return CleanLine(e.error.Error()) }

// Unwrap returns the error itself.
func (e networkError) Unwrap() error { return e.error }

// getDocument reads a JSON document from a URL that a user gave. limit is in bytes after decompression. An error is a
// statusError, a networkError, or wraps errTooLarge.
func getDocument(ctx context.Context, n Network, u *url.URL, limit int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return nil, networkError{err}
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "delegation-operator")
	transport := newTransport(n) // which, unlike http.Client, follows no redirects
	transport.DisableKeepAlives = true
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, networkError{err}
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		text := fmt.Sprintf("HTTP %d", resp.StatusCode)
		if location, err := resp.Location(); err == nil {
			text += " redirects to " + PublicURL(location.String()) +
				", and redirects are not followed: set the new URL in the RemoteAgent"
		}
		return nil, statusError(text)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, limit+1))
	switch {
	case err != nil:
		return nil, networkError{err}
	case int64(len(body)) > limit:
		return nil, fmt.Errorf("%w: more than %d KiB", errTooLarge, limit>>10)
	}
	return body, nil
}
