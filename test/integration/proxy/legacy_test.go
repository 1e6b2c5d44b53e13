// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The outcomes of a blockingAgent, as members of a JSON-RPC response.
const (
	finishedTask = `"result":{"id":"t-1","status":{"state":"completed"}}`
	modelFailure = `"error":{"code":-32603,"message":"the budget is used up","data":{}}`
)

func TestOutcomeOfAbandonedCallSurvivesLeaseAndShutdown(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		status       int
		outcome      string
		wantMentions []string
	}{
		"a task": {
			status:       http.StatusOK,
			outcome:      finishedTask,
			wantMentions: []string{finishedTask},
		},
		"an error": {
			status:       http.StatusBadRequest,
			outcome:      modelFailure,
			wantMentions: []string{"-32603", "the budget is used up", "MESSAGE_OUTCOME_UNKNOWN"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agent := startBlockingAgent(t, tc.status, tc.outcome)
			flags := authoritativeFlags(sqliteStore(t))
			proxy := harness.StartDedupProxy(t, agent.url, flags...)
			abandonCall(t, agent, proxy.URL)

			harness.Throughout(t, 2*lease, "the message in progress", responseMentions(proxy.URL, "MESSAGE_IN_PROGRESS"))

			beginShutdown(t, proxy)
			agent.release()
			proxy.AwaitEnd(harness.Patience)
			if code := proxy.ExitCode(); code != 0 {
				t.Errorf("the proxy exited with code %d, want 0", code)
			}

			successor := harness.StartDedupProxy(t, agent.url, flags...)
			harness.Eventually(t, harness.Patience, "the recorded outcome", responseMentions(successor.URL, tc.wantMentions...))
			agent.wantOneRun(t)
		})
	}
}

// A2A 0.3 lists no tasks, so even --lookup=authoritative can't prove that the agent doesn't have the message.
func TestKilledProxyNeverForwardsLegacyMessageAgain(t *testing.T) {
	t.Parallel()
	agent := startBlockingAgent(t, http.StatusOK, finishedTask)
	flags := authoritativeFlags(sqliteStore(t))
	proxy := harness.StartDedupProxy(t, agent.url, flags...)
	abandonCall(t, agent, proxy.URL)

	proxy.Kill()
	agent.release()

	successor := harness.StartDedupProxy(t, agent.url, flags...)
	harness.Eventually(t, harness.Patience, "an unknown outcome", responseMentions(successor.URL, "MESSAGE_OUTCOME_UNKNOWN"))
	agent.wantOneRun(t)
}

// blockingAgent speaks A2A 0.3 as VoltAgent does: it holds its response until the task ends, and lists no tasks.
type blockingAgent struct {
	url  string
	runs atomic.Int32
	// release ends the task.
	release context.CancelFunc
}

func startBlockingAgent(t *testing.T, status int, outcome string) *blockingAgent {
	t.Helper()

	held, release := context.WithCancel(t.Context())
	agent := &blockingAgent{release: release}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "message/send") {
			agent.runs.Add(1)
			<-held.Done()
		}

		w.WriteHeader(status)
		_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":"1",`+outcome+`}`)
	}))
	t.Cleanup(server.Close)

	agent.url = server.URL
	return agent
}

func (a *blockingAgent) wantOneRun(t *testing.T) {
	t.Helper()
	if runs := a.runs.Load(); runs != 1 {
		t.Errorf("the agent ran %d times, want once", runs)
	}
}

// sendLegacy always sends the same message.
func sendLegacy(ctx context.Context, proxyURL string) result {
	const body = `{"jsonrpc":"2.0","id":"1","method":"message/send","params":{"message":
		{"kind":"message","messageId":"m-1","role":"user","parts":[{"kind":"text","text":"Do it."}]}}}`

	return post(ctx, proxyURL+"/a2a/clerk", http.Header{}, body)
}

// abandonCall sends the message, and disconnects as soon as the agent has it.
func abandonCall(t *testing.T, agent *blockingAgent, proxyURL string) {
	t.Helper()

	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	go sendLegacy(ctx, proxyURL)

	harness.Eventually(t, harness.Patience, "the agent to get the message", func(context.Context) (bool, string) {
		return agent.runs.Load() > 0, "no message"
	})
}

// responseMentions returns a check that repeats the message and looks for the texts in the response.
func responseMentions(proxyURL string, texts ...string) harness.Check {
	return func(ctx context.Context) (bool, string) {
		got := sendLegacy(ctx, proxyURL)
		return got.mentions(texts...), got.String()
	}
}

// beginShutdown sends SIGTERM, and waits until the proxy no longer serves requests.
func beginShutdown(t *testing.T, proxy *harness.DedupProxy) {
	t.Helper()

	proxy.Signal(syscall.SIGTERM)
	harness.Eventually(t, harness.Patience, "the shutdown to begin", func(ctx context.Context) (bool, string) {
		got := sendLegacy(ctx, proxy.URL)
		return got.status != http.StatusOK, got.String()
	})
}
