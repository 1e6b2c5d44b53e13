// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const pythonExampleDirectory = "examples/python"

const (
	refundPath = "/orders/17/refunded"
	notifyPath = "/orders/17/notified"
)

// TestPythonExample checks what examples/python/README.md says.
func TestPythonExample(t *testing.T) {
	requireAgent(t, pythonExampleDirectory)

	t.Run("an approval books once", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.Create(e.job().Build())

		e.approve("approval")

		e.awaitRefund()
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), 1)
	})

	t.Run("only the word approve alone refunds", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.Create(e.Message("prefix", "Refund order 17").Build())
		e.Create(e.Message("condition", "Refund order 18").Build())

		e.Create(e.Reply("on-leave", "prefix", "Approver is on leave, do not pay").Build())
		e.Create(e.Reply("only-half", "condition", "approve").Data(`{"percent": 50}`).Build())

		e.AwaitPhase("prefix", v1alpha1.PhaseCompleted)
		e.AwaitPhase("condition", v1alpha1.PhaseCompleted)
		assert.Equal(t, "bookings", e.shop.bookings(), map[string]int{})
	})

	t.Run("lost responses repeat no call", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)

		e.Create(e.job().MessageID("m-lost-request").Build())
		e.approve("m-lost-approval")

		e.awaitRefund()
		e.AwaitPhase("m-lost-approval", v1alpha1.PhaseCompleted)
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), 1)
	})

	t.Run("an open question survives a kill", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.Create(e.job().Build())
		e.AwaitPhase("refund", v1alpha1.PhaseInputRequired)

		e.killAndRestart()
		e.awaitListening()
		e.approve("approval")

		assert.Same(t, "questions", len(e.awaitRefund().Status.Questions), 1)
	})

	t.Run("a task that is killed after the refund resumes and books once", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.shop.disrupt(refundPath, 1, neverRespond)
		e.Create(e.job().Build())
		e.approve("approval")

		e.awaitCalls(refundPath, 1)
		e.killAndRestart()

		e.awaitRefund()
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), 2)
	})

	t.Run("a resumed task doesn't repeat a call that has returned", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.shop.disrupt(notifyPath, 1, neverRespond)
		e.Create(e.job().Build())
		e.approve("approval")

		e.awaitCalls(notifyPath, 1)
		e.killAndRestart()

		e.awaitRefund()
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), 1)
	})

	t.Run("a kill in a tool without the mark fails the task, and leaves the call in doubt", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.shop.disrupt(refundPath, 1, neverRespond)
		e.Create(e.job().Build())
		e.approve("approval")

		e.awaitCalls(refundPath, 1)
		e.program = filepath.Join(harness.Root(t), "test/interop/testdata/unmark_tools.py")
		e.killAndRestart()

		d := e.AwaitPhase("refund", v1alpha1.PhaseFailed)
		assert.Equal(t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "refund", InDoubt: 1}})
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), 1)
	})

	t.Run("a retry after an error books once", func(t *testing.T) {
		t.Parallel()
		e := startPythonExample(t)
		e.shop.disrupt(notifyPath, 1, respondUnavailable)
		job := e.job().Retry(1, time.Second).Build()
		job.Spec.SafeToRepeat = true
		e.Create(job)

		e.approve("approval")
		e.Await("refund", "to be retried", func(d *v1alpha1.Delegation) bool { return len(d.Status.RetryHistory) == 1 })
		e.approve("second-approval")

		e.awaitRefund()
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), 2)
	})

	t.Run("a task that keeps killing the agent fails", func(t *testing.T) {
		t.Parallel()
		const maxRuns = 5
		e := startPythonExample(t)
		e.shop.disrupt(refundPath, maxRuns, neverRespond)
		e.Create(e.job().Build())
		e.approve("approval")

		for run := 1; run <= maxRuns; run++ {
			e.awaitCalls(refundPath, run)
			e.killAndRestart()
		}

		d := e.AwaitPhase("refund", v1alpha1.PhaseFailed)
		assert.Contains(t, "message", harness.Ready(d).Message, "interrupted 5 times")
		assert.Same(t, "refund calls", e.shop.callsTo(refundPath), maxRuns)
		assert.Equal(t, "bookings", e.shop.bookings(), map[string]int{refundPath: 1})
	})
}

