// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package httpserver_test

import (
	"bufio"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

const (
	connections = 2
	timeout     = time.Second
	get         = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
)

// startServer returns the address of a limited server whose idle connections never time out during a test.
func startServer(t *testing.T) string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch r.URL.Path {
		case "/endless":
			_, _ = io.Copy(w, rand.Reader)
		case "/stream":
			_ = http.NewResponseController(w).Flush()
			select {
			case <-time.After(2 * timeout):
				_, _ = io.WriteString(w, "done")
			case <-r.Context().Done():
			}
		}
	}))
	server.Config.ReadTimeout = timeout
	server.Config.IdleTimeout = time.Hour

	limits := httpserver.Limits{Connections: connections, HeaderBytes: 8 << 10}
	server.Listener = httpserver.WithWriteTimeout(httpserver.Limit(server.Config, server.Listener, limits), timeout)
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// send writes a request to a new connection, which stays open until the test ends.
func send(t *testing.T, address, request string) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := io.WriteString(conn, request); err != nil {
		t.Fatal(err)
	}
	return conn
}

// requireResponse checks the status of the response and returns its body.
func requireResponse(t *testing.T, conn net.Conn, status int) string {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode != status {
		t.Fatalf("status %d, want %d", resp.StatusCode, status)
	}
	body, _ := io.ReadAll(resp.Body) // A rejection may end with a connection reset.
	return string(body)
}

func TestServiceResumesWhenSlowClientsTimeOut(t *testing.T) {
	for name, request := range map[string]string{
		"unfinished header": "GET / HTTP/1.1\r\n",
		"unfinished body":   "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n",
		"unread response":   "GET /endless HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := startServer(t)
			start := time.Now()
			for range connections {
				send(t, address, request)
			}

			requireResponse(t, send(t, address, get), http.StatusOK)
			if waited := time.Since(start); waited < timeout {
				t.Errorf("a connection above the limit was served after only %s", waited)
			}
		})
	}
}

func TestIdleConnectionsDoNotStarveTheListener(t *testing.T) {
	address := startServer(t)
	for range 3 * connections {
		requireResponse(t, send(t, address, get), http.StatusOK)
	}
}

func TestStreamOutlastsTheTimeouts(t *testing.T) {
	conn := send(t, startServer(t), "POST /stream HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
	if body := requireResponse(t, conn, http.StatusOK); body != "done" {
		t.Errorf("the stream was interrupted after %q", body)
	}
}

func TestOversizedHeadersAreRejected(t *testing.T) {
	for name, fields := range map[string]string{
		"too many bytes":  "A: " + strings.Repeat("x", 16<<10) + "\r\n",
		"too many fields": strings.Repeat("A: x\r\n", 201),
	} {
		t.Run(name, func(t *testing.T) {
			conn := send(t, startServer(t), "GET / HTTP/1.1\r\nHost: a\r\n"+fields+"\r\n")
			requireResponse(t, conn, http.StatusRequestHeaderFieldsTooLarge)
		})
	}
}
