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
	"strings"
	"time"
)

const (
	// MaxHeaderBytes limits the size of a response header.
	MaxHeaderBytes = 64 << 10

	userAgent = "delegation-operator"

	// dialTimeout limits resolving a name and connecting. Even with proxiedLookupTimeout added, it must be shorter than
	// the 10 seconds that callers allow for a card, a ping or a token. If their deadline came first, net/http would
	// discard the dial error, and a silent name server would look like a silent agent. It leaves time for the
	// resolver's second query, which follows after 5 seconds.
	dialTimeout      = 7 * time.Second
	handshakeTimeout = 10 * time.Second

	maxIdleConnsPerHost = 32
	// idleConnTimeout must be shorter than the 5 seconds after which Node.js and uvicorn close idle connections.
	idleConnTimeout = 3 * time.Second

	http2PingInterval = 15 * time.Second
	http2PingTimeout  = 10 * time.Second
)

var (
	// ErrStatus is returned by Fetcher.Get for a status other than 200.
	ErrStatus = errors.New("HTTP")
	// ErrTooLarge is returned by Fetcher.Get for a body larger than MaxBytes, or than a proxy allows.
	ErrTooLarge = errors.New("the document is too large")
)

// StatusError is an unexpected HTTP status other than a redirect. It wraps ErrStatus.
type StatusError int

func (e StatusError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("%v %d %s", ErrStatus, int(e), http.StatusText(int(e))))
}

func (e StatusError) Unwrap() error { return ErrStatus }

// DialFunc opens a connection. Policy.DialContext is the usual implementation.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Network configures connections to user-supplied URLs.
type Network struct {
	// DialContext opens connections. If nil, every address is allowed.
	DialContext DialFunc
	// TLS configures HTTPS. If nil, the defaults apply.
	TLS *tls.Config
	// Namespace is that of the RemoteAgent for which the requests are made, if any. See Identify.
	Namespace string
}

// Dial opens a connection, using DialContext if it is set.
func (n Network) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if n.DialContext != nil {
		return n.DialContext(ctx, network, address)
	}

	dialer := net.Dialer{Timeout: dialTimeout}
	return dialer.DialContext(ctx, network, address)
}

// NewTransport returns a transport that ignores HTTPS_PROXY, which would hide the destination from the egress policy.
// It has no overall request timeout, so callers must set one on the context.
func (n Network) NewTransport() *http.Transport {
	return &http.Transport{
		DialContext:            n.Dial,
		TLSClientConfig:        n.TLS.Clone(), // net/http modifies NextProtos.
		TLSHandshakeTimeout:    handshakeTimeout,
		MaxIdleConnsPerHost:    maxIdleConnsPerHost,
		IdleConnTimeout:        idleConnTimeout,
		MaxResponseHeaderBytes: MaxHeaderBytes,
		ForceAttemptHTTP2:      true,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: http2PingInterval, PingTimeout: http2PingTimeout},
	}
}

// Fetcher fetches agent cards, keys and tokens. It never follows redirects, which could leak a secret to another host.
type Fetcher struct {
	Network
	// MaxBytes limits the size of a response body, after decompression.
	MaxBytes int64
	// Header holds optional request headers for Get.
	Header http.Header
}

// Get fetches a JSON document. Errors may include text that the server controls, so sanitize them before display.
func (f Fetcher) Get(ctx context.Context, u *url.URL) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Accept": {"application/json"}, "User-Agent": {userAgent}}
	maps.Copy(req.Header, f.Header)

	// Bypass http.Client, whose errors include the URL's query.
	resp, err := f.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode != http.StatusOK {
		return nil, explainStatus(resp)
	}

	body, err := io.ReadAll(resp.Body)
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, fmt.Errorf("%w: more than %d KiB", ErrTooLarge, f.MaxBytes>>10)
	}
	return body, err
}

func explainStatus(resp *http.Response) error {
	if IsNamespaceRefusal(resp.StatusCode, resp.Header) {
		return ErrNamespaceRefused
	}
	if isCardRefusedForSize(resp) {
		return ErrTooLarge
	}

	location, err := resp.Location()
	if err != nil || resp.StatusCode >= http.StatusBadRequest {
		return StatusError(resp.StatusCode)
	}

	return fmt.Errorf("%w %d redirects to %s, and redirects are not followed: "+
		"set the new URL in the RemoteAgent, or check its credentials and headers if that is a login page",
		ErrStatus, resp.StatusCode, PublicURL(location.String()))
}

// NewClient wraps the Fetcher for libraries that need an http.Client.
func (f Fetcher) NewClient() *http.Client {
	return &http.Client{
		Transport:     f,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// RoundTrip implements http.RoundTripper. Requests are infrequent, so connections aren't reused.
func (f Fetcher) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := f.NewTransport()
	transport.DisableKeepAlives = true

	req = req.Clone(req.Context())
	f.Identify(req.Header)

	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, ExplainHeaderLimit(err)
	}

	resp.Body = http.MaxBytesReader(nil, resp.Body, f.MaxBytes)
	return resp, nil
}

// PublicURL strips the userinfo, query and fragment from a URL, since they may hold secrets.
// It returns "…" if rawURL isn't an absolute URL.
func PublicURL(rawURL string) string {
	u, err := url.Parse(rawURL)
	if err != nil || u.Host == "" {
		return "…"
	}

	public := url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}
	return public.String()
}
