// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package inbound

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// Each case has a client that holds the whole budget, and another client that needs it.
func TestSlowClientLosesItsMemoryToAWaitingRequest(t *testing.T) {
	const endlessBody = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000000000\r\n\r\nx"
	for name, c := range map[string]struct {
		request string
		then    func(net.Conn)
	}{
		"stops sending": {endlessBody, func(net.Conn) {}},
		"sends just enough to make progress": {endlessBody, func(conn net.Conn) {
			for err := error(nil); err == nil; time.Sleep(5 * time.Millisecond) {
				_, err = conn.Write(make([]byte, progressBytes))
			}
		}},
		"doesn't read the response": {"GET /endless HTTP/1.1\r\nHost: a\r\n\r\n", func(net.Conn) {}},
	} {
		t.Run(name, func(t *testing.T) {
			budget := &Budget{bytes: 1, patience: 100 * time.Millisecond, maxTransferTime: 200 * time.Millisecond}
			reserved := make(chan struct{}, 2)
			address := serve(t, func(w http.ResponseWriter, r *http.Request) {
				err := budget.Reserve(r.Context(), 1)
				reserved <- struct{}{}
				_, _ = io.Copy(io.Discard, r.Body)
				for err == nil && r.URL.Path == "/endless" {
					_, err = w.Write(make([]byte, 1<<20))
				}
			})
			go c.then(dial(t, address, c.request))
			<-reserved
			requireResponse(t, dial(t, address, "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"))
		})
	}
}

func TestRequestThatWaitsForItsHandlerSurvivesAFlood(t *testing.T) {
	started, flooded := make(chan struct{}), make(chan struct{})
	address := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) == "wait" {
			close(started)
			<-flooded
		}
	})
	const request = "POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 4\r\n\r\n%s"
	first := dial(t, address, fmt.Sprintf(request, "wait"))
	<-started
	for range 50 {
		dial(t, address, fmt.Sprintf(request, ""))
	}
	_, _ = io.ReadAll(dial(t, address, fmt.Sprintf(request, "last"))) // the server accepts connections in order
	close(flooded)
	requireResponse(t, first)
}

// serve starts a server with memory for about 20 connections.
func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	limited := Limit(server, listener, 2<<20)
	go func() { _ = server.Serve(limited) }()
	t.Cleanup(func() { _ = server.Close() })
	return listener.Addr().String()
}

func dial(t *testing.T, address, request string) net.Conn {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(conn, request) // the server may close the connection
	return conn
}

func requireResponse(t *testing.T, conn net.Conn) {
	t.Helper()
	if got, err := io.ReadAll(conn); !strings.HasPrefix(string(got), "HTTP/1.1 200") {
		t.Errorf("got %q, %v; want a response", got, err)
	}
}
