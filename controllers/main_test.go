// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	ctrlconfig "sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var config *rest.Config

func TestMain(m *testing.M) { os.Exit(testenv.Run(m, func(c *rest.Config) { config = c })) }

// cluster has a reconciler on a real API server. Tests call it, and no controller does.
type cluster struct {
	*testing.T
	*DelegationReconciler
	// admin reads and writes as somebody else does, without the cache.
	admin client.Client
	// beforeWrite is called before each write of the reconciler. If it returns an error, that is the result of the write.
	beforeWrite func() error
	// beforeRead is called before the reconciler reads a Delegation from the cache.
	beforeRead func(name string)
	// woken has the Delegations that the reconciler is to look at again.
	woken chan types.NamespacedName
}

func newScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		panic(err)
	}
	return scheme
}

// newManager returns a manager of some namespaces, or else of all.
func newManager(t *testing.T, namespaces ...string) ctrl.Manager {
	t.Helper()
	yes := true
	mgr, err := ctrl.NewManager(config, ctrl.Options{
		Scheme: newScheme(), Cache: CacheOptions(namespaces), Metrics: server.Options{BindAddress: "0"}, Controller: ctrlconfig.Controller{SkipNameValidation: &yes},
		Client: client.Options{Cache: &client.CacheOptions{EnableReadYourWritesConsistency: &yes}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return mgr
}

// start runs a manager until the test ends.
func start(t *testing.T, mgr ctrl.Manager) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- mgr.Start(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	mgr := newManager(t)
	if err := indexDelegations(mgr); err != nil {
		t.Fatal(err)
	}
	c := newClusterOf(t, mgr)
	start(t, mgr)
	return c
}

// newClusterOf returns a cluster whose manager isn't started.
func newClusterOf(t *testing.T, mgr ctrl.Manager) *cluster {
	t.Helper()
	admin, err := client.New(config, client.Options{Scheme: mgr.GetScheme()})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{T: t, admin: admin, woken: make(chan types.NamespacedName, 100), beforeWrite: func() error { return nil }, beforeRead: func(string) {}}
	c.DelegationReconciler = &DelegationReconciler{
		AuditLog: slog.New(slog.DiscardHandler), lastStops: utilcache.NewExpiring(),
		Client: &hookedClient{mgr.GetClient(), c}, APIReader: mgr.GetAPIReader(), Recorder: events.NewFakeRecorder(100), Clock: clock.RealClock{}, Self: "self",
		Agents: newPool(agentpool.Config{
			Client: mgr.GetClient(), APIReader: mgr.GetAPIReader(), Egress: allowLoopback(t),
			Credentials: &auth.Provider{APIReader: mgr.GetAPIReader(), Cluster: admin, Clock: clock.RealClock{}},
		}),
	}
	c.Agents.Polls.Enqueue = func(name types.NamespacedName, _ time.Duration) { c.woken <- name }
	return c
}

// newPool returns a pool whose calls start no reconcile of a RemoteAgent.
func newPool(config agentpool.Config) *agentpool.Pool {
	config.Clock = clock.RealClock{}
	pool := agentpool.New(config)
	pool.EnqueueAgent = func(types.NamespacedName, time.Duration) {}
	return pool
}

func allowLoopback(t *testing.T) *egress.Policy {
	t.Helper()
	policy, err := egress.NewPolicy(egress.PolicyConfig{Allow: []string{"127.0.0.0/8"}})
	if err != nil {
		t.Fatal(err)
	}
	return policy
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

// must ends the test if there is an error.
func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// unhooked returns a client whose writes the reconciler sees in its next reconcile, and that calls no hook.
func (c *cluster) unhooked() client.Client { return c.Client.(*hookedClient).Client }

// create creates objects. The reconciler sees them in its next reconcile.
func (c *cluster) create(objects ...client.Object) {
	c.Helper()
	for _, o := range objects {
		c.must(c.Client.Create(c.Context(), o))
	}
}

// writeStatusOf writes the status of an object, as another process would. The reconciler sees it in its next reconcile.
func (c *cluster) writeStatusOf(o client.Object) {
	c.Helper()
	c.must(c.unhooked().Status().Update(c.Context(), o))
}

// update writes an object except its status. The reconciler sees it in its next reconcile.
func (c *cluster) update(o client.Object) {
	c.Helper()
	c.must(c.Client.Update(c.Context(), o))
}

// read returns a Delegation as the API server has it.
func (c *cluster) read(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	c.Helper()
	out := &v1alpha1.Delegation{}
	c.must(c.admin.Get(c.Context(), client.ObjectKeyFromObject(d), out))
	return out
}

// reconcile runs one reconcile of a Delegation.
func (c *cluster) reconcile(d *v1alpha1.Delegation) ctrl.Result {
	c.Helper()
	result, err := c.Reconcile(c.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(d)})
	c.must(err)
	return result
}

// newNamespace creates a namespace with labels, as key and value.
func (c *cluster) newNamespace(labels ...string) string {
	c.Helper()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-", Labels: map[string]string{}}}
	for i := 0; i < len(labels); i += 2 {
		ns.Labels[labels[i]] = labels[i+1]
	}
	c.create(ns)
	return ns.Name
}

// newAgent creates a RemoteAgent with the name agent that is ready.
func (c *cluster) newAgent(namespace, url string, change func(*v1alpha1.RemoteAgentSpec)) *v1alpha1.RemoteAgent {
	c.Helper()
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "agent"}, Spec: specOf(url)}
	if change != nil {
		change(&ra.Spec)
	}
	c.create(ra)
	c.makeReady(ra)
	return ra
}

// makeReady writes the status that an examination of a RemoteAgent would lead to.
func (c *cluster) makeReady(ra *v1alpha1.RemoteAgent) {
	c.Helper()
	ra.Status.ObservedGeneration, ra.Status.Endpoint = ra.Generation, &ra.Spec.Interfaces[0]
	ra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "AsExpected", LastTransitionTime: metav1.Now()}}
	c.writeStatusOf(ra)
}

// specOf is a RemoteAgent with an interface that was given by hand, and specOfCard one with a card.
func specOf(url string) v1alpha1.RemoteAgentSpec {
	return v1alpha1.RemoteAgentSpec{Interfaces: []v1alpha1.AgentInterface{{URL: url, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"}}}
}

func specOfCard(url string) v1alpha1.RemoteAgentSpec { return v1alpha1.RemoteAgentSpec{CardURL: url} }

// newDelegation returns a Delegation to the RemoteAgent agent of a namespace, which isn't created.
func newDelegation(namespace, agentNamespace string) *v1alpha1.Delegation {
	text := "Reconcile"
	return &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "d"}, Spec: v1alpha1.DelegationSpec{JobSpec: v1alpha1.JobSpec{
		AgentRef: v1alpha1.AgentReference{Name: "agent", Namespace: agentNamespace}, Message: v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &text}}},
	}}}
}

// eventually waits for what another goroutine brings about.
func eventually(t *testing.T, isDone func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("waited 30 s in vain")
		}
	}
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
