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

type fakeBudgetedReconciler struct {
	bytes     int
	postponed sync.Map
}

func (f *fakeBudgetedReconciler) EstimateReconcileBytes(types.NamespacedName) int { return f.bytes }
func (f *fakeBudgetedReconciler) ReleaseWhilePostponed(name types.NamespacedName) {
	f.postponed.Store(name, true)
}

func TestNamespaceWhoseReconcilesHangLeavesWorkersForOthers(t *testing.T) {
	const workers, objects = 8, 20
	for name, c := range map[string]struct{ bytes, running int }{
		"small objects get a quarter of the workers": {0, workers / workerShares},
		"large objects get fewer":                    {MaxBytesPerNamespace, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				reconciles, webhook := map[string]int{}, make(chan struct{})
				reconciler := &fakeBudgetedReconciler{bytes: c.bytes}
				work := FairOptions(workers, reconciler).NewQueue("", workqueue.DefaultTypedControllerRateLimiter[ctrl.Request]()).(*fairQueue)
				defer work.ShutDown()
				for range workers {
					go func() {
						for req, _, isOver := work.GetWithPriority(); !isOver; req, _, isOver = work.GetWithPriority() {
							mu.Lock()
							reconciles[req.Namespace]++
							mu.Unlock()
							if req.Namespace == "hangs" {
								<-webhook
							}
							work.Done(req)
						}
					}()
				}
				for _, namespace := range []string{"hangs", "other"} {
					for n := range objects {
						work.Add(ctrl.Request{NamespacedName: types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(n)}})
						synctest.Wait()
					}
				}

				if synctest.Wait(); reconciles["hangs"] != c.running || reconciles["other"] != objects {
					t.Errorf("reconciles: %v, want %d that hang and all of the other namespace", reconciles, c.running)
				}
				if _, ok := reconciler.postponed.Load(types.NamespacedName{Namespace: "hangs", Name: fmt.Sprint(objects - 1)}); !ok {
					t.Error("an object that waits for its reconcile keeps its slot at the agent")
				}
				close(webhook)
				if synctest.Wait(); reconciles["hangs"] != objects {
					t.Errorf("%d of %d objects got their reconcile", reconciles["hangs"], objects)
				}
			})
		})
	}
}
