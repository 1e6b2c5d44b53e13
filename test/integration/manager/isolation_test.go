// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestCardsThatNeverArriveHoldUpNoOtherNamespace(t *testing.T) {
	t.Parallel()
	s, other := cluster.Space(t), cluster.Space(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	s.StartManager("--namespaces", s.Namespace+","+other.Namespace)
	url := harness.StartInstantAgent(t, harness.AnswerCompletedTask)
	s.Create(s.RemoteAgent(url).Build())
	s.AwaitAgentReady(harness.AgentName)
	for i := range 40 {
		s.Create(s.RemoteAgent(silent.URL).Named(fmt.Sprint("silent-", i)).Build())
	}
	other.Create(other.RemoteAgent(url).Build(), other.Delegation("d").Build())
	other.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// memoryLimit is the manager's limit in the chart.
const memoryLimit = 512 << 20

// startNeighbors starts one manager for a hostile and an honest namespace. requireUnharmed checks the honest one, and the memory.
func startNeighbors(t *testing.T) (hostile *harness.Space, start func(), requireUnharmed func()) {
	hostile, honest := cluster.Space(t), cluster.Space(t)
	honest.Create(
		honest.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(),
		honest.ConfigMap("input", map[string]string{"file": "text"}),
	)
	var manager *harness.Process
	start = func() { manager = hostile.StartManager("--namespaces", hostile.Namespace+","+honest.Namespace) }
	return hostile, start, func() {
		t.Helper()
		honest.Create(honest.Script("honest", "now size=300000").FileFrom("input", "file").Build())
		honest.AwaitPhase("honest", v1alpha1.PhaseCompleted)
		peak := manager.PeakMemory()
		if t.Logf("peak memory: %d MiB", peak>>20); peak > memoryLimit {
			t.Errorf("the manager took %d MiB", peak>>20)
		}
	}
}

func TestResponsesWithMillionsOfValuesStopNobody(t *testing.T) {
	t.Parallel()
	s, start, requireUnharmed := startNeighbors(t)
	const task = `"result":{"task":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"`
	bombs := []struct {
		name, head, value, tail string
		reason                  v1alpha1.Reason
	}{
		{"error", `"error":{"code":-32602,"message":"no","data":[`, `0,`, `0]}`, v1alpha1.ReasonRejected},
		{"metadata", task + `},"metadata":{"a":[`, `{},`, `{}]}}}`, v1alpha1.ReasonResultMissing},
		{"parts", task + `,"message":{"parts":[`, `"",`, `""]}}}}`, v1alpha1.ReasonResultMissing},
	}
	for _, b := range bombs {
		var packed bytes.Buffer
		packer, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
		_, _ = io.WriteString(packer, `{"jsonrpc":"2.0",`+b.head+strings.Repeat(b.value, 30<<20/len(b.value))+b.tail+`}`)
		_ = packer.Close()
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(packed.Bytes())
		}))
		t.Cleanup(agent.Close)
		s.Create(
			s.RemoteAgent(agent.URL).Named(b.name).Endpoint(agent.URL).
				Lookup(v1alpha1.LookupNone, shortConsistencyDelay).AttemptTimeout(2*time.Minute).Build(),
			s.Delegation(b.name).Agent(b.name).Build(),
		)
	}
	start()
	for _, b := range bombs {
		s.AwaitReason(b.name, b.reason)
	}
	requireUnharmed()
}

func TestBacklogOfLargeMessagesStopsNobody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const count = 15
	s, start, requireUnharmed := startNeighbors(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	agent.Down()
	s.Create(s.RemoteAgent(agent.URL).Endpoint(agent.URL).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		s.ConfigMap("large", map[string]string{"file": strings.Repeat("2026-09-01,4711,12.50\n", 40_000)}))
	for n := range 2 * count {
		d := s.Script(fmt.Sprint("backlog-", n), "now")
		for range 8 {
			d.FileFrom("large", "file")
		}
		if n >= count {
			d.Suspended()
		}
		s.Create(d.Build())
	}
	start()
	for n := range count {
		s.AwaitReason(fmt.Sprint("backlog-", n), v1alpha1.ReasonAgentUnreachable)
		s.AwaitReason(fmt.Sprint("backlog-", count+n), v1alpha1.ReasonSuspended)
	}
	requireUnharmed()
}

// hanging blocks one kind of write to one Delegation until release is closed.
type hanging struct {
	write   harness.Write
	name    string
	reached chan struct{}
	release chan struct{}
	// givenUp is set if the manager canceled a blocked write.
	givenUp atomic.Bool
}

func hang(write harness.Write, name string) *hanging {
	return &hanging{write: write, name: name, reached: make(chan struct{}, 1), release: make(chan struct{})}
}

func (h *hanging) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if write, ok := harness.WriteOf(r); ok && write == h.write && strings.Contains(r.URL.Path+"/", "/delegations/"+h.name+"/") {
			select {
			case h.reached <- struct{}{}:
			default:
			}
			select {
			case <-h.release:
			case <-r.Context().Done():
				h.givenUp.Store(true)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// await waits until a write hangs.
func (h *hanging) await(t *testing.T) {
	t.Helper()
	select {
	case <-h.reached:
	case <-time.After(harness.Patience):
		t.Fatalf("no %+v to %s", h.write, h.name)
	}
}

// A slow write to one Delegation doesn't delay other Delegations.
func TestHangingWriteHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]harness.Write{"journal write": harness.AmendDelegation, "status write": harness.UpdateStatus} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, h := cluster.Space(t), hang(write, "held")
			agent := harness.StartAgent(t)
			s.StartManagerBehind(s.StartAPIProxy(h.around))
			s.Create(s.RemoteAgent(agent.URL).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("held").Build())
			h.await(t)
			s.Create(s.Reconciliation("free").Build())
			s.AwaitPhase("free", v1alpha1.PhaseCompleted)
			if d := s.Get("held"); d.Status.TaskID != "" || h.givenUp.Load() {
				t.Errorf("the write did not hang all the time: %s", harness.Describe(d))
			}
			close(h.release)
			d := s.AwaitPhase("held", v1alpha1.PhaseCompleted)
			if r := agent.Record(d.Spec.MessageID); r.Received != 1 {
				t.Errorf("%s; want it once", r)
			}
		})
	}
}
