// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestProxyServesOnlyTheRemoteAgentsOfItsNamespaces(t *testing.T) {
	owner := cluster.Space(t)
	neighbor := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	proxy := harness.StartDedupProxy(t, agent.URL, "--store=memory", "--namespaces="+owner.Namespace)
	owner.StartManager("--namespaces=" + owner.Namespace + "," + neighbor.Namespace)
	owner.Create(owner.RemoteAgent(proxy.URL).With(func(spec *v1alpha1.RemoteAgentSpec) {
		spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
	}).Build())

	t.Run("the owner's RemoteAgent serves the namespaces that it is shared with", func(t *testing.T) {
		s := neighbor.In(t)

		s.Create(s.Script("guest", "now").AgentIn(owner.Namespace, harness.AgentName).Build())

		s.AwaitPhase("guest", v1alpha1.PhaseCompleted)
	})

	for name, ra := range map[string]*harness.RemoteAgentBuilder{
		"card":     neighbor.RemoteAgent(proxy.URL),
		"endpoint": neighbor.RemoteAgent("").Endpoint(proxy.URL + "/a2a"),
	} {
		t.Run("a neighbor's RemoteAgent with the "+name+" is refused", func(t *testing.T) {
			s := neighbor.In(t)

			s.Create(ra.Named(name).Build(), s.Script(name, "now").Agent(name).Build())

			s.AwaitAgentReason(name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, "namespace not served", "--namespaces")
			d := s.AwaitReason(name, v1alpha1.ReasonAuthenticationFailed, "namespace not served", "NAMESPACES", "--namespaces")
			assert.Equal(t, "phase", d.Status.Phase, v1alpha1.PhasePending)
			assert.Omits(t, "the message", harness.Ready(d).Message, "credentials")
			agent.RequireTasks(name)
		})
	}
}

// The URL for tokens can lead to another namespace's agent too.
func TestRequestForATokenIdentifiesTheNamespace(t *testing.T) {
	var digests sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		digests.Store(r.URL.Path, r.Header.Get(egress.NamespaceHeader))
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(server.Close)
	s, _ := startWithSecrets(t)

	s.Create(
		s.Secret("client", map[string]string{"secret": "made-up"}),
		s.RemoteAgent("").Endpoint(server.URL).With(func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Authentication = &v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
				TokenURL:        server.URL + "/token",
				ClientID:        "c",
				ClientSecretRef: &v1alpha1.KeyReference{Name: "client", Key: "secret"},
			}}
		}).Build(),
	)

	harness.Eventually(t, harness.Patience, "a request for a token", func(context.Context) (bool, string) {
		digest, _ := digests.Load("/token")
		return digest == egress.NamespaceDigest(s.Namespace), fmt.Sprint("the digest ", digest)
	})
}
