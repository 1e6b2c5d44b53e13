// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func TestCardsThatNeverArriveHoldUpNoOtherNamespace(t *testing.T) {
	t.Parallel()
	s, other := cluster.Space(t), cluster.Space(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	s.StartManager("--namespaces", s.Namespace+","+other.Namespace)
	url := harness.StartInstantAgent(t, harness.AnswerCompletedTask)
	s.Create(s.RemoteAgent(url).Build())
	s.AwaitAgentReady(harness.AgentName)
	for i := range 40 {
		s.Create(s.RemoteAgent(silent.URL).Named(fmt.Sprint("silent-", i)).Build())
	}
	other.Create(other.RemoteAgent(url).Build(), other.Delegation("d").Build())
	other.AwaitPhase("d", v1alpha1.PhaseCompleted)
}
