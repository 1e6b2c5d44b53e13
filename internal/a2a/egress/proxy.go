// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// ProxyConfig holds the values of --egress-proxy and its related flags.
type ProxyConfig struct {
	// URL is the HTTP proxy's URL, without credentials. If empty, no proxy is used.
	URL string
	// Exceptions lists the hosts that bypass the proxy, in NO_PROXY syntax.
	Exceptions []string
	// CredentialsDir contains the files "username" and "password". If empty, no credentials are sent.
	CredentialsDir string
}

// ProxyError indicates that the HTTP proxy didn't open a tunnel, so nothing was sent. Its message ends with the remedy.
// It never quotes the proxy, since an error page may echo the credentials.
type ProxyError struct {
	// address is the destination of the tunnel.
	address string
	// reason is worded to follow "the proxy".
	reason string
}

func (e *ProxyError) Error() string {
	return "no tunnel to " + e.address + ": the manager's HTTP proxy " + e.reason
}

// proxy opens tunnels with CONNECT (https://www.rfc-editor.org/rfc/rfc9110#section-9.3.6), even for http URLs.
// A proxy that forwards requests could retry a message, and its own errors would look like the agent's.
type proxy struct {
	// address is the proxy's host and port.
	address string
	// dial connects to the proxy itself.
	dial DialFunc
	// credentialsDir is ProxyConfig.CredentialsDir.
	credentialsDir string
	// proxyFor returns nil for a URL that bypasses the proxy.
	proxyFor func(*url.URL) (*url.URL, error)
}

// newProxy returns nil if no proxy is configured. Its errors omit the URL, which may contain a password.
func newProxy(config ProxyConfig) (*proxy, error) {
	if config.URL == "" && config.CredentialsDir == "" && len(config.Exceptions) == 0 {
		return nil, nil
	}

	if strings.Contains(config.URL, "@") {
		return nil, errors.New("--egress-proxy must not contain credentials: use --egress-proxy-credentials-dir")
	}
	u, err := url.Parse(config.URL)
	if err != nil || u.Hostname() == "" || defaultPorts[u.Scheme] == "" {
		return nil, errors.New("--egress-proxy is missing or invalid: use the form http://proxy.example.com:3128")
	}

	// httpproxy already exempts localhost and loopback addresses. Subdomains of localhost are equivalent (RFC 6761).
	rules := httpproxy.Config{
		HTTPSProxy: config.URL,
		NoProxy:    ".localhost," + strings.Join(config.Exceptions, ","),
	}
	p := &proxy{
		address:        net.JoinHostPort(u.Hostname(), Port(u)),
		dial:           new(net.Dialer).DialContext,
		credentialsDir: config.CredentialsDir,
		proxyFor:       rules.ProxyFunc(),
	}
	if u.Scheme == "https" {
		p.dial = new(tls.Dialer).DialContext
	}

	// Fail at startup if the credentials are unreadable.
	if _, err := p.connectHeader(); err != nil {
		return nil, fmt.Errorf("--egress-proxy-credentials-dir: %w", err)
	}
	return p, nil
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// Port returns the port of a URL, defaulting to the standard port for http or https.
func Port(u *url.URL) string {
	return cmp.Or(u.Port(), defaultPorts[u.Scheme])
}

// isUsedFor reports whether connections to a host go through the proxy. It returns false for a nil proxy.
func (p *proxy) isUsedFor(host, port string) bool {
	if p == nil {
		return false
	}

	target := &url.URL{Scheme: "https", Host: net.JoinHostPort(normalizeName(host), port)}
	proxyURL, _ := p.proxyFor(target) // This can fail only in a CGI program.
	return proxyURL != nil
}

// openTunnel connects to address through the proxy. The egress policy doesn't apply to the proxy's own address, since
// an administrator configured it.
func (p *proxy) openTunnel(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()

	header, err := p.connectHeader()
	if err != nil {
		return nil, tunnelError(address,
			"needs credentials that can't be read: an administrator has to restore their Secret")
	}

	conn, err := p.dial(ctx, "tcp", p.address)
	if err != nil {
		return nil, tunnelError(address,
			"can't be reached: an administrator has to check --egress-proxy ("+err.Error()+")")
	}

	established, err := establishTunnel(ctx, conn, address, header)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return established, nil
}

// connectHeader returns the header for a CONNECT request. It rereads the credentials on every call, because the kubelet
// replaces the files when their Secret changes.
func (p *proxy) connectHeader() (http.Header, error) {
	header := http.Header{"User-Agent": {userAgent}}
	if p.credentialsDir == "" {
		return header, nil
	}

	var credentials []string
	for _, name := range []string{"username", "password"} {
		value, err := textutil.ReadFile(filepath.Join(p.credentialsDir, name))
		if err != nil {
			return nil, err
		}
		credentials = append(credentials, strings.TrimRight(string(value), "\r\n"))
	}

	encoded := base64.StdEncoding.EncodeToString([]byte(strings.Join(credentials, ":")))
	header.Set("Proxy-Authorization", "Basic "+encoded)
	return header, nil
}

// establishTunnel performs the CONNECT handshake on conn, and aborts it when ctx is done.
func establishTunnel(ctx context.Context, conn net.Conn, address string, header http.Header) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	status, buffered, err := sendConnect(conn, address, header)
	aborted := !stop()

	if aborted {
		return nil, tunnelError(address,
			"didn't respond to CONNECT in time: check the URL, and that the proxy can reach it")
	}
	if err != nil {
		return nil, tunnelError(address,
			"gave no HTTP response to CONNECT: an administrator has to check --egress-proxy")
	}
	if status < http.StatusOK || status >= http.StatusMultipleChoices {
		reason := fmt.Sprintf("responded to CONNECT with HTTP %d: %s", status, remedyForStatus(status))
		return nil, tunnelError(address, reason)
	}

	return &tunnel{Conn: conn, reader: io.MultiReader(bytes.NewReader(buffered), conn)}, nil
}

// sendConnect returns the proxy's status and any bytes that were read past its response. Those belong to the tunnel:
// a gRPC server sends its settings without waiting for the client.
func sendConnect(conn net.Conn, address string, header http.Header) (status int, buffered []byte, err error) {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: header}
	if err := req.Write(conn); err != nil {
		return 0, nil, err
	}

	reader := bufio.NewReader(io.LimitReader(conn, MaxHeaderBytes))
	resp, err := http.ReadResponse(reader, req) //nolint:bodyclose // closing the body would read from the tunnel
	if err != nil {
		return 0, nil, err
	}

	buffered, err = reader.Peek(reader.Buffered())
	return resp.StatusCode, buffered, err
}

// tunnelError wraps a ProxyError in a dial error, which tells callers that nothing was sent.
func tunnelError(address, reason string) error {
	return &net.OpError{Op: "dial", Err: &ProxyError{address: address, reason: reason}}
}

func remedyForStatus(status int) string {
	switch {
	case status == http.StatusProxyAuthRequired, status == http.StatusUnauthorized:
		// tinyproxy responds to a wrong password with 401.
		return "an administrator has to correct the Secret in --egress-proxy-credentials-dir"
	case status >= http.StatusInternalServerError:
		return "check the URL. If the proxy can't reach that host, add it to --egress-proxy-exceptions"
	default:
		return "an administrator has to allow the host and port at the proxy, or add them to --egress-proxy-exceptions"
	}
}

// tunnel is a connection that first returns the bytes buffered during the CONNECT handshake.
type tunnel struct {
	net.Conn
	reader io.Reader
}

// Read implements net.Conn.
func (t *tunnel) Read(b []byte) (int, error) { return t.reader.Read(b) }
