// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"io"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

func TestWrittenMessageIsCollectedWhileTheAgentHangs(t *testing.T) {
	const size = 8 << 20

	for name, canPush := range map[string]bool{"with a push offer": true, "without a push offer": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := newServedAgent(t, canPush, func(_ http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					<-r.Context().Done()
				})
				token := newToken(t)
				heapBefore := liveHeapBytes()

				var content weak.Pointer[byte]
				var written atomic.Bool
				done := make(chan wire.Result)
				go func() {
					file := make([]byte, size)
					content = weak.Make(&file[0])
					request := &a2a.SendMessageRequest{Message: a2a.NewMessage(a2a.MessageRoleUser, a2a.NewRawPart(file))}
					options := agentclient.SendOptions{OnWritten: func() { written.Store(true) }}
					done <- agent.SendMessage(t.Context(), &v1alpha1.Delegation{}, token, request, agentclient.CallOptions{}, options)
				}()
				synctest.Wait()

				if !written.Load() {
					t.Error("OnWritten wasn't called")
				}
				if growth := liveHeapBytes() - heapBefore; growth > size/2 {
					t.Errorf("the call holds %d bytes, want neither the parts nor the encoded body", growth)
				}
				if content.Value() != nil {
					t.Error("the parts are still reachable")
				}
				if result := <-done; result.Code != wire.CodeTimeout {
					t.Errorf("got %s %s, want the call to hang until its deadline", result.Outcome, result.Code)
				}
			})
		})
	}
}

func TestOnlyRetainedMessageIsResentWithoutPushOffer(t *testing.T) {
	cases := map[string]struct {
		options      agentclient.SendOptions
		wantRequests int32
		wantOutcome  wire.Outcome
	}{
		"retained": {wantRequests: 2, wantOutcome: wire.Refused},
		"dropped":  {options: agentclient.SendOptions{OnWritten: func() {}}, wantRequests: 1, wantOutcome: wire.NotSent},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			agent := newServedAgent(t, true, func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				_, _ = io.WriteString(w, `{"jsonrpc":"2.0","error":{"code":-32003,"message":"no push notifications"}}`)
			})
			request := &a2a.SendMessageRequest{Message: a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart("hello"))}

			got := agent.SendMessage(t.Context(), &v1alpha1.Delegation{}, newToken(t), request, agentclient.CallOptions{}, tc.options)

			if got.Outcome != tc.wantOutcome || requests.Load() != tc.wantRequests {
				t.Errorf("got %s after %d requests, want %s after %d", got.Outcome, requests.Load(), tc.wantOutcome, tc.wantRequests)
			}
			if len(request.Message.Parts) != 1 || request.Config != nil {
				t.Errorf("the caller's request was modified: %+v", request)
			}
		})
	}
}

// newServedAgent returns an Agent whose calls go to an in-memory server.
func newServedAgent(t *testing.T, canPush bool, handler http.HandlerFunc) *Agent {
	t.Helper()
	client, err := agentclient.New(agentclient.Config{
		Network:   agentclient.Network{DialContext: pipe.Serve(t, handler)},
		Interface: v1alpha1.AgentInterface{URL: "http://finance.example.com/a2a"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	pool := New(Config{})
	pool.Push = func(types.UID) *a2a.PushConfig { return &a2a.PushConfig{URL: "http://operator.example.com"} }
	return &Agent{Client: client, pool: pool, state: pool.ensureState(&v1alpha1.RemoteAgent{}), canPush: canPush}
}

func newToken(t *testing.T) record.Token {
	t.Helper()
	d := &v1alpha1.Delegation{}
	d.ResourceVersion = "1"
	attempt := record.Attempt{Number: 1, Holder: "test", Deadline: time.Now().Add(time.Minute), Body: "sha256:0"}
	if err := record.SetJournal(d, record.Journal{Attempt: &attempt}); err != nil {
		t.Fatal(err)
	}

	token, err := record.ConfirmWrite(d, "", attempt)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// liveHeapBytes collects garbage twice, because the buffers in a sync.Pool survive one cycle.
func liveHeapBytes() int64 {
	runtime.GC()
	runtime.GC()

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
