// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"io"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

// Whether the agent of newServedAgent supports push notifications.
const (
	supportsPush = true
	lacksPush    = false
)

func TestWrittenMessageIsCollectedWhileTheAgentHangs(t *testing.T) {
	const size = 8 << 20

	synctest.Test(t, func(t *testing.T) {
		agent := newServedAgent(t, lacksPush, func(_ http.ResponseWriter, r *http.Request) {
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
			done <- agent.Client.SendMessage(t.Context(), token, request, options)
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

		result := <-done
		if result.Code != wire.CodeTimeout {
			t.Errorf("got %s %s, want the call to hang until its deadline", result.Outcome, result.Code)
		}
	})
}

func TestOfferAfterAFailedPushRegistration(t *testing.T) {
	tests := map[string]struct {
		rpcError  string
		wantOffer bool
	}{
		"an agent without push notifications gets none": {
			rpcError: `{"code":-32003,"message":"no push notifications"}`,
		},
		"an agent that screens out the URL gets none": {
			rpcError: `{"code":-32602,"message":"Invalid push notification URL"}`, // the Python SDK 1.4.1
		},
		"an agent that has lost the task gets another": {
			rpcError:  `{"code":-32001,"message":"no such task"}`,
			wantOffer: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := newServedAgent(t, supportsPush, func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, `{"jsonrpc":"2.0","error":`+tc.rpcError+`}`)
			})
			agent.pool.Polls = &polls.Planner{}
			job := &v1alpha1.Delegation{Status: v1alpha1.DelegationStatus{TaskID: "t-1"}}

			agent.CreatePushConfig(t.Context(), job, nil)

			if got := agent.OffersPush(job); got != tc.wantOffer {
				t.Errorf("OffersPush() = %t, want %t", got, tc.wantOffer)
			}
		})
	}
}

func TestAgentThatRefusedPush(t *testing.T) {
	tests := map[string]struct {
		change    func(*v1alpha1.RemoteAgent)
		wantOffer bool
	}{
		"gets no further offer": {
			change: func(*v1alpha1.RemoteAgent) {},
		},
		"gets an offer when its card changes": {
			change:    func(ra *v1alpha1.RemoteAgent) { ra.Status.Card.Version = "1.0.1" },
			wantOffer: true,
		},
		"gets an offer when its RemoteAgent is recreated": {
			change:    func(ra *v1alpha1.RemoteAgent) { ra.UID = "uid-2" },
			wantOffer: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{UID: "uid-1", Generation: 1}}
			ra.Spec.Updates.Mode = v1alpha1.UpdatesAuto
			ra.Status.Card = &v1alpha1.CardStatus{PushNotifications: true, Version: "1.0.0"}
			pool := New(Config{})
			agent, _ := pool.connectTo(t.Context(), ra, &v1alpha1.Delegation{})
			agent.recordRefusedPush(t.Context(), wire.CodePushNotSupported)

			tc.change(ra)
			agent, _ = pool.connectTo(t.Context(), ra, &v1alpha1.Delegation{})

			if agent.canPush != tc.wantOffer {
				t.Errorf("canPush = %t, want %t", agent.canPush, tc.wantOffer)
			}
		})
	}
}

// A ping that began before a caller asked says nothing about the agent now.
func TestCallersShareOnlyPingsThatBeginAfterTheyAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The agent takes a second to respond. It is up for the first ping, and down afterward.
		var pings atomic.Int32
		agent := newServedAgent(t, lacksPush, func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(time.Second)
			number := pings.Add(1)
			if number > 1 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})
		agent.pool.Clock = clock.RealClock{}

		foundUp := make([]bool, 5)
		var callers sync.WaitGroup
		for i := range foundUp {
			callers.Go(func() {
				result := agent.Ping(t.Context(), agentclient.CallOptions{})
				foundUp[i] = result.ServerResponded()
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()

		if diff := cmp.Diff([]bool{true, false, false, false, false}, foundUp); diff != "" {
			t.Errorf("callers that found the agent up (-want +got):\n%s", diff)
		}
		if got := pings.Load(); got != 2 {
			t.Errorf("got %d pings, want one for the first caller and one for all others", got)
		}
	})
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
