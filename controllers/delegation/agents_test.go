// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

const signedOrdersExtension = "https://orders.example.com/signed/v2"

func TestConnectAcceptsAUsableAgent(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation){
		"a Delegation may use a shared agent of another namespace": func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation) {},
		"an accepted task stays reachable after the permission is withdrawn": func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSame
			d.Status.TaskID = "t-1"
		},
		"a message with the required extension is sent": func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{signedOrdersExtension}}
			d.Spec.Message.Extensions = []string{signedOrdersExtension}
		},
		"a message in doubt is looked up without the required extension": func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{signedOrdersExtension}}
			d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		},
	}
	for name, given := range cases {
		t.Run(name, func(t *testing.T) {
			agent, ra := shared.forSubtest(t).connectToSharedAgent(given)

			if agent.Problem != nil {
				t.Fatalf("got the problem %+v, want none", agent.Problem)
			}
			if agent.Client == nil {
				t.Error("the agent has no client")
			}
			if ra.Spec.AllowedNamespaces.From == v1alpha1.NamespacesFromAll && !agent.Shared {
				t.Error("the agent isn't marked as shared")
			}
		})
	}
}

func TestConnectExplainsWhyAnAgentIsUnusable(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]struct {
		given         func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation)
		wantReason    v1alpha1.Reason
		wantInMessage string
		wantHidden    string
		wantClient    bool
	}{
		"another namespace can't use the agent after the permission is withdrawn": {
			given: func(ra *v1alpha1.RemoteAgent, _ *v1alpha1.Delegation) {
				ra.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSame
			},
			wantReason:    v1alpha1.ReasonObjectNotFound,
			wantInMessage: "spec.allowedNamespaces",
		},
		"the owner learns which Secret is missing": {
			given: func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
				ra.Spec.Authentication = fixtures.BearerFrom("vault", "token")
				d.Namespace = ra.Namespace
			},
			wantReason:    v1alpha1.ReasonObjectNotFound,
			wantInMessage: "vault",
		},
		"another namespace learns only the reason": {
			given: func(ra *v1alpha1.RemoteAgent, _ *v1alpha1.Delegation) {
				ra.Spec.Authentication = fixtures.BearerFrom("vault", "token")
			},
			wantReason:    v1alpha1.ReasonObjectNotFound,
			wantInMessage: "ask its owner",
			wantHidden:    "vault",
		},
		"a message without the required extension isn't sent": {
			given: func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
				ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{signedOrdersExtension}}
				d.Spec.Message.Extensions = []string{"other"}
			},
			wantReason:    v1alpha1.ReasonInvalidSpec,
			wantInMessage: signedOrdersExtension,
			wantClient:    true,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			agent, _ := shared.forSubtest(t).connectToSharedAgent(tc.given)

			if hasClient := agent.Client != nil; hasClient != tc.wantClient {
				t.Errorf("the agent has a client: %t, want %t", hasClient, tc.wantClient)
			}

			problem := agent.Problem
			if problem == nil || problem.Reason != tc.wantReason {
				t.Fatalf("got the problem %+v, want the reason %s", problem, tc.wantReason)
			}
			if !strings.Contains(problem.Message, tc.wantInMessage) {
				t.Errorf("the message is %q, want it to contain %q", problem.Message, tc.wantInMessage)
			}
			if tc.wantHidden != "" && strings.Contains(problem.Message, tc.wantHidden) {
				t.Errorf("the message %q reveals %q", problem.Message, tc.wantHidden)
			}
		})
	}
}

// Otherwise a Delegation would reveal which RemoteAgents other namespaces have.
func TestForbiddenAgentsLookLikeMissingOnes(t *testing.T) {
	c := newCluster(t)
	fakeClock := clocktesting.NewFakeClock(time.Now())
	c.Clock = fakeClock

	forbidden := c.NewNamespace()
	empty := c.NewNamespace()
	own := c.NewNamespace()
	c.NewAgent(forbidden, unusedURL, nil)
	// No watch tells a manager of some namespaces about the others.
	c.Agents.Namespaces = []string{forbidden, empty, own}

	reported := map[string]string{}
	for _, agentNamespace := range []string{forbidden, empty} {
		d := fixtures.Delegation(own, agentNamespace)
		d.Name = agentNamespace
		c.Create(d)

		c.reconcile(d)
		fakeClock.Step(conditions.MissingGrace)
		result := c.reconcile(d)

		if result.RequeueAfter != agentpool.UnwatchedRecheckInterval {
			t.Errorf("RequeueAfter is %s, want %s", result.RequeueAfter, agentpool.UnwatchedRecheckInterval)
		}
		for _, condition := range c.Read(d).Status.Conditions {
			line := fmt.Sprintln(condition.Type, condition.Reason, condition.Message)
			reported[agentNamespace] += strings.ReplaceAll(line, agentNamespace, "AGENTS")
		}
	}

	if diff := cmp.Diff(reported[empty], reported[forbidden]); diff != "" {
		t.Errorf("the conditions differ (-missing +forbidden):\n%s", diff)
	}
	if !strings.Contains(reported[empty], "ObjectNotFound") {
		t.Errorf("the conditions are %q, want the reason ObjectNotFound", reported[empty])
	}
}

// After a restart many workers need an agent concurrently. A client that lost the race would be closed.
func TestWorkersShareAClient(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	c.NewAgent(ns, unusedURL, nil)

	clients := make([]*agentclient.Client, 16)
	var group sync.WaitGroup
	for i := range clients {
		group.Go(func() {
			agent, err := c.Agents.Connect(t.Context(), fixtures.Delegation(ns, ""))
			if err != nil || agent.Problem != nil {
				t.Errorf("worker %d got the error %v and the problem %+v, want neither", i, err, agent.Problem)
			}
			clients[i] = agent.Client
		})
	}
	group.Wait()

	if clients[0] == nil {
		t.Fatal("worker 0 has no client")
	}
	for i, got := range clients {
		if got != clients[0] {
			t.Errorf("worker %d has the client %p, want that of worker 0, %p", i, got, clients[0])
		}
	}
}

// connectToSharedAgent connects a Delegation to a RemoteAgent of another namespace that all may use, after a change to both.
func (c *cluster) connectToSharedAgent(change func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation)) (agentpool.Agent, *v1alpha1.RemoteAgent) {
	c.Helper()

	ra := c.NewAgent(c.NewNamespace(), unusedURL, func(spec *v1alpha1.RemoteAgentSpec) {
		spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
	})
	d := fixtures.Delegation(c.NewNamespace(), ra.Namespace)
	change(ra, d)

	card := ra.Status.Card // Update resets the status.
	c.Update(ra)
	ra.Status.Card = card
	c.MakeReady(ra)

	agent, err := c.Agents.Connect(c.Context(), d)
	c.Must(err)
	return agent, ra
}
