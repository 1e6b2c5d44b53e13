// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"context"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestExecutorThatFailsBeforeItsFirstEventRunsOnce(t *testing.T) {
	failures := map[string]func() error{
		"an error":          func() error { return errBroken },
		"an internal error": func() error { return a2a.ErrInternalError },
		"a parse error":     func() error { return a2a.ErrParseError },
		"a panic":           func() error { panic("no receipt") },
	}
	for name, fail := range failures {
		for store, tracked := range map[string]bool{"tracked": true, "untracked": false} {
			t.Run(name+"/"+store, func(t *testing.T) {
				var payments atomic.Int32
				url := serveExecutor(t, tracked, func() error {
					payments.Add(1)
					return fail()
				})
				postMessage(t, url)

				for range 2 {
					if got := postMessage(t, url); !strings.Contains(got, dedup.ReasonOutcomeUnknown) {
						t.Errorf("a later copy got %.200s, want the reason %s", got, dedup.ReasonOutcomeUnknown)
					}
				}

				if got := payments.Load(); got != 1 {
					t.Errorf("the agent paid %d times, want 1", got)
				}
			})
		}
	}
}

// serveExecutor serves an agent on JSON-RPC whose executor yields only the error of work.
func serveExecutor(t *testing.T, tracked bool, work func() error) (url string) {
	t.Helper()

	table := &dedup.Table{Store: dedup.NewMemory()}
	var tasks taskstore.Store = taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: dedup.SingleCaller})
	if tracked {
		tasks = table.Track(tasks)
	}

	executor := a2asrv.AgentExecutorFunc(func(context.Context, *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) { yield(nil, work()) }
	})
	sdk := a2asrv.NewHandler(executor, a2asrv.WithTaskStore(tasks))
	server := httptest.NewServer(a2asrv.NewJSONRPCHandler(dedup.Handler(sdk, table, dedup.SingleCaller)))
	t.Cleanup(server.Close)

	return server.URL
}

// postMessage always sends the same message, and returns the response's body.
func postMessage(t *testing.T, url string) string {
	t.Helper()

	const request = `{"jsonrpc": "2.0", "id": 1, "method": "SendMessage",
		"params": {"message": {"messageId": "m", "role": "ROLE_USER", "parts": [{"text": "pay"}]}}}`
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(request))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("A2A-Version", "1.0")

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestTakeoverDoesNotRepeatWorkThatPrecedesTheTask(t *testing.T) {
	tests := map[string]struct {
		interrupt func(*testAgent)
	}{
		"the first copy stops before it plans its task": {
			interrupt: func(agent *testAgent) {
				agent.onStart = func() error {
					agent.effects.Add(1)
					time.Sleep(2 * dedup.DefaultLease)
					return errBroken
				}
			},
		},
		"the first copy stops while it stores its task": {
			interrupt: func(agent *testAgent) {
				agent.tasks.delayNextCreate(2 * dedup.DefaultLease)
				agent.onStart = func() error {
					agent.effects.Add(1)
					return nil
				}
			},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := newAgentThatMayWorkFirst()
				agent.table.Store = storeWithoutRenewals{Store: agent.table.Store}
				tc.interrupt(agent)
				go func() { _, _ = agent.SendMessage(asUser("ann"), newRequest("m")) }()

				time.Sleep(dedup.DefaultLease + time.Second)

				agent.wantError(t, newRequest("m"), dedup.ErrOutcomeUnknown)
				agent.wantEffects(t, 1)
				time.Sleep(dedup.DefaultLease) // the first copy ends
			})
		})
	}
}

func TestTakeoverDoesNotRepeatAReplyThatTheSDKDidNotStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The SDK doesn't store a reply whose id is in the history. Another tenant gives that id a new row.
		agent := newAgent()
		agent.table.Store = storeWithoutRenewals{Store: agent.table.Store}
		task := agent.wantAccepted(t, newTenantRequest("m", "other"))
		agent.onStart = func() error {
			agent.effects.Add(1)
			time.Sleep(2 * dedup.DefaultLease)
			return errBroken
		}
		go func() { _, _ = agent.SendMessage(asUser("ann"), newReply("m", task)) }()
		time.Sleep(dedup.DefaultLease + time.Second)
		synctest.Wait()

		// A new handler doesn't know the first copy's execution, as after a restart.
		agent.useSDKOptions(a2asrv.WithTaskStore(agent.table.Track(agent.tasks)), dedup.WithDurableReplies())
		agent.wantAccepted(t, newReply("m", task))

		agent.wantEffects(t, 2)        // the first message and the reply
		time.Sleep(dedup.DefaultLease) // the first copy ends
	})
}
