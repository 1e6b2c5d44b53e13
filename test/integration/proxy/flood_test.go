// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	// sampleMemoryLimit is the memory limit of the samples in examples/dedup-proxy.
	sampleMemoryLimit = 512 << 20

	// The proxy's default limits.
	maxConnections  = 512
	maxRequestBytes = 12 << 20
)

func TestFloodedProxyStaysUnderItsLimitAndRecovers(t *testing.T) {
	t.Setenv("GOMEMLIMIT", strconv.Itoa(sampleMemoryLimit*9/10)) // as the proxy sets it in a container
	agent := startLargeResponseAgent(t)

	// All connections of a flood share its payload, which keeps the test's own memory small.
	tests := map[string]struct {
		connections int
		header      func(sender int) string
		payload     string
	}{
		"unfinished large bodies without credentials": {
			connections: 50,
			header: func(int) string {
				return fmt.Sprintf("POST /a2a HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n", maxRequestBytes)
			},
			payload: strings.Repeat(" ", maxRequestBytes-1),
		},
		"unfinished large bodies with made-up credentials": {
			connections: 50,
			header:      postHeader("/a2a", maxRequestBytes),
			payload:     strings.Repeat(" ", maxRequestBytes-1),
		},
		"thousands of unfinished bodies": {
			connections: 3000,
			header:      postHeader("/a2a", 11<<20+100<<10),
			payload:     strings.Repeat(" ", 100<<10),
		},
		"unfinished headers of short lines": {
			connections: 1500,
			header:      func(int) string { return "GET / HTTP/1.1\r\n" },
			payload:     joinNumbered("%x:\n", 4000), // just within the header limit
		},
		"messages with a million values": {
			connections: 4,
			header:      postHeader("/a2a", len(sendWithExtraMembers(1_100_000))),
			payload:     sendWithExtraMembers(1_100_000),
		},
		"large responses that stay unread": {
			connections: 30,
			header:      postHeader("/large", len(sendWithExtraMembers(0))),
			payload:     sendWithExtraMembers(0),
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := harness.StartDedupProxy(t, agent, "--store=memory", "--principal=credential", "--principal-key-file", writePrincipalKey(t))

			endFlood := harness.Flood(t, strings.TrimPrefix(proxy.URL, "http://"), tc.connections, func(sender int) []string {
				return []string{tc.header(sender), tc.payload}
			})
			if tc.connections < maxConnections {
				wantServed(t, proxy.URL, textMessage("small-during-flood", "hello"))
			}

			endFlood()
			var senders sync.WaitGroup
			senders.Go(func() { wantServed(t, proxy.URL, textMessage("small", "hello")) })
			senders.Go(func() { wantServed(t, proxy.URL, textMessage("large", strings.Repeat(" ", 1<<20))) })
			senders.Wait()

			peak := proxy.PeakMemory()
			t.Logf("peak memory: %d MiB", peak>>20)
			if peak > sampleMemoryLimit {
				t.Errorf("the proxy took %d MiB, want at most %d MiB", peak>>20, sampleMemoryLimit>>20)
			}
		})
	}
}

// startLargeResponseAgent responds to a message with a small task, or at /large with a task of 30 MiB.
func startLargeResponseAgent(t *testing.T) string {
	t.Helper()

	largeContextID := strings.Repeat("x", 30<<20)
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")

		// The proxy responds to a duplicate with the current task.
		if strings.Contains(string(request), `"GetTask"`) {
			_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":1,"result":{"id":"t","status":{"state":"TASK_STATE_WORKING"}}}`)
			return
		}

		_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":1,"result":{"task":{"id":"t","status":{"state":"TASK_STATE_WORKING"},"contextId":"`)
		if r.URL.Path == "/large" {
			_, _ = io.WriteString(w, largeContextID)
		}
		_, _ = io.WriteString(w, `"}}}`)
	}))
	t.Cleanup(agent.Close)
	return agent.URL
}

// postHeader returns the header of a request in which each sender has a made-up credential.
func postHeader(path string, contentLength int) func(sender int) string {
	return func(sender int) string {
		return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %d\r\nContent-Length: %d\r\n\r\n", path, sender, contentLength)
	}
}

// sendWithExtraMembers returns a JSON-RPC request whose only part has the given number of unknown members.
func sendWithExtraMembers(count int) string {
	part := `{` + joinNumbered(`"%x":0,`, count) + `"text":""}`
	return `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":{"messageId":"m","parts":[` + part + `]}}}`
}

// joinNumbered formats each number below count, and concatenates the results.
func joinNumbered(format string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

// wantServed retries a message until it gets a task. It may be called from any goroutine.
func wantServed(t *testing.T, proxyURL string, msg message) {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()

	for attempt := 1; ; attempt++ {
		got := rpcSend.sendAs(ctx, proxyURL, msg, "honest")
		if got.taskID != "" {
			t.Logf("message %s was served in attempt %d", msg["messageId"], attempt)
			return
		}
		if !got.retryable || ctx.Err() != nil {
			t.Errorf("message %s got %v, want a task", msg["messageId"], got)
			return
		}
	}
}
