// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func pointAgentAt(s *harness.Space, agent *harness.ScriptedAgent) {
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "-p", fmt.Sprintf(`{"spec":{"cardURL":%q}}`, agent.URL))
}

// Both instances deduplicate and list their tasks, but neither knows the other's messages.
func TestAnotherEndpointGetsNoCopyAndFailsNoTask(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	blue := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	green := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.Create(provingAgent(s, blue).Deduplicates().Build(), s.Script("accepted", "hold").Build())
	s.StartManager()
	s.AwaitPhase("accepted", v1alpha1.PhaseWorking)
	blue.Set(harness.Switches{Deduplicate: true, DropResponses: true})
	s.Create(s.Script("open", "hold").MessageID("m").Build())
	s.AwaitReason("open", v1alpha1.ReasonRecovering)

	pointAgentAt(s, green)
	s.AwaitReason("open", v1alpha1.ReasonOutcomeUnknown, "another endpoint")
	s.AwaitReason("accepted", v1alpha1.ReasonWrongEndpoint)
	blue.RequireTasks("open", "m")
	green.RequireTasks("open")

	pointAgentAt(s, blue)
	blue.Release("accepted")
	s.AwaitPhase("accepted", v1alpha1.PhaseCompleted)
}
