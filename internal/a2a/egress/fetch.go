// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"time"
)

const (
	dialTimeout = 10 * time.Second
	// MaxHeaderBytes limits the header of a response.
	MaxHeaderBytes = 64 << 10
)

// DialFunc makes a connection, as Policy.DialContext does. A nil DialFunc connects anywhere.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Network is how connections are made to URLs that users chose.
type Network struct {
	DialContext DialFunc
	// TLS configures HTTPS; nil for the default.
	TLS *tls.Config
}

// Dial makes a connection.
func (n Network) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if n.DialContext != nil {
		return n.DialContext(ctx, network, address)
	}
	return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
}

// NewTransport returns a transport that ignores HTTPS_PROXY, which would hide the address from the egress policy. Only
// the context bounds a whole exchange.
func (n Network) NewTransport() *http.Transport {
	return &http.Transport{
		DialContext:            n.Dial,
		TLSClientConfig:        n.TLS.Clone(), // net/http adds its protocols
		TLSHandshakeTimeout:    dialTimeout,
		MaxIdleConnsPerHost:    32,
		IdleConnTimeout:        3 * time.Second, // Node.js and uvicorn close an idle connection after 5
		MaxResponseHeaderBytes: MaxHeaderBytes,
		ForceAttemptHTTP2:      true,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: 15 * time.Second, PingTimeout: 10 * time.Second},
	}
}

// Fetcher requests cards, keys and tokens. It follows no redirect, which could carry a secret elsewhere.
type Fetcher struct {
	Network
	// MaxBytes limits the body of a response, after decompression.
	MaxBytes int64
	// Header is added to the requests of Get; nil for none.
	Header http.Header
}

// NewClient returns the client for libraries.
func (f Fetcher) NewClient() *http.Client {
	stop := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: f, CheckRedirect: stop}
}

// RoundTrip implements http.RoundTripper. Requests are rare, so each has its own connection.
func (f Fetcher) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := f.NewTransport()
	transport.DisableKeepAlives = true
	resp, err := transport.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, f.MaxBytes)
	}
	return resp, err
}

// Errors of Get: a status other than 200, and a body over MaxBytes.
var (
	ErrStatus   = errors.New("HTTP")
	ErrTooLarge = errors.New("the document is too large")
)

// StatusError is an ErrStatus that isn't a redirect.
type StatusError int

func (e StatusError) Error() string { return fmt.Sprintf("%v %d", ErrStatus, int(e)) }
func (e StatusError) Unwrap() error { return ErrStatus }

// Get reads a JSON document. The server may have written part of an error, so clean it before showing it.
func (f Fetcher) Get(ctx context.Context, u *url.URL) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Accept": {"application/json"}, "User-Agent": {"delegation-operator"}}
	maps.Copy(req.Header, f.Header)
	resp, err := f.RoundTrip(req) // the errors of http.Client would show the query
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		if location, err := resp.Location(); err == nil && resp.StatusCode < http.StatusBadRequest {
			return nil, fmt.Errorf("%w %d redirects to %s, and redirects are not followed: "+
				"set the new URL in the RemoteAgent, or check its credentials and headers if that is a login page",
				ErrStatus, resp.StatusCode, PublicURL(location.String()))
		}
		return nil, StatusError(resp.StatusCode)
	}
	body, err := io.ReadAll(resp.Body)
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, fmt.Errorf("%w: more than %d KiB", ErrTooLarge, f.MaxBytes>>10)
	}
	return body, err
}

// PublicURL returns a URL without userinfo, query and fragment, which may hold secrets. It is "…" if s isn't absolute.
func PublicURL(s string) string {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" {
		return "…"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}).String()
}
