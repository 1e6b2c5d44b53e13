// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package httpserver_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

const (
	connections = 2
	timeout     = time.Second
	get         = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
)

func TestServiceResumesWhenSlowClientsTimeOut(t *testing.T) {
	for name, request := range map[string]string{
		"unfinished header": "GET / HTTP/1.1\r\n",
		"unfinished body":   "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n",
		"unread response":   "GET /endless HTTP/1.1\r\nHost: a\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := startServer(t)
				start := time.Now()
				for range connections {
					send(t, server, request)
				}

				requireResponse(t, send(t, server, get), http.StatusOK)

				if waited := time.Since(start); waited < timeout {
					t.Errorf("a connection above the limit was served after %s, want at least %s", waited, timeout)
				}
			})
		})
	}
}

func TestIdleConnectionsDoNotStarveTheListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := startServer(t)

		for range 3 * connections {
			requireResponse(t, send(t, server, get), http.StatusOK)
		}
	})
}

func TestStreamOutlastsTheTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := send(t, startServer(t), "POST /stream HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")

		if body := requireResponse(t, conn, http.StatusOK); body != "done" {
			t.Errorf("the stream was interrupted after %q", body)
		}
	})
}

func TestRefusalOfOversizedHeadersNamesTheLimit(t *testing.T) {
	tests := map[string]struct {
		fields string
		want   string
	}{
		"too many bytes": {
			fields: "A: " + strings.Repeat("x", 16<<10) + "\r\n",
			want:   "larger than 8 KiB",
		},
		"too many fields": {
			fields: strings.Repeat("A: x\r\n", 201),
			want:   "more than 200 header fields",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := send(t, startServer(t), "GET / HTTP/1.1\r\nHost: a\r\n"+tc.fields+"\r\n")

				body := requireResponse(t, conn, http.StatusRequestHeaderFieldsTooLarge)

				if !strings.Contains(body, tc.want) {
					t.Errorf("the response is %q, want %q in it", body, tc.want)
				}
			})
		})
	}
}

// startServer starts a limited server whose idle connections never time out during a test. It listens in memory, so
// that its timeouts run on virtual time.
func startServer(t *testing.T) *bufconn.Listener {
	t.Helper()
	server := &http.Server{Handler: http.HandlerFunc(respond), ReadTimeout: timeout, IdleTimeout: time.Hour}
	limits := httpserver.Limits{Connections: connections, HeaderBytes: 8 << 10}

	listener := bufconn.Listen(1 << 16)
	limited := httpserver.WithWriteTimeout(httpserver.Limit(server, listener, limits), timeout)
	go func() { _ = server.Serve(limited) }()
	t.Cleanup(func() { _ = server.Shutdown(context.Background()) })
	return listener
}

func respond(w http.ResponseWriter, r *http.Request) {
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
}

// send writes a request to a new connection, which stays open until the test ends.
func send(t *testing.T, server *bufconn.Listener, request string) net.Conn {
	t.Helper()
	const patience = 30 * time.Second
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	conn, err := server.DialContext(ctx)
	if err != nil {
		t.Fatalf("connecting: %v", err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	_ = conn.SetDeadline(time.Now().Add(patience))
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
	body, _ := io.ReadAll(resp.Body) // The caller checks the body if it matters.
	return string(body)
}
