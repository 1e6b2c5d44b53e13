// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	"k8s.io/client-go/util/cert"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// inbox has what one receiver accepted.
type inbox struct {
	url      string
	mu       sync.Mutex
	messages []string
}

func (i *inbox) add(message string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.messages = append(i.messages, message)
}

// await returns all messages as soon as there are n.
func (i *inbox) await(t *testing.T, n int) []string {
	t.Helper()
	var messages []string
	harness.Eventually(t, harness.Patience, fmt.Sprint(n, " notifications"), func(context.Context) (bool, string) {
		i.mu.Lock()
		defer i.mu.Unlock()
		messages = slices.Clone(i.messages)
		return len(messages) >= n, fmt.Sprint(messages)
	})
	return messages
}

// at waits for the message with an index, and returns it.
func (i *inbox) at(t *testing.T, index int) string {
	t.Helper()
	return i.await(t, index+1)[index]
}

// require waits for exactly these messages, in any order.
//
// The notifier keeps the order of one namespace. So a test proves that no surplus notification was sent by ending with
// a Delegation named "last", whose notification would follow the surplus one.
func (i *inbox) require(t *testing.T, want ...string) {
	t.Helper()
	got := i.await(t, len(want))

	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("got the notifications %q, want %q", got, want)
	}
}

// checkJSON checks that a message is valid JSON and has the wanted values, by gjson path.
func checkJSON(t *testing.T, message string, want map[string]string) {
	t.Helper()
	if !gjson.Valid(message) {
		t.Fatalf("the message is not valid JSON:\n%s", message)
	}

	for path, wantValue := range want {
		if got := gjson.Get(message, path).String(); got != wantValue {
			t.Errorf("%s = %q, want %q in:\n%s", path, got, wantValue, message)
		}
	}
}

// serve serves HTTP until the test ends, and returns the URL.
func serve(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// startWebhook keeps each notification as NAME/EVENT. If respond isn't nil, it chooses the HTTP status.
func startWebhook(t *testing.T, respond func(r *http.Request, message string) int) *inbox {
	webhook := &inbox{}
	webhook.url = serve(t, func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			ID   string
			Name string
		}
		text, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(text, &body) // an invalid body shows as a wrong message
		message := body.Name + "/" + filepath.Base(body.ID)

		status := http.StatusOK
		if respond != nil {
			status = respond(r, message)
		}
		if status == http.StatusOK {
			webhook.add(message)
		}
		w.WriteHeader(status)
	})
	return webhook
}

// startInternet serves HTTPS for the hosts behind a proxy, since PagerDuty's address can't be configured. It returns
// the environment that leads there.
func startInternet(t *testing.T, handlers map[string]http.HandlerFunc) []string {
	t.Helper()
	hosts := slices.Collect(maps.Keys(handlers))
	chain, key, err := cert.GenerateSelfSignedCertKey(hosts[0], nil, hosts)
	must(t, err)
	pair, err := tls.X509KeyPair(chain, key)
	must(t, err)

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handlers[r.Host](w, r) }))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	t.Cleanup(server.Close)

	proxyURL := serve(t, tunnelTo(server.Listener.Addr().String()))
	return []string{"HTTPS_PROXY=" + proxyURL, "SSL_CERT_FILE=" + writeFile(t, string(chain))}
}

// tunnelTo returns a proxy that connects each CONNECT request to the same address.
func tunnelTo(address string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		downstream, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = downstream.Close() }()

		upstream, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		_, _ = io.WriteString(downstream, "HTTP/1.1 200 OK\r\n\r\n")

		go func() {
			_, _ = io.Copy(upstream, downstream)
			_ = upstream.Close()
		}()
		_, _ = io.Copy(downstream, upstream)
	}
}

// startSMTP returns the port of a mail server.
func startSMTP(t *testing.T, into *inbox) int {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serveSMTP(textproto.NewConn(conn), into)
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

// serveSMTP accepts every command of one session, and keeps the emails.
func serveSMTP(conn *textproto.Conn, into *inbox) {
	defer func() { _ = conn.Close() }()
	_ = conn.PrintfLine("220 ready")

	for {
		line, err := conn.ReadLine()
		if err != nil || line == "QUIT" {
			_ = conn.PrintfLine("221 bye")
			return
		}

		if line == "DATA" {
			_ = conn.PrintfLine("354 go on")
			email, _ := conn.ReadDotBytes()
			into.add(string(email))
		}
		_ = conn.PrintfLine("250 ok")
	}
}
