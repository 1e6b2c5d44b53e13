// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"strings"
	"sync"
	"testing"
	"time"

	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestConnectExplainsWhyAnAgentIsUnusable(t *testing.T) {
	const extension = "https://orders.example.com/signed/v2"
	c := newCluster(t)
	// Each case has a RemoteAgent in the namespace owner, which another namespace may use, and a Delegation of that one.
	for _, s := range []struct {
		name   string
		change func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation)
		// reason is why the agent can't be used; empty if it can. The message to the user has to name some words, and no others.
		reason       v1alpha1.Reason
		names, hides string
	}{
		{"a Delegation may use an agent of another namespace", func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation) {}, "", "", ""},
		{"it may not after the owner withdrew the permission", func(ra *v1alpha1.RemoteAgent, _ *v1alpha1.Delegation) {
			ra.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSame
		}, "ObjectNotFound", "spec.allowedNamespaces", ""},
		{"an accepted task is still in reach after that", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Spec.AllowedNamespaces.From, d.Status.TaskID = v1alpha1.NamespacesFromSame, "t-1"
		}, "", "", ""},
		{"the owner learns what is wrong with the agent", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Spec.Authentication, d.Namespace = fixtures.BearerFrom("vault", "token"), ra.Namespace
		}, "ObjectNotFound", "vault", ""},
		{"others only learn the reason", func(ra *v1alpha1.RemoteAgent, _ *v1alpha1.Delegation) {
			ra.Spec.Authentication = fixtures.BearerFrom("vault", "token")
		}, "ObjectNotFound", "ask its owner", "vault"},
		{"a message without an extension that the agent requires isn't sent", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card, d.Spec.Message.Extensions = &v1alpha1.CardStatus{RequiredExtensions: []string{extension}}, []string{"other"}
		}, v1alpha1.ReasonInvalidSpec, extension, ""},
		{"a message with the extension is sent", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{extension}}
			d.Spec.Message.Extensions = []string{extension}
		}, "", "", ""},
		{"the task of a message in doubt is found without the extension", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{extension}}
			d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		}, "", "", ""},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := c.NewAgent(c.NewNamespace(), "http://127.0.0.1:1", func(spec *v1alpha1.RemoteAgentSpec) {
				spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
			})
			d := fixtures.Delegation(c.NewNamespace(), ra.Namespace)
			s.change(ra, d)
			card := ra.Status.Card
			c.Update(ra)
			ra.Status.Card = card
			c.MakeReady(ra)
			v, err := c.Agents.Connect(t.Context(), d)
			switch {
			case err != nil:
				t.Fatal(err)
			case (v.Problem == nil) != (s.reason == "") ||
				(v.Client == nil) != (s.reason != "" && s.reason != v1alpha1.ReasonInvalidSpec):
				t.Fatalf("problem %+v, client %p; want %q", v.Problem, v.Client, s.reason)
			case v.Problem == nil && !v.Shared && ra.Spec.AllowedNamespaces.From == v1alpha1.NamespacesFromAll:
				t.Error("the agent isn't known to be shared")
			case v.Problem != nil && (v.Problem.Reason != s.reason || !strings.Contains(v.Problem.Message, s.names)):
				t.Errorf("%+v; want %s, which names %s", v.Problem, s.reason, s.names)
			case s.hides != "" && strings.Contains(v.Problem.Message, s.hides):
				t.Errorf("%q tells another namespace of %s", v.Problem.Message, s.hides)
			}
		})
	}
}

// Otherwise a Delegation would tell which RemoteAgents other namespaces have.
func TestForbiddenAgentsLookLikeMissingOnes(t *testing.T) {
	c := newCluster(t)
	forbidden, empty, own := c.NewNamespace(), c.NewNamespace(), c.NewNamespace()
	c.NewAgent(forbidden, "http://127.0.0.1:1", nil)
	// No watch tells a manager of some namespaces about the others.
	c.Agents.Namespaces = []string{forbidden, empty, own}
	status, now := map[string]string{}, clocktesting.NewFakeClock(time.Now())
	c.Clock = now
	for _, ns := range []string{forbidden, empty} {
		d := fixtures.Delegation(own, ns)
		d.Name = ns
		c.Create(d)
		c.reconcile(d)
		now.Step(conditions.MissingGrace)
		if again := c.reconcile(d).RequeueAfter; again != agentpool.UnwatchedRecheckInterval {
			t.Errorf("the RemoteAgent is looked for again after %s, want %s", again, agentpool.UnwatchedRecheckInterval)
		}
		for _, condition := range c.Read(d).Status.Conditions {
			status[ns] += strings.ReplaceAll(condition.Type+" "+condition.Reason+" "+condition.Message+"\n", ns, "AGENTS")
		}
	}
	if status[forbidden] != status[empty] || !strings.Contains(status[empty], "ObjectNotFound") {
		t.Errorf("forbidden:\n%s\nmissing:\n%s", status[forbidden], status[empty])
	}
}

// After a restart many workers need an agent concurrently. A client that lost the race would be closed.
func TestWorkersShareAClient(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	c.NewAgent(ns, "http://127.0.0.1:1", nil)
	clients := make([]*agentclient.Client, 16)
	var workers sync.WaitGroup
	for i := range clients {
		workers.Go(func() {
			v, err := c.Agents.Connect(t.Context(), fixtures.Delegation(ns, ""))
			if err != nil || v.Problem != nil {
				t.Error(err, v.Problem)
			}
			clients[i] = v.Client
		})
	}
	workers.Wait()
	for i, got := range clients {
		if got == nil || got != clients[0] {
			t.Fatalf("worker %d has another client than worker 0: %p, %p", i, got, clients[0])
		}
	}
}
