// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/util/retry"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	ctrlelection "sigs.k8s.io/controller-runtime/pkg/leaderelection"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// These are the defaults of controller-runtime.
const (
	leaseDuration = 15 * time.Second
	renewDeadline = 10 * time.Second
	retryPeriod   = 2 * time.Second
)

var errLeaseLost = errors.New("another manager has become the leader")

// electedManager replaces the leader election of controller-runtime v0.25, which doesn't suit sends that block for
// minutes: it holds the Lease until all controllers have stopped, and stops without waiting for them if it can't renew.
//
// Here two managers may work at the same time. That is safe only because the journal prevents duplicates.
type electedManager struct {
	ctrl.Manager

	lock resourcelock.Interface
	// elected is closed when this process first acquires the Lease.
	elected chan struct{}
	// replaced is true once another manager has taken the Lease from this one.
	replaced atomic.Bool
}

// withElection adds leader election to a manager whose own leader election is disabled.
func withElection(mgr ctrl.Manager, namespace string) (ctrl.Manager, error) {
	lock, err := ctrlelection.NewResourceLock(rest.CopyConfig(mgr.GetConfig()), mgr, ctrlelection.Options{
		LeaderElection:          true,
		LeaderElectionID:        v1alpha1.LeaseName,
		LeaderElectionNamespace: namespace,
		RenewDeadline:           renewDeadline,
	})
	if err != nil {
		return nil, err
	}

	m := &electedManager{Manager: mgr, lock: lock, elected: make(chan struct{})}
	if err := mgr.Add(manager.RunnableFunc(m.campaign)); err != nil {
		return nil, err
	}
	if err := mgr.AddReadyzCheck("election", m.checkReady); err != nil {
		return nil, err
	}

	return m, nil
}

// Elected implements ctrl.Manager.
func (m *electedManager) Elected() <-chan struct{} {
	return m.elected
}

// Add implements ctrl.Manager. A runnable that needs leader election starts when this process is elected.
func (m *electedManager) Add(runnable manager.Runnable) error {
	if r, ok := runnable.(manager.LeaderElectionRunnable); ok && !r.NeedLeaderElection() {
		return m.Manager.Add(runnable)
	}

	return m.Manager.Add(manager.RunnableFunc(func(ctx context.Context) error {
		select {
		case <-m.elected:
			return runnable.Start(ctx)
		case <-ctx.Done():
			return nil
		}
	}))
}

// campaign acquires and renews the Lease, and releases it as soon as the shutdown begins. If another manager takes the
// Lease, it returns errLeaseLost, which starts a graceful shutdown.
func (m *electedManager) campaign(ctx context.Context) error {
	log := m.GetLogger().WithName("leaderelection")
	ctx, stop := context.WithCancel(ctrl.LoggerInto(ctx, log))
	defer stop()

	elector, err := m.newElector(func(successor string) {
		log.Info("draining, because another manager has become the leader", "leader", successor)
		m.replaced.Store(true)
		stop()
	})
	if err != nil {
		return err
	}

	// Run also returns if it can't renew the Lease. The controllers then keep working while it tries to regain it.
	for ctx.Err() == nil {
		elector.Run(ctx)
	}
	if m.replaced.Load() {
		return errLeaseLost
	}

	if err := m.releaseLease(context.WithoutCancel(ctx)); err != nil {
		log.Info("can't release the Lease; the next leader waits until it expires", "error", err.Error())
	}
	return nil
}

func (m *electedManager) newElector(onReplaced func(successor string)) (*leaderelection.LeaderElector, error) {
	markElected := sync.OnceFunc(func() { close(m.elected) })

	return leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Name:          v1alpha1.LeaseName,
		Lock:          m.lock,
		LeaseDuration: leaseDuration,
		RenewDeadline: renewDeadline,
		RetryPeriod:   retryPeriod,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(context.Context) { markElected() },
			OnStoppedLeading: func() {},
			OnNewLeader: func(leader string) {
				isOther := leader != "" && leader != m.lock.Identity()
				if isOther && m.wasElected() {
					onReplaced(leader)
				}
			},
		},
	})
}

func (m *electedManager) wasElected() bool {
	select {
	case <-m.elected:
		return true
	default:
		return false
	}
}

// releaseLease gives up the Lease if this process holds it. ReleaseOnCancel of client-go v0.37 would also do that after
// a failed renewal, even if another manager has acquired the Lease in the meantime.
func (m *electedManager) releaseLease(ctx context.Context) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		lease, _, err := m.lock.Get(ctx)
		if err != nil {
			return client.IgnoreNotFound(err)
		}
		if lease.HolderIdentity != m.lock.Identity() {
			return nil
		}

		lease.HolderIdentity = ""
		return m.lock.Update(ctx, *lease)
	})
}

// checkReady takes a replaced leader out of its Services, because a draining manager receives no push notifications.
// Kubernetes does that by itself only for a pod that is terminating.
func (m *electedManager) checkReady(*http.Request) error {
	if m.replaced.Load() {
		return errLeaseLost
	}
	return nil
}
