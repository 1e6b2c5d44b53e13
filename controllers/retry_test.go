// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

// The manager starts with an original whose first retry exists, and whose spec.retry allows a second one.
func TestRetriesGoOnAfterAStart(t *testing.T) {
	ended := &metav1.Time{Time: time.Now().Add(-time.Hour)}
	failed := v1alpha1.DelegationStatus{
		Phase: v1alpha1.PhaseFailed, TaskID: "t-1", State: v1alpha1.TaskStateFailed, CompletionTime: ended, ObservedGeneration: 1,
	}
	for name, isRestored := range map[string]bool{
		"if a restore removed the owner of the running try":           true,
		"if the last manager stopped just after the limit was raised": false,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			setup := newCluster(t)
			original := newDelegation(setup.newNamespace(), "")
			original.Spec.MessageID, original.Spec.Retry = "m", &v1alpha1.RetryPolicy{Limit: 2}
			setup.create(original)
			original.Status = failed
			recordNextTry(original)
			original.Status.LatestTry.Created = true
			try := retry.BuildTry(original)
			fail := func() {
				try = setup.read(try)
				try.Status = failed
				setup.writeStatusOf(try)
			}
			if isRestored {
				try.OwnerReferences = nil
				setup.create(try)
			} else {
				setup.create(try)
				fail()
				original.Status.LatestTry.CompletionTime = ended
			}
			setup.writeStatusOf(original)

			mgr := newManager(t, original.Namespace)
			c := newClusterOf(t, mgr)
			r := &RetryReconciler{Client: c.Client, Live: c.Live, Recorder: c.Recorder, Clock: c.Clock, Agents: c.Agents}
			c.must(r.SetupWithManager(mgr))
			start(t, mgr)
			if isRestored {
				eventually(t, func() bool { return metav1.IsControlledBy(c.read(try), original) })
				fail()
			}
			eventually(t, func() bool { return c.read(original).Status.Retries == 2 })
		})
	}
}
