// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
)

func TestNamespaceWhosePassesHangLeavesWorkersForOthers(t *testing.T) {
	const workers, objects = 8, 20
	for name, c := range map[string]struct{ bytes, running int }{
		"small objects get a quarter of the workers": {0, workers / workerShares},
		"large objects get fewer":                    {maxPassBytesPerNamespace, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				passes, webhook := map[string]int{}, make(chan struct{})
				work, source := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[ctrl.Request]()), newDelayedQueue()
				defer work.ShutDown()
				_ = source.Start(t.Context(), work)
				r := shareWorkers(reconcile.Func(func(_ context.Context, req ctrl.Request) (ctrl.Result, error) {
					mu.Lock()
					passes[req.Namespace]++
					mu.Unlock()
					if req.Namespace == "hangs" {
						<-webhook
					}
					return ctrl.Result{}, nil
				}), workers, source, func(_ context.Context, _ types.NamespacedName, turn *slots.Request) { turn.Bytes = c.bytes })
				for range workers {
					go func() {
						for req, isOver := work.Get(); !isOver; req, isOver = work.Get() {
							_, _ = r.Reconcile(t.Context(), req)
							work.Done(req)
						}
					}()
				}
				for _, namespace := range []string{"hangs", "other"} {
					for n := range objects {
						source.add(types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(n)}, 0)
					}
				}

				if synctest.Wait(); passes["hangs"] != c.running || passes["other"] != objects {
					t.Errorf("passes: %v, want %d that hang and all of the other namespace", passes, c.running)
				}
				close(webhook)
				if synctest.Wait(); passes["hangs"] != objects {
					t.Errorf("%d of %d objects got their pass", passes["hangs"], objects)
				}
			})
		})
	}
}
