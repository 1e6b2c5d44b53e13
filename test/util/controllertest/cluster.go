// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package controllertest lets tests call a reconciler directly, with a real API server and the manager's cache.
package controllertest

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	ctrlconfig "sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// Config gives an administrator's access to the API server that Run has started.
var Config *rest.Config

// Run starts an API server, runs the tests and returns their exit code. Call it from TestMain.
func Run(m *testing.M) int {
	return testenv.Run(m, func(c *rest.Config) { Config = c })
}

// Cluster has what a reconciler needs to work with the API server. Its methods fail the test on any error.
type Cluster struct {
	*testing.T
	// Admin bypasses the cache, like another process.
	Admin client.Client
	// Cached is the manager's client. Its reads wait until the cache shows its writes.
	Cached client.Client
	// Pool connects to agents on loopback addresses.
	Pool *agentpool.Pool
}

// StartCluster returns a Cluster whose cache runs until the test ends. No controller runs.
func StartCluster(t *testing.T) *Cluster {
	t.Helper()
	mgr := NewManager(t)
	c := NewCluster(t, mgr)
	Start(t, mgr)
	return c
}

// NewCluster returns a Cluster for a manager that the caller starts.
func NewCluster(t *testing.T, mgr ctrl.Manager) *Cluster {
	t.Helper()
	if err := cache.IndexDelegations(mgr); err != nil {
		t.Fatal(err)
	}
	if err := cache.IndexReceipts(mgr); err != nil {
		t.Fatal(err)
	}
	admin, err := client.New(Config, client.Options{Scheme: mgr.GetScheme()})
	if err != nil {
		t.Fatal(err)
	}

	pool := NewPool(agentpool.Config{
		Client:      mgr.GetClient(),
		APIReader:   mgr.GetAPIReader(),
		Egress:      AllowLoopback(t),
		Credentials: &auth.Provider{APIReader: mgr.GetAPIReader(), Cluster: admin, Clock: clock.RealClock{}},
	})
	return &Cluster{T: t, Admin: admin, Cached: mgr.GetClient(), Pool: pool}
}

// Must ends the test if there is an error.
func (c *Cluster) Must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// Create creates objects. The reconciler sees them in its next reconcile.
func (c *Cluster) Create(objects ...client.Object) {
	c.Helper()
	for _, o := range objects {
		c.Must(c.Cached.Create(c.Context(), o))
	}
}

// UpdateStatus writes the status of an object, as another process would. The reconciler sees it in its next reconcile.
func (c *Cluster) UpdateStatus(o client.Object) {
	c.Helper()
	c.Must(c.Cached.Status().Update(c.Context(), o))
}

// Update writes an object except its status. The reconciler sees it in its next reconcile.
func (c *Cluster) Update(o client.Object) {
	c.Helper()
	c.Must(c.Cached.Update(c.Context(), o))
}

// Read returns a Delegation as the API server has it.
func (c *Cluster) Read(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	c.Helper()
	out := &v1alpha1.Delegation{}
	c.Must(c.Admin.Get(c.Context(), client.ObjectKeyFromObject(d), out))
	return out
}

// NewNamespace creates a namespace with labels, as key and value.
func (c *Cluster) NewNamespace(labels ...string) string {
	c.Helper()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-", Labels: map[string]string{}}}
	for i := 0; i < len(labels); i += 2 {
		ns.Labels[labels[i]] = labels[i+1]
	}

	c.Create(ns)
	return ns.Name
}

// NewAgent creates a ready RemoteAgent named "agent".
func (c *Cluster) NewAgent(namespace, url string, change func(*v1alpha1.RemoteAgentSpec)) *v1alpha1.RemoteAgent {
	c.Helper()
	ra := &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "agent"},
		Spec:       fixtures.AgentSpec(url),
	}
	if change != nil {
		change(&ra.Spec)
	}

	c.Create(ra)
	c.MakeReady(ra)
	return ra
}

// MakeReady writes the status that the discovery of a RemoteAgent would lead to.
func (c *Cluster) MakeReady(ra *v1alpha1.RemoteAgent) {
	c.Helper()
	ra.Status.ObservedGeneration = ra.Generation
	ra.Status.Endpoint = &ra.Spec.Interfaces[0]
	ra.Status.Conditions = []metav1.Condition{{
		Type:               v1alpha1.ConditionConfigured,
		Status:             metav1.ConditionTrue,
		Reason:             "AsExpected",
		LastTransitionTime: metav1.Now(),
	}}
	c.UpdateStatus(ra)
}

// NewScheme returns a scheme with the built-in kinds and the operator's.
func NewScheme() *runtime.Scheme {
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		panic(err)
	}
	return scheme
}

// NewManager returns a manager for the given namespaces, or for all if none is given.
func NewManager(t *testing.T, namespaces ...string) ctrl.Manager {
	t.Helper()
	mgr, err := ctrl.NewManager(Config, ctrl.Options{
		Scheme:     NewScheme(),
		Cache:      cache.Options(namespaces),
		Metrics:    server.Options{BindAddress: "0"},
		Controller: ctrlconfig.Controller{SkipNameValidation: new(true)},
		Client:     client.Options{Cache: &client.CacheOptions{EnableReadYourWritesConsistency: new(true)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return mgr
}

// Start runs a manager until the test ends.
func Start(t *testing.T, mgr ctrl.Manager) {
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

// NewPool returns a pool whose calls start no reconcile of a RemoteAgent.
func NewPool(config agentpool.Config) *agentpool.Pool {
	config.Clock = clock.RealClock{}
	pool := agentpool.New(config)
	pool.EnqueueAgent = func(types.NamespacedName, time.Duration) {}
	return pool
}

// AllowLoopback returns an egress policy that allows connections to test servers.
func AllowLoopback(t *testing.T) *egress.Policy {
	t.Helper()
	policy, err := egress.NewPolicy(egress.PolicyConfig{Allow: []string{"127.0.0.0/8"}})
	if err != nil {
		t.Fatal(err)
	}
	return policy
}

// Eventually polls until isDone returns true, and fails the test after 30 seconds.
func Eventually(t *testing.T, isDone func() bool) {
	t.Helper()
	deadline := time.Now().Add(30 * time.Second)
	for !isDone() {
		if time.Now().After(deadline) {
			t.Fatal("the condition is still false after 30s")
		}
		time.Sleep(10 * time.Millisecond)
	}
}
