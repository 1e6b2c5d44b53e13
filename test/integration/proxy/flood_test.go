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
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// sampleLimit is the memory limit of the samples in examples/dedup-proxy.
const sampleLimit = 512 << 20

// maxConnections is the proxy's connection limit.
const maxConnections = 512

// startLargeAgent serves a small task, or below /large a task of 30 MiB.
func startLargeAgent(t *testing.T) string {
	t.Helper()
	large := strings.Repeat("x", 30<<20)
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		if strings.Contains(string(request), `"GetTask"`) { // the proxy responds to a repeated message with the current task
			_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":1,"result":{"id":"t","status":{"state":"TASK_STATE_WORKING"}}}`)
			return
		}
		_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":1,"result":{"task":{"id":"t","status":{"state":"TASK_STATE_WORKING"},"contextId":"`)
		if r.URL.Path == "/large" {
			_, _ = io.WriteString(w, large)
		}
		_, _ = io.WriteString(w, `"}}}`)
	}))
	t.Cleanup(agent.Close)
	return agent.URL
}

// post returns a request with a made-up credential. It declares missing more bytes than it has.
func post(path string, sender int, body string, missing int) []string {
	const header = "POST %s HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer %d\r\nContent-Length: %d\r\n\r\n"
	return []string{fmt.Sprintf(header, path, sender, len(body)+missing), body}
}

func sendWithPart(part string) string {
	return `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":{"messageId":"m","parts":[` + part + `]}}}`
}

func joinNumbered(format string, count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func TestFloodedProxyStaysUnderItsLimitAndRecovers(t *testing.T) {
	t.Setenv("GOMEMLIMIT", fmt.Sprint(sampleLimit*9/10)) // as the proxy sets it in a container
	agent, key := startLargeAgent(t), filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	spaces, shortLines := strings.Repeat(" ", 12<<20-1), joinNumbered("%x:\n", 4000) // just within the header limit
	millionValues := sendWithPart(`{` + joinNumbered(`"%x":0,`, 1_100_000) + `"text":""}`)
	for _, flood := range []struct {
		name    string
		count   int
		request func(sender int) []string
	}{
		{"unfinished large bodies without credentials", 50, func(int) []string {
			return []string{"POST /a2a HTTP/1.1\r\nHost: a\r\nContent-Length: 12582912\r\n\r\n", spaces}
		}},
		{"unfinished large bodies with made-up credentials", 50, func(i int) []string { return post("/a2a", i, spaces, 1) }},
		{"thousands of unfinished bodies", 3000, func(i int) []string { return post("/a2a", i, spaces[:100<<10], 11<<20) }},
		{"unfinished headers of short lines", 1500, func(int) []string { return []string{"GET / HTTP/1.1\r\n", shortLines} }},
		{"messages with a million values", 4, func(i int) []string { return post("/a2a", i, millionValues, 0) }},
		{"large responses that stay unread", 30, func(i int) []string { return post("/large", i, sendWithPart(`{"text":""}`), 0) }},
	} {
		t.Run(flood.name, func(t *testing.T) {
			proxy := harness.StartDedupProxy(t, agent, "--store=memory", "--principal=credential", "--principal-key-file="+key)
			disconnect := harness.Flood(t, strings.TrimPrefix(proxy.URL, "http://"), flood.count, flood.request)
			if flood.count < maxConnections {
				requireServed(t, proxy.URL, words("small-during-flood", "hello"))
			}

			disconnect()
			var senders sync.WaitGroup
			for id, text := range map[string]string{"small": "hello", "large": spaces[:1<<20]} {
				senders.Go(func() { requireServed(t, proxy.URL, words(id, text)) })
			}
			senders.Wait()
			peak := proxy.PeakMemory()
			if t.Logf("peak memory: %d MiB", peak>>20); peak > sampleLimit {
				t.Errorf("the proxy took more than %d MiB", sampleLimit>>20)
			}
		})
	}
}

func requireServed(t *testing.T, proxy string, m message) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	defer cancel()
	got := answer{again: true}
	for attempt := 1; got.again && ctx.Err() == nil; attempt++ {
		if got = ways[0].send(ctx, proxy, m, "Authorization", "Bearer honest"); got.task != "" {
			t.Logf("message %s was served in attempt %d", m["messageId"], attempt)
			return
		}
	}
	t.Errorf("message %s wasn't served: %s", m["messageId"], got.said)
}
