// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"testing"
	"time"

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

// The upgraded agent deduplicates, but it has no record of the messages from before the upgrade.
func TestDeduplicationThatIsDeclaredAfterAnAttemptPermitsNoCopy(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{DropResponses: true})
	s.Create(s.RemoteAgent(agent.URL).Lookup(v1alpha1.LookupNone, shortSettle).Build(),
		s.Script("pay", "now").MessageID("m").Build())
	s.StartManager()
	s.AwaitReason("pay", v1alpha1.ReasonRecovering)
	agent.Forget()
	agent.Set(harness.Switches{Deduplicate: true})
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge",
		"-p", fmt.Sprintf(`{"spec":{"contract":{"deduplication":{"mode":"MessageID","retention":%q}}}}`, time.Hour))
	s.AwaitPhase("pay", v1alpha1.PhaseUnknown)
	agent.RequireTasks("pay", "m")
}
