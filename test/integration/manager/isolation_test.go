// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestCardsThatNeverArriveHoldUpNoOtherNamespace(t *testing.T) {
	t.Parallel()
	hostile := cluster.Space(t)
	honest := cluster.Space(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	hostile.StartManager("--namespaces", hostile.Namespace+","+honest.Namespace)
	agentURL := harness.StartInstantAgent(t, harness.AnswerCompletedTask)
	hostile.Create(hostile.RemoteAgent(agentURL).Build())
	hostile.AwaitAgentReady(harness.AgentName) // so the manager is running

	for i := range 40 {
		hostile.Create(hostile.RemoteAgent(silent.URL).Named(fmt.Sprint("silent-", i)).Build())
	}
	honest.Create(honest.RemoteAgent(agentURL).Build(), honest.Delegation("d").Build())

	honest.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

func TestResponsesWithMillionsOfValuesStopNobody(t *testing.T) {
	t.Parallel()
	const (
		size          = 30 << 20
		unclosedState = `"result":{"task":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"`
	)
	// Each response consists of the prefix, millions of copies of the value, and the suffix.
	responses := map[string]struct {
		prefix     string
		value      string
		suffix     string
		wantReason v1alpha1.Reason
	}{
		"error": {
			prefix:     `"error":{"code":-32602,"message":"no","data":[`,
			value:      `0,`,
			suffix:     `0]}`,
			wantReason: v1alpha1.ReasonRejected,
		},
		"metadata": {
			prefix:     unclosedState + `},"metadata":{"a":[`,
			value:      `{},`,
			suffix:     `{}]}}}`,
			wantReason: v1alpha1.ReasonResultMissing,
		},
		"parts": {
			prefix:     unclosedState + `,"message":{"parts":[`,
			value:      `"",`,
			suffix:     `""]}}}}`,
			wantReason: v1alpha1.ReasonResultMissing,
		},
	}
	s, startManager, requireUnharmed := startNeighbors(t)
	for name, response := range responses {
		values := strings.Repeat(response.value, size/len(response.value))
		url := serveCompressedResponse(t, `{"jsonrpc":"2.0",`+response.prefix+values+response.suffix+`}`)
		s.Create(
			s.RemoteAgent(url).Named(name).Endpoint(url).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).AttemptTimeout(2*time.Minute).Build(),
			s.Delegation(name).Agent(name).Build(),
		)
	}

	startManager()

	for name, response := range responses {
		s.AwaitReason(name, response.wantReason)
	}
	requireUnharmed()
}

func TestBacklogOfLargeMessagesStopsNobody(t *testing.T) {
	t.Parallel()
	const jobsPerKind = 15
	s, startManager, requireUnharmed := startNeighbors(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	agent.Down()
	s.Create(
		s.RemoteAgent(agent.URL).Endpoint(agent.URL).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		s.ConfigMap("large", map[string]string{"file": strings.Repeat("2026-09-01,4711,12.50\n", 40_000)}),
	)

	largeJob := func(name string) *harness.DelegationBuilder {
		job := s.Script(name, "now")
		for range 8 {
			job.FileFrom("large", "file")
		}
		return job
	}
	for n := range jobsPerKind {
		s.Create(largeJob(fmt.Sprint("waiting-", n)).Build(), largeJob(fmt.Sprint("suspended-", n)).Suspended().Build())
	}

	startManager()

	// The messages are built one at a time and in any order, so a wait for a particular job could span all of them.
	for n := range jobsPerKind {
		awaitJobsWithReason(t, s, n+1, v1alpha1.ReasonAgentUnreachable)
	}
	awaitJobsWithReason(t, s, jobsPerKind, v1alpha1.ReasonSuspended)
	requireUnharmed()
}

func awaitJobsWithReason(t *testing.T, s *harness.Space, want int, reason v1alpha1.Reason) {
	t.Helper()

	harness.Eventually(t, harness.Patience, fmt.Sprintf("%d jobs with reason %s", want, reason), func(ctx context.Context) (bool, string) {
		var list v1alpha1.DelegationList
		if err := s.Client.List(ctx, &list, client.InNamespace(s.Namespace)); err != nil {
			return false, err.Error()
		}

		got := 0
		for i := range list.Items {
			if list.Items[i].Status.Reason() == reason {
				got++
			}
		}
		return got >= want, fmt.Sprint(got, " jobs")
	})
}

func TestHangingWriteHoldsUpNoOtherDelegation(t *testing.T) {
	t.Parallel()
	tests := map[string]harness.Write{
		"journal write": harness.AmendDelegation,
		"status write":  harness.UpdateStatus,
	}
	for name, write := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t)
			blocker := newWriteBlocker(write, "held")
			s.StartManagerBehind(s.StartAPIProxy(blocker.around))
			s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(harness.Patience).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("held").Build())
			blocker.awaitBlocked(t)

			s.Create(s.Reconciliation("free").Build())

			s.AwaitPhase("free", v1alpha1.PhaseCompleted)
			if held := s.Get("held"); held.Status.TaskID != "" {
				t.Errorf("%s; want no task while the write hangs", harness.Describe(held))
			}
			if blocker.abandoned.Load() {
				t.Error("the manager gave the write up; want it to hang until the other Delegation is Completed")
			}

			blocker.release()

			held := s.AwaitPhase("held", v1alpha1.PhaseCompleted)
			if record := agent.Record(held.Spec.MessageID); record.Received != 1 {
				t.Errorf("%s; want it received once", record)
			}
		})
	}
}

