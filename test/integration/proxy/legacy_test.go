// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// holdingAgent speaks A2A 0.3 as VoltAgent does: it holds its response until the task ends, and lists no tasks.
type holdingAgent struct {
	url     string
	runs    atomic.Int32
	release context.CancelFunc
}

const (
	finishedTask = `"result":{"id":"t-1","status":{"state":"completed"}}`
	modelFailure = `"error":{"code":-32603,"message":"the budget is used up","data":{}}`
)

func startHoldingAgent(t *testing.T, status int, outcome string) *holdingAgent {
	t.Helper()
	held, release := context.WithCancel(t.Context())
	a := &holdingAgent{release: release}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "message/send") {
			a.runs.Add(1)
			<-held.Done()
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, `{"jsonrpc":"2.0","id":"1",`+outcome+`}`)
	}))
	t.Cleanup(server.Close)
	a.url = server.URL
	return a
}

func sendLegacy(ctx context.Context, proxy string) answer {
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, proxy+"/a2a/clerk", strings.NewReader(`{"jsonrpc":"2.0","id":"1",
		"method":"message/send","params":{"message":{"kind":"message","messageId":"m-1","role":"user",
		"parts":[{"kind":"text","text":"Do it."}]}}}`))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return answer{again: true, said: err.Error()}
	}
	defer func() { _ = resp.Body.Close() }()
	return read(resp)
}

// abandonCall sends the message, and leaves as soon as the agent has it.
func (a *holdingAgent) abandonCall(t *testing.T, proxy string) {
	t.Helper()
	ctx, abandon := context.WithCancel(t.Context())
	defer abandon()
	go sendLegacy(ctx, proxy)
	harness.Eventually(t, harness.Patience, "the message at the agent", func(context.Context) (bool, string) { return a.runs.Load() > 0, "" })
}

// awaitResponse replays the message until a response has the texts, and requires that the agent ran once.
func (a *holdingAgent) awaitResponse(t *testing.T, proxy string, texts ...string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, strings.Join(texts, " and "), func(ctx context.Context) (bool, string) {
		got := sendLegacy(ctx, proxy)
		return contains(got.said, texts...), got.said
	})
	if runs := a.runs.Load(); runs != 1 {
		t.Errorf("the agent ran %d times", runs)
	}
}

func TestOutcomeOfAbandonedCallSurvivesLeaseAndShutdown(t *testing.T) {
	for _, test := range []struct {
		name, outcome string
		status        int
		want          []string
	}{
		{"task", finishedTask, 200, []string{finishedTask}},
		{"error", modelFailure, 400, []string{"-32603", "the budget is used up", "MESSAGE_OUTCOME_UNKNOWN"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			a, flags := startHoldingAgent(t, test.status, test.outcome), promised("sqlite:"+filepath.Join(t.TempDir(), "messages.db"))
			proxy := harness.StartDedupProxy(t, a.url, flags...)
			a.abandonCall(t, proxy.URL)
			time.Sleep(2 * lease) // the call outlasts its first lease
			a.awaitResponse(t, proxy.URL, "MESSAGE_IN_PROGRESS")
			go func() { // the agent finishes after the shutdown has begun
				for t.Context().Err() == nil && strings.HasPrefix(sendLegacy(t.Context(), proxy.URL).said, "200") {
					time.Sleep(10 * time.Millisecond)
				}
				a.release()
			}()
			proxy.Stop()
			a.awaitResponse(t, harness.StartDedupProxy(t, a.url, flags...).URL, test.want...)
		})
	}
}

// A2A 0.3 lists no tasks, so even --lookup=authoritative can't prove that the agent doesn't have the message.
func TestKilledProxyNeverForwardsLegacyMessageAgain(t *testing.T) {
	t.Parallel()
	a, flags := startHoldingAgent(t, 200, finishedTask), promised("sqlite:"+filepath.Join(t.TempDir(), "messages.db"))
	proxy := harness.StartDedupProxy(t, a.url, flags...)
	a.abandonCall(t, proxy.URL)
	proxy.Kill()
	a.release()
	a.awaitResponse(t, harness.StartDedupProxy(t, a.url, flags...).URL, "MESSAGE_OUTCOME_UNKNOWN")
}
