// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

// patience limits the wait for something that should happen immediately.
const patience = 30 * time.Second

// startProxy runs the command until the test ends, and returns its URL. The flags override a valid default.
func startProxy(t *testing.T, upstream string, flags ...string) string {
	t.Helper()

	args := append([]string{"--listen=127.0.0.1:0", "--upstream", upstream, "--store=memory", "--principal=anonymous"}, flags...)
	output, stderr := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- run(t.Context(), args, stderr)
		_ = stderr.Close()
	}()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Errorf("the proxy failed: %v", err)
		}
	})

	lines := bufio.NewScanner(output)
	for lines.Scan() {
		if address, ok := strings.CutPrefix(lines.Text(), "listening on "); ok {
			go func() { _, _ = io.Copy(io.Discard, output) }()
			return address
		}
	}

	t.Fatal("the proxy didn't start")
	return ""
}

// unsupportedText is the text that a fakeAgent refuses as an unsupported operation.
const unsupportedText = "unsupported"

// fakeAgent speaks JSON-RPC, and creates a new task for every message.
type fakeAgent struct {
	// onMessage, if set, runs before the agent responds to a message.
	onMessage func()
	tasks     atomic.Int32
}

func (a *fakeAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	request := gjson.ParseBytes(body)
	w.Header().Set("Content-Type", "application/json")

	switch {
	case request.Get("method").Str == "GetTask":
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":7,"result":{"id":%q}}`, request.Get("params.id").Str)
	case request.Get("params.message.parts.0.text").Str == unsupportedText:
		_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":7,"error":{"code":-32004}}`)
	default:
		if a.onMessage != nil {
			a.onMessage()
		}
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":7,"result":{"task":{"id":"t-%d"}}}`, a.tasks.Add(1))
	}
}

func (a *fakeAgent) wantTasks(t *testing.T, want int32) {
	t.Helper()
	if got := a.tasks.Load(); got != want {
		t.Errorf("the agent created %d tasks, want %d", got, want)
	}
}

// serve runs a handler until the test ends, and returns its URL.
func serve(t *testing.T, handler http.Handler) string {
	t.Helper()

	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// client makes requests. The zero value has no credentials.
type client struct {
	transport     http.RoundTripper
	authorization string
}

// send sends a message over JSON-RPC.
func (c client) send(t *testing.T, proxy, messageID, text string) response {
	t.Helper()

	message := fmt.Sprintf(`{"messageId":%q,"role":"ROLE_USER","parts":[{"text":%q}]}`, messageID, text)
	return c.do(t, http.MethodPost, proxy+"/a2a", `{"jsonrpc":"2.0","id":7,"method":"SendMessage","params":{"message":`+message+`}}`)
}

func (c client) do(t *testing.T, method, address, body string) response {
	t.Helper()

	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("A2A-Version", "1.0")
	req.Header.Set("Content-Type", "application/json")
	if c.authorization != "" {
		req.Header.Set("Authorization", c.authorization)
	}

	resp, err := (&http.Client{Transport: c.transport, Timeout: patience}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	data, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response{status: resp.StatusCode, body: string(data)}
}

type response struct {
	status int
	body   string
}

// reason returns the reason of an error that the proxy made.
func (r response) reason() string {
	return gjson.Get(r.body, `error.data.#(domain=="a2a.delegation.dev").reason`).Str
}

func (r response) wantTask(t *testing.T, want string) {
	t.Helper()
	if gjson.Get(r.body, "result.task.id").Str != want {
		t.Errorf("got %+v, want task %s", r, want)
	}
}

// writeFile returns the path of a new file.
func writeFile(t *testing.T, content string) string {
	t.Helper()

	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
