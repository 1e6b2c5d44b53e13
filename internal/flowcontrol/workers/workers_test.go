// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package workers

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
)

func TestNamespaceWhoseReconcilesHangLeavesWorkersForOthers(t *testing.T) {
	const (
		workerCount = 8
		objects     = 20
	)

	tests := map[string]struct {
		objectBytes int
		wantRunning int
	}{
		"small objects get a quarter of the workers": {wantRunning: workerCount / workerShares},
		"large objects get fewer":                    {objectBytes: MaxBytesPerNamespace, wantRunning: 1},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				reconciler := newFakeReconciler(tc.objectBytes)
				queue := startWorkers(t, workerCount, reconciler)

				for _, namespace := range []string{hangingNamespace, "other"} {
					for i := range objects {
						queue.Add(ctrl.Request{NamespacedName: types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(i)}})
						synctest.Wait()
					}
				}

				reconciler.expectStarted(t, hangingNamespace, tc.wantRunning)
				reconciler.expectStarted(t, "other", objects)
				last := types.NamespacedName{Namespace: hangingNamespace, Name: fmt.Sprint(objects - 1)}
				if _, ok := reconciler.postponed.Load(last); !ok {
					t.Errorf("ReleaseWhilePostponed wasn't called for %s, which waits for a worker", last)
				}

				close(reconciler.resume)
				synctest.Wait()

				reconciler.expectStarted(t, hangingNamespace, objects)
			})
		})
	}
}

const hangingNamespace = "hangs"

// fakeReconciler counts the reconciles of each namespace. Those of hangingNamespace block until resume is closed.
type fakeReconciler struct {
	objectBytes int
	resume      chan struct{}
	postponed   sync.Map

	mu      sync.Mutex
	started map[string]int
}

func newFakeReconciler(objectBytes int) *fakeReconciler {
	return &fakeReconciler{objectBytes: objectBytes, resume: make(chan struct{}), started: map[string]int{}}
}

func (r *fakeReconciler) EstimateReconcileBytes(types.NamespacedName) int {
	return r.objectBytes
}

func (r *fakeReconciler) ReleaseWhilePostponed(name types.NamespacedName) {
	r.postponed.Store(name, true)
}

func (r *fakeReconciler) reconcile(req ctrl.Request) {
	r.mu.Lock()
	r.started[req.Namespace]++
	r.mu.Unlock()

	if req.Namespace == hangingNamespace {
		<-r.resume
	}
}

func (r *fakeReconciler) expectStarted(t *testing.T, namespace string, want int) {
	t.Helper()

	r.mu.Lock()
	defer r.mu.Unlock()

	if got := r.started[namespace]; got != want {
		t.Errorf("%d reconciles have started in the namespace %q, want %d", got, namespace, want)
	}
}

// startWorkers returns a queue whose workers run until the test ends.
func startWorkers(t *testing.T, count int, reconciler *fakeReconciler) *fairQueue {
	t.Helper()

	queue := FairOptions(count, reconciler).NewQueue("", workqueue.DefaultTypedControllerRateLimiter[ctrl.Request]()).(*fairQueue)
	t.Cleanup(queue.ShutDown)

	for range count {
		go func() {
			for {
				req, _, shutDown := queue.GetWithPriority()
				if shutDown {
					return
				}

				reconciler.reconcile(req)
				queue.Done(req)
			}
		}()
	}
	return queue
}
