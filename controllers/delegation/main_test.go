// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestMain(m *testing.M) { os.Exit(controllertest.Run(m)) }

// unusedURL is the address of an agent that a test never calls.
const unusedURL = "http://127.0.0.1:1"

// cluster has a reconciler on a real API server. Tests call it, and no controller does.
type cluster struct {
	*controllertest.Cluster
	*Reconciler
	*hooks
	// woken receives the Delegations that the reconciler asks to reconcile again.
	woken chan types.NamespacedName
}

// hooks let a test intercept the reconciler's requests to the API server.
type hooks struct {
	// beforeWrite is called before each patch and status update. If it returns an error, the write fails with it.
	beforeWrite func() error
	// beforeRead is called before the reconciler reads a Delegation from the cache.
	beforeRead func(name string)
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
		Cluster: controllertest.NewCluster(t, mgr),
		hooks:   &hooks{beforeWrite: allowWrite, beforeRead: func(string) {}},
		woken:   make(chan types.NamespacedName, 100),
	}
	c.Reconciler = &Reconciler{
		AuditLog:  slog.New(slog.DiscardHandler),
		lastStops: utilcache.NewExpiring(),
		Client:    &hookedClient{Client: mgr.GetClient(), hooks: c.hooks},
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

// forSubtest returns the same cluster with helpers that fail t. Faults that the subtest injects end with it.
func (c *cluster) forSubtest(t *testing.T) *cluster {
	apiReader := c.APIReader
	t.Cleanup(func() {
		c.beforeWrite = allowWrite
		c.APIReader = apiReader
	})

	base := *c.Cluster
	base.T = t
	return &cluster{Cluster: &base, Reconciler: c.Reconciler, hooks: c.hooks, woken: c.woken}
}

// reconcile runs one reconcile of a Delegation.
func (c *cluster) reconcile(d *v1alpha1.Delegation) ctrl.Result {
	c.Helper()

	result, err := c.Reconcile(c.Context(), requestFor(d))
	c.Must(err)
	return result
}

func requestFor(d *v1alpha1.Delegation) ctrl.Request {
	return ctrl.Request{NamespacedName: client.ObjectKeyFromObject(d)}
}

// nextWoken waits for the next Delegation that the reconciler asks to reconcile again.
func (c *cluster) nextWoken() types.NamespacedName {
	c.Helper()

	controllertest.Eventually(c.T, func() bool { return len(c.woken) > 0 })
	return <-c.woken
}

// touch changes a Delegation as another client does, so that a write based on an earlier read conflicts.
func (c *cluster) touch(d *v1alpha1.Delegation) {
	c.Helper()
	c.annotate(d, "touched", time.Now().String())
}

func (c *cluster) annotate(d *v1alpha1.Delegation, key, value string) {
	c.Helper()

	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, key, value)
	c.Must(c.Cached.Patch(c.Context(), d.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch))))
}

// readCached returns the cache's copy of a Delegation, once that includes the test's writes.
func (c *cluster) readCached(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	c.Helper()

	cached := &v1alpha1.Delegation{}
	c.Must(c.Client.Get(c.Context(), client.ObjectKeyFromObject(d), cached))
	return cached
}

// interceptWrites calls intercept before each of the reconciler's next n writes.
func (c *cluster) interceptWrites(n int, intercept func() error) {
	c.beforeWrite = func() error {
		if n == 0 {
			return nil
		}

		n--
		return intercept()
	}
}

// causeConflicts makes the reconciler's next n writes of a Delegation conflict.
func (c *cluster) causeConflicts(n int, d *v1alpha1.Delegation) {
	c.interceptWrites(n, func() error {
		c.touch(d)
		return nil
	})
}

// refuseNextWrite makes the API server reject the reconciler's next write as invalid.
func (c *cluster) refuseNextWrite(d *v1alpha1.Delegation) {
	c.interceptWrites(1, func() error {
		return apierrors.NewInvalid(v1alpha1.GroupVersion.WithKind("Delegation").GroupKind(), d.Name, nil)
	})
}

func allowWrite() error { return nil }

// hookedClient is a client that calls hooks.
type hookedClient struct {
	client.Client
	hooks *hooks
}

// Get implements client.Reader.
func (h *hookedClient) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if _, ok := o.(*v1alpha1.Delegation); ok {
		h.hooks.beforeRead(key.Name)
	}
	return h.Client.Get(ctx, key, o, opts...)
}

// Patch implements client.Writer.
func (h *hookedClient) Patch(ctx context.Context, o client.Object, patch client.Patch, opts ...client.PatchOption) error {
	if err := h.hooks.beforeWrite(); err != nil {
		return err
	}
	return h.Client.Patch(ctx, o, patch, opts...)
}

// Status implements client.StatusClient.
func (h *hookedClient) Status() client.SubResourceWriter {
	return &hookedStatus{SubResourceWriter: h.Client.Status(), hooks: h.hooks}
}

type hookedStatus struct {
	client.SubResourceWriter
	hooks *hooks
}

// Update implements client.SubResourceWriter.
func (h *hookedStatus) Update(ctx context.Context, o client.Object, opts ...client.SubResourceUpdateOption) error {
	if err := h.hooks.beforeWrite(); err != nil {
		return err
	}
	return h.SubResourceWriter.Update(ctx, o, opts...)
}
