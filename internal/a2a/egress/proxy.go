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
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/net/http/httpproxy"
)

// ProxyConfig has the values of --egress-proxy and its related flags.
type ProxyConfig struct {
	// URL is that of an HTTP proxy, without credentials; empty for no proxy.
	URL string
	// Exceptions are the hosts that the manager connects to directly, in the syntax of NO_PROXY.
	Exceptions []string
	// CredentialsDir has the files username and password; empty if the proxy needs no credentials.
	CredentialsDir string
}

// ProxyError says that the HTTP proxy opened no tunnel, so nothing was sent. Its text ends with the remedy. It has none
// of the proxy's own words, since an error page may repeat the credentials.
type ProxyError struct{ address, why string }

func (e *ProxyError) Error() string {
	return "no tunnel to " + e.address + ": the manager's HTTP proxy " + e.why
}

// proxy opens tunnels with CONNECT (RFC 9110, section 9.3.6), also for http URLs. A proxy that forwards requests could
// repeat a message, and its own errors would look like the agent's.
type proxy struct {
	address        string
	dial           DialFunc
	credentialsDir string
	// choose returns nil for an exception.
	choose func(*url.URL) (*url.URL, error)
}

// newProxy returns nil if no proxy is configured. Its errors don't repeat the URL, which may have a password.
func newProxy(c ProxyConfig) (*proxy, error) {
	u, err := url.Parse(c.URL)
	switch {
	case c.URL == "" && c.CredentialsDir == "" && len(c.Exceptions) == 0:
		return nil, nil
	case strings.Contains(c.URL, "@"):
		return nil, errors.New("--egress-proxy must not contain credentials: use --egress-proxy-credentials-dir")
	case err != nil || u.Hostname() == "" || defaultPorts[u.Scheme] == "":
		return nil, errors.New("--egress-proxy is missing or invalid: write it like http://proxy.example.com:3128")
	}
	// The library makes exceptions for localhost and loopback addresses. Names below localhost are the same (RFC 6761).
	rules := httpproxy.Config{HTTPSProxy: c.URL, NoProxy: ".localhost," + strings.Join(c.Exceptions, ",")}
	p := &proxy{
		address: net.JoinHostPort(u.Hostname(), FindPort(u)), dial: new(net.Dialer).DialContext,
		credentialsDir: c.CredentialsDir, choose: rules.ProxyFunc(),
	}
	if u.Scheme == "https" {
		p.dial = new(tls.Dialer).DialContext
	}
	if _, err := p.makeHeader(); err != nil {
		return nil, fmt.Errorf("--egress-proxy-credentials-dir: %w", err)
	}
	return p, nil
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// FindPort returns the port of a URL, or else the default port of its scheme.
func FindPort(u *url.URL) string { return cmp.Or(u.Port(), defaultPorts[u.Scheme]) }

// isUsedFor reports whether connections to a host go through the proxy. It is false for a nil proxy.
func (p *proxy) isUsedFor(host, port string) bool {
	if p == nil {
		return false
	}
	target := &url.URL{Scheme: "https", Host: net.JoinHostPort(normalizeName(host), port)}
	chosen, _ := p.choose(target) // it fails only in a CGI program
	return chosen != nil
}

// makeHeader returns the header of a CONNECT request. It reads the credentials each time, because the kubelet replaces
// the files when their Secret changes.
func (p *proxy) makeHeader() (http.Header, error) {
	header := http.Header{"User-Agent": {"delegation-operator"}}
	if p.credentialsDir == "" {
		return header, nil
	}
	var pair []string
	for _, name := range []string{"username", "password"} {
		value, err := os.ReadFile(filepath.Join(p.credentialsDir, name))
		if err != nil {
			return nil, err
		}
		pair = append(pair, strings.TrimRight(string(value), "\r\n"))
	}
	header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(strings.Join(pair, ":"))))
	return header, nil
}

// openTunnel returns a connection to an address through the proxy. The policy doesn't apply to the proxy's own address,
// which the administrator chose.
func (p *proxy) openTunnel(ctx context.Context, address string) (net.Conn, error) {
	fail := func(why string) error { // callers know by the operation that nothing was sent
		return &net.OpError{Op: "dial", Err: &ProxyError{address, why}}
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	header, err := p.makeHeader()
	if err != nil {
		return nil, fail("needs credentials that can't be read: an administrator has to restore their Secret")
	}
	conn, err := p.dial(ctx, "tcp", p.address)
	if err != nil {
		return nil, fail("can't be reached: an administrator has to check --egress-proxy (" + err.Error() + ")")
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	status, early, err := requestTunnel(conn, address, header)
	var why string
	switch {
	case !stop():
		why = "didn't respond to CONNECT in time: check the URL, and that the proxy can reach it"
	case err != nil:
		why = "gave no HTTP response to CONNECT: an administrator has to check --egress-proxy"
	case status/100 != 2:
		why = fmt.Sprintf("responded to CONNECT with HTTP %d: %s", status, findRemedy(status))
	default:
		return &tunnel{Conn: conn, reader: io.MultiReader(bytes.NewReader(early), conn)}, nil
	}
	_ = conn.Close()
	return nil, fail(why)
}

// requestTunnel returns the proxy's status, and the bytes that were read after its response. A gRPC server sends its
// settings without waiting for the client.
func requestTunnel(conn net.Conn, address string, header http.Header) (status int, early []byte, err error) {
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: header}
	if err := req.Write(conn); err != nil {
		return 0, nil, err
	}
	reader := bufio.NewReader(io.LimitReader(conn, MaxHeaderBytes))
	resp, err := http.ReadResponse(reader, req) //nolint:bodyclose // closing the body would read from the tunnel
	if err != nil {
		return 0, nil, err
	}
	early, err = reader.Peek(reader.Buffered())
	return resp.StatusCode, early, err
}

func findRemedy(status int) string {
	switch {
	case status == http.StatusProxyAuthRequired, status == http.StatusUnauthorized: // tinyproxy's for a wrong password
		return "an administrator has to correct the Secret in --egress-proxy-credentials-dir"
	case status >= http.StatusInternalServerError:
		return "check the URL. If the proxy can't reach that host, add it to --egress-proxy-exceptions"
	}
	return "an administrator has to allow the host and port at the proxy, or add them to --egress-proxy-exceptions"
}

type tunnel struct {
	net.Conn
	reader io.Reader
}

// Read implements net.Conn.
func (t *tunnel) Read(b []byte) (int, error) { return t.reader.Read(b) }
