// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestReconcileCopiesTheCardIntoTheStatus(t *testing.T) {
	const extension = "https://orders.example.com/signed/v2"
	card := fmt.Sprintf(`{
		"name": "Orders", "url": "/a2a", "protocolVersion": "1.0",
		"capabilities": {"extensions": [{"uri": %q, "required": true}]},
		"skills": [{"id": "order", "description": "Orders goods.", "examples": ["Order paper"]}]
	}`, extension)

	c := controllertest.StartCluster(t)
	ra := createAgentWithCard(c, serveDocument(t, card))
	r := &Reconciler{Client: c.Cached, Clock: clock.RealClock{}, backoff: newBackoff(), Agents: c.Pool}

	reconcileAgent(c, r, ra) // adds the finalizer
	reconcileAgent(c, r, ra)

	expectConfigured(t, &ra.Status, metav1.ConditionTrue, "AsExpected")
	limitation := ra.Status.Limitations[0]
	if limitation.Reason != v1alpha1.LimitationExtensionRequired || !strings.Contains(limitation.Message, extension) {
		t.Errorf("the first limitation is %+v, want one that requires %s", limitation, extension)
	}

	skills := ra.Status.Card.Skills
	if len(skills) != 1 {
		t.Fatalf("got the skills %+v, want one", skills)
	}
	if want := "Orders goods."; skills[0].Description != want {
		t.Errorf("the description is %q, want %q", skills[0].Description, want)
	}
	if want := []string{"Order paper"}; !slices.Equal(skills[0].Examples, want) {
		t.Errorf("the examples are %q, want %q", skills[0].Examples, want)
	}
}

// Each call of a Delegation starts a reconcile of its RemoteAgent.
func TestCardIsReadOnlyWhenItIsDue(t *testing.T) {
	var reads atomic.Int32
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			reads.Add(1)
		}
		_, _ = fmt.Fprint(w, `{"name":"Orders","url":"/a2a","protocolVersion":"1.0"}`)
	}))

	c := controllertest.StartCluster(t)
	ra := createAgentWithCard(c, url)
	fakeClock := clocktesting.NewFakeClock(time.Now())
	r := &Reconciler{Client: c.Cached, Clock: fakeClock, backoff: newBackoff(), Agents: c.Pool}

	expectReadsAfter := func(event string, want int32) {
		t.Helper()

		reconcileAgent(c, r, ra)
		if got := reads.Load(); got != want {
			t.Fatalf("after %s the card was read %d times, want %d", event, got, want)
		}
	}
	recordCall := func(result wire.Result) {
		t.Helper()

		agent, err := c.Pool.Connect(t.Context(), fixtures.Delegation(ra.Namespace, ""))
		c.Must(err)
		fakeClock.Step(time.Second)
		agent.RecordHealth(wire.GetTask, result)
	}

	expectReadsAfter("the finalizer", 0)
	expectReadsAfter("the first discovery", 1)

	recordCall(wire.Result{Outcome: wire.Accepted})
	expectReadsAfter("a call", 1)
	if !meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReachable) {
		t.Errorf("the conditions after a call are %+v, want Reachable", ra.Status.Conditions)
	}

	recordCall(wire.Result{Outcome: wire.NotSent, Code: wire.CodeEgressDenied})
	expectReadsAfter("a denied connection", 2)
	expectReadsAfter("no further call", 2)

	fakeClock.Step(cardRefresh)
	expectReadsAfter("the refresh interval", 3)
}

func createAgentWithCard(c *controllertest.Cluster, cardURL string) *v1alpha1.RemoteAgent {
	c.Helper()

	ra := &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "agent"},
		Spec:       fixtures.AgentSpecWithCard(cardURL),
	}
	c.Create(ra)
	return ra
}

// reconcileAgent runs one reconcile of a RemoteAgent, and reads it again.
func reconcileAgent(c *controllertest.Cluster, r *Reconciler, ra *v1alpha1.RemoteAgent) {
	c.Helper()

	key := client.ObjectKeyFromObject(ra)
	_, err := r.Reconcile(c.Context(), ctrl.Request{NamespacedName: key})
	c.Must(err)
	c.Must(c.Cached.Get(c.Context(), key, ra))
}
