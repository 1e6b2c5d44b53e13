// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestTaskThatHasEndedIsNotCanceled(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	agent := startAgentIn(t, v1alpha1.TaskStateCompleted, nil)
	c.NewAgent(ns, agent.URL, nil)

	d := fixtures.Delegation(ns, "")
	d.Spec.Cancel = true
	c.Create(d)
	d.Status = v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, State: v1alpha1.TaskStateWorking, TaskID: "task-1"}
	c.UpdateStatus(d)

	c.reconcile(d)

	c.expectPhase(d, v1alpha1.PhaseCompleted)
	agent.expectCalls(t, "CancelTask", 0)
}

func TestMessagesAreNotSent(t *testing.T) {
	shared := newCluster(t)
	// With a real clock, the duration of the reconcile would shorten RequeueAfter.
	shared.Clock = clocktesting.NewFakePassiveClock(time.Now())

	cases := map[string]struct {
		given            func(c *cluster, d *v1alpha1.Delegation, shutDown func())
		wantRequeueAfter time.Duration
	}{
		"if the Delegation changed after it was read": {
			given:            func(c *cluster, d *v1alpha1.Delegation, _ func()) { c.causeConflicts(1, d) },
			wantRequeueAfter: backoff.AfterConflict,
		},
		"if the journal can't be written": {
			given: func(c *cluster, _ *v1alpha1.Delegation, _ func()) {
				c.interceptWrites(1, func() error { return errors.New("no leader") })
			},
			wantRequeueAfter: 2 * time.Second,
		},
		"after a shutdown has begun": {
			given: func(_ *cluster, _ *v1alpha1.Delegation, shutDown func()) { shutDown() },
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			ns := c.NewNamespace()
			agent := startAgent(t)
			c.NewAgent(ns, agent.URL, nil)
			d := fixtures.Delegation(ns, "")
			c.Create(d)

			ctx, shutDown := context.WithCancel(t.Context())
			defer shutDown()
			tc.given(c, d, shutDown)

			result, err := c.Reconcile(ctx, requestFor(d))
			c.Must(err)

			if got := result.RequeueAfter; got > tc.wantRequeueAfter || got < tc.wantRequeueAfter*9/10 {
				t.Errorf("RequeueAfter is %s, want %s or up to 10%% less", got, tc.wantRequeueAfter)
			}
			agent.expectCalls(t, "SendMessage", 0)
			if journal := c.Read(d).Annotations[v1alpha1.JournalAnnotation]; journal != "" {
				t.Errorf("the journal is %q, want none", journal)
			}
		})
	}
}

func TestReconcilesAtStartup(t *testing.T) {
	needReconcile := map[string]func(*v1alpha1.Delegation){
		"finished-with-a-ttl":       func(d *v1alpha1.Delegation) { d.Spec.TTLSecondsAfterFinished = new(int32(1e9)) },
		"finished-with-a-duplicate": func(d *v1alpha1.Delegation) { d.Status.Delivery.Duplicates[0].Cancellation = "" },
		"finished-and-edited-later": func(d *v1alpha1.Delegation) { d.Status.ObservedGeneration = 0 },
		"in-progress":               func(d *v1alpha1.Delegation) { d.Status.Phase = v1alpha1.PhaseWorking },
	}
	setup := newCluster(t)
	ns := setup.NewNamespace()
	setup.createCompleted(ns, "finished", func(*v1alpha1.Delegation) {})
	for name, change := range needReconcile {
		setup.createCompleted(ns, name, change)
	}

	mgr := controllertest.NewManager(t, ns)
	c := newClusterOf(t, mgr)
	c.Agents.Namespaces = []string{ns}
	c.Must(c.SetupWithManager(mgr))

	var reads sync.Map
	c.beforeRead = func(name string) { reads.Store(name, true) }
	wasReconciled := func(name string) bool {
		_, ok := reads.Load(name)
		return ok
	}

	controllertest.Start(t, mgr)

	for name := range needReconcile {
		controllertest.Eventually(t, func() bool { return wasReconciled(name) })
	}

	// A Delegation that is created now is queued after those of the initial list.
	later := fixtures.Delegation(ns, "")
	c.Create(later)
	controllertest.Eventually(t, func() bool { return c.Read(later).Status.Phase == v1alpha1.PhasePending })
	if wasReconciled("finished") {
		t.Error("a finished Delegation that needs nothing was reconciled")
	}
}

func TestTTLWaitsForDependents(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]func(*v1alpha1.DelegationSpec){
		"a Delegation that refines the source": func(spec *v1alpha1.DelegationSpec) {
			spec.Refines = []v1alpha1.DelegationReference{{Name: "source"}}
		},
		"a Delegation that joins the source's result with others": func(spec *v1alpha1.DelegationSpec) {
			ref := &v1alpha1.ResultsReference{Delegations: []string{"other", "source"}}
			spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ResultsOf: ref}}}
		},
		"a Delegation that sends an artifact of the source": func(spec *v1alpha1.DelegationSpec) {
			ref := &v1alpha1.ArtifactReference{Delegation: "source", Name: "report"}
			spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: ref}}}
		},
	}
	for name, dependOnSource := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			ns := c.NewNamespace()
			source := fixtures.Delegation(ns, "")
			source.Name = "source"
			source.Spec.TTLSecondsAfterFinished = new(int32(60))
			dependent := fixtures.Delegation(ns, "")
			dependOnSource(&dependent.Spec)
			c.Create(source, dependent)

			c.completeAnHourAgo(source)
			c.reconcile(source)

			if !c.exists(source) {
				t.Fatal("the source was deleted while a Delegation needs it")
			}
			if got := c.mapDependents(t.Context(), dependent); !slices.Contains(got, requestFor(source)) {
				t.Errorf("a change of the dependent enqueues %v, want the source among them", got)
			}

			c.completeAnHourAgo(dependent)

			controllertest.Eventually(t, func() bool {
				c.reconcile(source)
				return !c.exists(source)
			})
		})
	}
}

// createCompleted creates a completed Delegation, with a change to its spec or status.
func (c *cluster) createCompleted(namespace, name string, change func(*v1alpha1.Delegation)) {
	c.Helper()

	d := fixtures.Delegation(namespace, "")
	d.Name = name
	d.Spec.MessageID = name
	d.Status = fixtures.Completed().Status
	d.Status.ObservedGeneration = 1
	change(d)

	status := d.Status
	c.Create(d)
	d.Status = status
	c.UpdateStatus(d)

	// After this read, the API server's cache has it too, from which a manager takes its first list.
	c.readCached(d)
}

func (c *cluster) completeAnHourAgo(d *v1alpha1.Delegation) {
	c.Helper()

	d.Status = v1alpha1.DelegationStatus{
		ObservedGeneration: d.Generation,
		Phase:              v1alpha1.PhaseCompleted,
		TaskID:             "task-1",
		State:              v1alpha1.TaskStateCompleted,
		CompletionTime:     &metav1.Time{Time: time.Now().Add(-time.Hour)},
	}
	c.UpdateStatus(d)
}

func (c *cluster) exists(d *v1alpha1.Delegation) bool {
	c.Helper()

	found, err := cache.GetDelegation(c.Context(), c.Admin, d.Namespace, d.Name)
	c.Must(err)
	return found != nil
}

func (c *cluster) expectPhase(d *v1alpha1.Delegation, want v1alpha1.Phase) {
	c.Helper()

	if status := c.Read(d).Status; status.Phase != want {
		c.Errorf("the Delegation is %s with the reason %s, want %s", status.Phase, status.Reason(), want)
	}
}
