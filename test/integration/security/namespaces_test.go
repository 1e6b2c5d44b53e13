// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// tenantRights grants a manager of its own what the chart's value namespaces grants.
type tenantRights struct {
	*harness.Space
	t    *testing.T
	user string
}

func (r tenantRights) grant(resources ...string) {
	for _, resource := range resources {
		name, _, _ := strings.Cut(resource, ",")
		r.Kubectl("create", "role", name, "--verb=*", "--resource="+resource)
		r.Kubectl("create", "rolebinding", name, "--role="+name, "--user="+r.user)
		harness.Eventually(r.t, harness.Patience, "the role "+name+" to be in force", func(context.Context) (bool, string) {
			out, err := r.TryKubectl("auth", "can-i", "watch", name, "--as="+r.user)
			return err == nil, out
		})
	}
}

const (
	agentRights = "remoteagents,remoteagents/status"
	otherRights = "delegations,delegations/status,delegations/finalizers,delegationreceipts,delegationschedules," +
		"configmaps,secrets,events.events.k8s.io"
)

// startManagerAs returns the manager and the URL of its readiness probe.
func startManagerAs(t *testing.T, s *harness.Space, user, namespaces string, flags ...string) (*harness.Process, string) {
	t.Helper()
	bindEverywhere(t, s, user, trustedRole)
	path, address := s.Kubeconfig(), harness.FreeAddress(t)
	s.Kubectl("config", "--kubeconfig="+path, "set", "users.test.act-as", user)
	flags = append(flags, "--kubeconfig="+path, "--namespaces="+namespaces, "--health-probe-bind-address="+address)
	return s.StartManager(flags...), "http://" + address + "/readyz"
}

func awaitProbe(t *testing.T, url string, want int) {
	t.Helper()
	harness.Eventually(t, harness.Patience, fmt.Sprint("the probe to return ", want), func(context.Context) (bool, string) {
		response, err := http.Get(url)
		if err != nil {
			return false, err.Error()
		}
		_ = response.Body.Close()
		return response.StatusCode == want, response.Status
	})
}

func TestForbiddenNamespaceStopsNoOtherAndIsPickedUpLater(t *testing.T) {
	const user = "manager-of-two"
	kept, lost := tenantRights{cluster.Space(t), t, user}, tenantRights{cluster.Space(t), t, user}
	agent := harness.StartAgent(t)
	// This RemoteAgent is being deleted, and has to stay for its Delegation.
	leaving, running := lost.RemoteAgent(agent.URL).Named("leaving").Build(), lost.Delegation("running").Agent("leaving").Suspended().Build()
	leaving.Finalizers, running.Finalizers = []string{v1alpha1.InUseFinalizer}, []string{v1alpha1.DeliveryFinalizer}
	lost.Create(leaving, running, lost.RemoteAgent(agent.URL).Build(), lost.Reconciliation("d").Build())
	lost.Delete(leaving)
	kept.grant(agentRights, otherRights)
	kept.Create(kept.RemoteAgent(agent.URL).Build(), kept.Reconciliation("d").Build())

	manager, probe := startManagerAs(t, kept.Space, user, kept.Namespace+","+lost.Namespace+",deleted")
	kept.AwaitPhase("d", v1alpha1.PhaseCompleted)
	awaitProbe(t, probe, http.StatusOK)

	lost.grant(agentRights)
	manager.AwaitOutput("waits for the list of")
	lost.grant(otherRights)
	lost.AwaitPhase("d", v1alpha1.PhaseCompleted)
	lost.Kubectl("get", "remoteagent/leaving")

	log := manager.Output()
	if n := strings.Count(log, "A namespace can't be listed"); n != 2 || strings.Contains(log, "Failed to watch") {
		t.Errorf("the manager has reported its 2 lost namespaces %d times, or a failed watch", n)
	}
	if strings.Contains(log, "Secrets are not watched") {
		t.Error("a lost namespace keeps the manager from watching the Secrets of the others")
	}
}

func TestReplicaIsReadyOnceItCanListANamespace(t *testing.T) {
	s := tenantRights{cluster.Space(t), t, "manager-without-lease"}
	// The manager may not write a Lease, so it never leads.
	manager, probe := startManagerAs(t, s.Space, s.user, s.Namespace, "--leader-elect", "--leader-election-namespace="+s.Namespace)
	manager.AwaitOutput("A namespace can't be listed")
	awaitProbe(t, probe, http.StatusInternalServerError)
	s.grant(agentRights, otherRights)
	awaitProbe(t, probe, http.StatusOK)
}