// pythonExample is examples/python. A relay in front of it loses marked responses.
type pythonExample struct {
	*harness.Space
	t        *testing.T
	shop     *keyedShop
	address  string
	database string
	// program is the example, or a program of testdata that alters it.
	program string
	agent   *harness.Process
	relay   *harness.Relay
}

func startPythonExample(t *testing.T) *pythonExample {
	t.Helper()

	e := &pythonExample{
		Space:    cluster.Space(t),
		t:        t,
		shop:     startKeyedShop(t),
		address:  harness.FreeAddress(t),
		database: filepath.Join(t.TempDir(), "tasks.db"),
		program:  filepath.Join(harness.Root(t), pythonExampleDirectory, "agent.py"),
	}
	e.relay = harness.StartRelay(t, "http://"+e.address, nil, loseFirst())
	e.startAgent()
	e.awaitListening()

	e.StartManager()
	e.Create(e.RemoteAgent(e.relay.URL).Build())
	return e
}

func (e *pythonExample) startAgent() {
	e.t.Helper()

	example := filepath.Join(harness.Root(e.t), pythonExampleDirectory, "agent.py")
	e.agent = startProgram(e.t, pythonOf(e.t, pythonExampleDirectory), e.program, e.address,
		"AGENT="+example, "PUBLIC_URL="+e.relay.URL, "DATABASE="+e.database, "SHOP_URL="+e.shop.url)
}

func (e *pythonExample) awaitListening() {
	e.t.Helper()
	awaitPort(e.t, e.agent, e.address)
}

func (e *pythonExample) killAndRestart() {
	e.t.Helper()
	e.agent.Kill()
	e.startAgent()
}

func (e *pythonExample) job() *harness.DelegationBuilder {
	return e.Message("refund", "Refund order 17")
}

// approve waits for the job's question, and creates a reply with id as its name and messageId.
func (e *pythonExample) approve(id string) {
	e.t.Helper()
	e.AwaitPhase("refund", v1alpha1.PhaseInputRequired)
	e.Create(e.Reply(id, "refund", "approve").MessageID(id).Build())
}

func (e *pythonExample) awaitCalls(path string, want int) {
	e.t.Helper()
	harness.Eventually(e.t, harness.Patience, fmt.Sprintf("call %d of %s", want, path), func(context.Context) (bool, string) {
		got := e.shop.callsTo(path)
		return got >= want, fmt.Sprintf("%d calls", got)
	})
}

// awaitRefund returns the job when it has completed, and requires one refund and one notification.
func (e *pythonExample) awaitRefund() *v1alpha1.Delegation {
	e.t.Helper()

	d := e.AwaitPhase("refund", v1alpha1.PhaseCompleted)
	assert.Same(e.t, "result", d.Status.Result.Preview, "Order 17 is refunded.")
	assert.Equal(e.t, "bookings", e.shop.bookings(), map[string]int{refundPath: 1, notifyPath: 1})
	return d
}

// keyedShop is an API that books each call on arrival, unless it has seen the call's Idempotency-Key.
type keyedShop struct {
	url string

	mu     sync.Mutex
	keys   map[string]bool
	calls  map[string]int
	booked map[string]int
	faults map[string][]http.HandlerFunc
}

func startKeyedShop(t *testing.T) *keyedShop {
	s := &keyedShop{
		keys:   map[string]bool{},
		calls:  map[string]int{},
		booked: map[string]int{},
		faults: map[string][]http.HandlerFunc{},
	}

	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *keyedShop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fault := s.book(r.URL.Path, r.Header.Get("Idempotency-Key"))
	if fault != nil {
		fault(w, r)
	}
}

// book records a call, and returns the fault that responds to it, if any.
func (s *keyedShop) book(path, key string) http.HandlerFunc {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.calls[path]++
	if key == "" || !s.keys[key] {
		s.booked[path]++
	}
	s.keys[key] = true

	if s.calls[path] > len(s.faults[path]) {
		return nil
	}
	return s.faults[path][s.calls[path]-1]
}

// disrupt lets a fault respond to the first calls to a path.
func (s *keyedShop) disrupt(path string, calls int, fault http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[path] = slices.Repeat([]http.HandlerFunc{fault}, calls)
}

func (s *keyedShop) callsTo(path string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[path]
}

func (s *keyedShop) bookings() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.booked)
}

func neverRespond(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func respondUnavailable(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusServiceUnavailable)
}