// memoryLimit is the manager's limit in the chart.
const memoryLimit = 512 << 20

// startNeighbors prepares a hostile and an honest namespace. startManager starts one manager for both. requireUnharmed
// checks that a job in the honest namespace completes, and that the manager has stayed within its memory limit.
func startNeighbors(t *testing.T) (hostile *harness.Space, startManager, requireUnharmed func()) {
	t.Helper()
	hostile = cluster.Space(t)
	honest := cluster.Space(t)
	honestAgent := harness.StartScriptedAgent(t, harness.Switches{})
	honest.Create(honest.RemoteAgent(honestAgent.URL).Build(), honest.ConfigMap("input", map[string]string{"file": "text"}))

	var manager *harness.Process
	startManager = func() {
		manager = hostile.StartManager("--namespaces", hostile.Namespace+","+honest.Namespace)
	}

	requireUnharmed = func() {
		t.Helper()
		honest.Create(honest.Script("honest", "now size=300000").FileFrom("input", "file").Build())
		honest.AwaitPhase("honest", v1alpha1.PhaseCompleted)

		peak := manager.PeakMemory()
		t.Logf("peak memory: %d MiB", peak>>20)
		if peak > memoryLimit {
			t.Errorf("the manager used %d MiB; want at most %d", peak>>20, memoryLimit>>20)
		}
	}
	return hostile, startManager, requireUnharmed
}

// serveCompressedResponse responds to every request with the body in gzip encoding, and returns the URL.
func serveCompressedResponse(t *testing.T, body string) string {
	t.Helper()
	var compressed bytes.Buffer
	writer, err := gzip.NewWriterLevel(&compressed, gzip.BestSpeed)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(writer, body) // writes to a buffer don't fail
	_ = writer.Close()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(compressed.Bytes())
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// writeBlocker blocks one kind of write to one Delegation until it is released.
type writeBlocker struct {
	write      harness.Write
	delegation string

	blockedOnce sync.Once
	blocked     chan struct{}
	released    chan struct{}
	// abandoned is true if the manager canceled a blocked write.
	abandoned atomic.Bool
}

func newWriteBlocker(write harness.Write, delegation string) *writeBlocker {
	return &writeBlocker{
		write:      write,
		delegation: delegation,
		blocked:    make(chan struct{}),
		released:   make(chan struct{}),
	}
}

func (b *writeBlocker) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !b.matches(r) {
			next.ServeHTTP(w, r)
			return
		}

		b.blockedOnce.Do(func() { close(b.blocked) })
		select {
		case <-b.released:
			next.ServeHTTP(w, r)
		case <-r.Context().Done():
			b.abandoned.Store(true)
		}
	})
}

func (b *writeBlocker) matches(r *http.Request) bool {
	write, isWrite := harness.WriteOf(r)
	isForDelegation := strings.Contains(r.URL.Path+"/", "/delegations/"+b.delegation+"/")
	return isWrite && write == b.write && isForDelegation
}

func (b *writeBlocker) awaitBlocked(t *testing.T) {
	t.Helper()
	harness.AwaitClosed(t, b.blocked, fmt.Sprintf("the write %+v to %s", b.write, b.delegation))
}

func (b *writeBlocker) release() { close(b.released) }
