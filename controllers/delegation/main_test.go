// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestMain(m *testing.M) { os.Exit(controllertest.Run(m)) }

// cluster has a reconciler on a real API server. Tests call it, and no controller does.
type cluster struct {
	*controllertest.Cluster
	*Reconciler
	// beforeWrite is called before each write of the reconciler. If it returns an error, that is the result of the write.
	beforeWrite func() error
	// beforeRead is called before the reconciler reads a Delegation from the cache.
	beforeRead func(name string)
	// woken has the Delegations that the reconciler is to look at again.
	woken chan types.NamespacedName
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	mgr := controllertest.NewManager(t)
	if err := indexContexts(mgr); err != nil {
		t.Fatal(err)
	}
	c := newClusterOf(t, mgr)
	controllertest.Start(t, mgr)
	return c
}

// newClusterOf returns a cluster whose manager isn't started.
func newClusterOf(t *testing.T, mgr ctrl.Manager) *cluster {
	t.Helper()
	c := &cluster{
		Cluster:     controllertest.NewCluster(t, mgr),
		woken:       make(chan types.NamespacedName, 100),
		beforeWrite: func() error { return nil },
		beforeRead:  func(string) {},
	}
	c.Reconciler = &Reconciler{
		AuditLog:  slog.New(slog.DiscardHandler),
		lastStops: utilcache.NewExpiring(),
		Client:    &hookedClient{mgr.GetClient(), c},
		APIReader: mgr.GetAPIReader(),
		Recorder:  events.NewFakeRecorder(100),
		Clock:     clock.RealClock{},
		Self:      "self",
		Agents:    c.Pool,
		Budgets:   &flowcontrol.Budgets{Wake: func(name types.NamespacedName) { c.woken <- name }},
	}
	c.Budgets.Admission.Wake = c.Budgets.Wake
	c.Agents.Polls.Enqueue = func(name types.NamespacedName, _ time.Duration) { c.woken <- name }
	return c
}

// hookedClient calls beforeWrite before each patch and each write of a status, and beforeRead before each read of a Delegation.
type hookedClient struct {
	client.Client
	c *cluster
}

// Get implements client.Reader.
func (h *hookedClient) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if _, ok := o.(*v1alpha1.Delegation); ok {
		h.c.beforeRead(key.Name)
	}
	return h.Client.Get(ctx, key, o, opts...)
}

// Patch implements client.Writer.
func (h *hookedClient) Patch(ctx context.Context, o client.Object, patch client.Patch, opts ...client.PatchOption) error {
	if err := h.c.beforeWrite(); err != nil {
		return err
	}
	return h.Client.Patch(ctx, o, patch, opts...)
}

// Status implements client.StatusClient.
func (h *hookedClient) Status() client.SubResourceWriter {
	return &hookedStatus{h.Client.Status(), h.c}
}

type hookedStatus struct {
	client.SubResourceWriter
	c *cluster
}

// Update implements client.SubResourceWriter.
func (h *hookedStatus) Update(ctx context.Context, o client.Object, opts ...client.SubResourceUpdateOption) error {
	if err := h.c.beforeWrite(); err != nil {
		return err
	}
	return h.SubResourceWriter.Update(ctx, o, opts...)
}

// reconcile runs one reconcile of a Delegation.
func (c *cluster) reconcile(d *v1alpha1.Delegation) ctrl.Result {
	c.Helper()
	result, err := c.Reconcile(c.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(d)})
	c.Must(err)
	return result
}

// agentCall is a JSON-RPC call to an agent.
type agentCall struct {
	Method string
	ID     json.RawMessage
	Params struct{ ID string }
	// URL and Authorization are those of the HTTP request.
	URL, Authorization string `json:"-"`
}

// respond writes a JSON-RPC response with a result.
func (call agentCall) respond(w http.ResponseWriter, result string) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, call.ID, result)
}

func readCall(r *http.Request) agentCall {
	call := agentCall{URL: "http://" + r.Host + r.URL.Path, Authorization: r.Header.Get("Authorization")}
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
		panic(err)
	}
	if call.Params.ID == agentclient.PingTaskID {
		call.Method = string(wire.Ping)
	}
	return call
}

// testAgent accepts each message with a task that it works on. It keeps the calls.
type testAgent struct {
	*httptest.Server
	mu    sync.Mutex
	calls []agentCall
}

// startAgent starts an agent that calls a function before each response; nil for none.
func startAgent(t *testing.T, before func(agentCall)) *testAgent {
	t.Helper()
	return startAgentIn(t, v1alpha1.TaskStateWorking, before)
}

// startAgentIn starts an agent whose task is in a state.
func startAgentIn(t *testing.T, state v1alpha1.TaskState, before func(agentCall)) *testAgent {
	t.Helper()
	a := &testAgent{}
	a.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := readCall(r)
		a.mu.Lock()
		a.calls = append(a.calls, call)
		a.mu.Unlock()
		if before != nil {
			before(call)
		}
		task := `{"id":"task-1","contextId":"context-1","status":{"state":"` + string(state) + `"}}`
		if call.Method == "SendMessage" {
			task = `{"task":` + task + `}`
		}
		call.respond(w, task)
	}))
	t.Cleanup(a.Close)
	return a
}

// received returns the calls of a method.
func (a *testAgent) received(method string) []agentCall {
	a.mu.Lock()
	defer a.mu.Unlock()
	var calls []agentCall
	for _, call := range a.calls {
		if call.Method == method {
			calls = append(calls, call)
		}
	}
	return calls
}
