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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	agentRights = "remoteagents,remoteagents/status"
	otherRights = "delegations,delegations/status,delegations/finalizers,delegationreceipts,delegationschedules," +
		"configmaps,secrets,events.events.k8s.io"
)

func TestForbiddenNamespaceStopsNoOtherAndIsPickedUpLater(t *testing.T) {
	const user = "manager-of-two"
	agent := harness.StartAgent(t)

	kept := newTenant(t, user)
	kept.grant(agentRights, otherRights)
	kept.Create(kept.RemoteAgent(agent.URL).Build(), kept.Reconciliation("d").Build())

	lost := newTenant(t, user)
	lost.Create(lost.RemoteAgent(agent.URL).Build(), lost.Reconciliation("d").Build())

	// This RemoteAgent is being deleted, and has to stay for its Delegation.
	leaving := lost.RemoteAgent(agent.URL).Named("leaving").Build()
	leaving.Finalizers = []string{v1alpha1.InUseFinalizer}
	running := lost.Delegation("running").Agent("leaving").Suspended().Build()
	running.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	lost.Create(leaving, running)
	lost.Delete(leaving)

	manager, probe := startManagerAs(t, kept.Space, user, kept.Namespace+","+lost.Namespace+",deleted")
	kept.AwaitPhase("d", v1alpha1.PhaseCompleted)
	awaitProbe(t, probe, http.StatusOK)

	lost.grant(agentRights)
	manager.AwaitOutput("waits for the list of")

	lost.grant(otherRights)
	lost.AwaitPhase("d", v1alpha1.PhaseCompleted)
	lost.Kubectl("get", "remoteagent/leaving")

	log := manager.Output()
	if got := strings.Count(log, "A namespace can't be listed"); got != 2 {
		t.Errorf("the manager has reported a lost namespace %d times; want once for each of the 2", got)
	}
	assert.Omits(t, "the log", log, "Failed to watch", "Secrets are not watched")
}

func TestReplicaIsReadyOnceItCanListANamespace(t *testing.T) {
	s := newTenant(t, "manager-without-lease")
	// The manager may not write a Lease, so it never leads.
	manager, probe := startManagerAs(t, s.Space, s.user, s.Namespace, "--leader-elect", "--leader-election-namespace="+s.Namespace)
	manager.AwaitOutput("A namespace can't be listed")
	awaitProbe(t, probe, http.StatusInternalServerError)

	s.grant(agentRights, otherRights)

	awaitProbe(t, probe, http.StatusOK)
}

// tenantRights grants a manager of its own what the chart's namespaces value grants.
type tenantRights struct {
	*harness.Space
	t    *testing.T
	user string
}

func newTenant(t *testing.T, managerName string) tenantRights {
	return tenantRights{Space: cluster.Space(t), t: t, user: managerName}
}

func (r tenantRights) grant(resources ...string) {
	r.t.Helper()

	for _, resource := range resources {
		name, _, _ := strings.Cut(resource, ",")
		r.Kubectl("create", "role", name, "--verb=*", "--resource="+resource)
		r.Kubectl("create", "rolebinding", name, "--role="+name, "--user="+r.user)
		awaitRight(r.t, r.Space, r.user, "watch", name)
	}
}

// startManagerAs returns the manager and the URL of its readiness probe.
func startManagerAs(t *testing.T, s *harness.Space, user, namespaces string, flags ...string) (*harness.Process, string) {
	t.Helper()

	bindEverywhere(t, s, user, trustedRole)
	kubeconfig := s.Kubeconfig()
	s.Kubectl("config", "--kubeconfig="+kubeconfig, "set", "users.test.act-as", user)

	address := harness.FreeAddress(t)
	flags = append(flags, "--kubeconfig="+kubeconfig, "--namespaces="+namespaces, "--health-probe-bind-address="+address)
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
