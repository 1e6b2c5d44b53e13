// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// An older schema has accepted values that Go can't decode. The first manager receives them in a watch, the second one
// in a list.
func TestUndecodableObjectsStopNothingElse(t *testing.T) {
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	manager := s.StartManager()
	values := map[string]struct{ field, value string }{
		"time":     {"notAfter", `"2130-01-01t00:00:00z"`},
		"large":    {"ttlSecondsAfterFinished", "3000000000"},
		"fraction": {"activeDeadlineSeconds", "100.00000001"},
	}
	s.Create(s.RemoteAgent(agent.URL).Build(), s.RemoteAgent(agent.URL).Named("broken").Build(),
		s.Schedule("@yearly", s.Reconciliation("broken").Build()), s.Reconciliation("done").Build(),
		s.RemoteAgent(harness.StartAgent(t, "--delay=10m").URL).Named("slow").Build(), s.Reconciliation("running").Agent("slow").Build())
	s.Create(s.Reconciliation("unwanted").Agent("slow").Build())
	for name := range values {
		s.Create(s.Reconciliation(name).MessageID(name).Suspended().Build())
	}
	s.AwaitPhase("done", v1alpha1.PhaseCompleted)
	s.AwaitReason("running", v1alpha1.ReasonSubmitted)
	s.AwaitReason("unwanted", v1alpha1.ReasonSubmitted)
	patch := func(object, spec string) { s.Kubectl("patch", object, "--type=merge", "-p", `{"spec":{`+spec+`}}`) }
	s.WithLooseSchemas(func() {
		for name, v := range values {
			patch("delegation/"+name, fmt.Sprintf(`"suspend":false,%q:%s`, v.field, v.value))
		}
		patch("delegation/done", `"ttlSecondsAfterFinished":3000000000`)
		patch("delegation/running", `"ttlSecondsAfterFinished":3000000000`)
		patch("delegation/unwanted", `"ttlSecondsAfterFinished":3000000000`)
		patch("remoteagent/broken", `"delivery":{"attemptTimeout":"3d"}`)
		patch("delegationschedule/broken", `"template":{"spec":{"ttlSecondsAfterFinished":3000000000}}`)
		s.AwaitReason("running", v1alpha1.ReasonInvalidSpec)
		s.AwaitAgentReason("broken", v1alpha1.ConditionStalled, v1alpha1.ReasonInvalidSpec, "spec.delivery.attemptTimeout")
		for name, v := range values {
			s.AwaitReason(name, v1alpha1.ReasonInvalidSpec, "spec."+v.field, v.value, "kubectl edit")
		}
		s.AwaitSchedule("broken", "to name its field", func(schedule *v1alpha1.DelegationSchedule) bool {
			stalled := meta.FindStatusCondition(schedule.Status.Conditions, v1alpha1.ConditionStalled)
			return stalled != nil && strings.Contains(stalled.Message, "spec.template.spec.ttlSecondsAfterFinished")
		})
		manager.Stop()
		patch("delegation/large", `"ttlSecondsAfterFinished":4000000000`)
	})

	s.StartManager()
	s.Create(s.Reconciliation("other").Build())
	s.AwaitPhase("other", v1alpha1.PhaseCompleted)
	s.AwaitReason("large", v1alpha1.ReasonInvalidSpec, "4000000000")
	if ran := s.Plugin("", "get"); ran.Code != 0 || !strings.Contains(ran.Stdout, "fraction") {
		t.Errorf("the plugin doesn't list the Delegations: %s", ran.Output)
	}
	if ran := s.Plugin("", "create", "copy", "--from=time"); ran.Code == 0 || !strings.Contains(ran.Output, "spec.notAfter") {
		t.Errorf("the plugin copies a Delegation without its field: %s", ran.Output)
	}
	if d := s.Get("done"); !harness.HasReason(d, v1alpha1.ReasonCompleted) {
		t.Errorf("a finished Delegation has lost its outcome: %s", harness.Describe(d))
	}
	for name := range values {
		agent.Require(name, 0, 0)
		if s.Get(name).DecodeError == "" {
			t.Errorf("a write has erased the field of %s", name)
		}
	}

	for name, v := range values {
		patch("delegation/"+name, fmt.Sprintf(`%q:null`, v.field))
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	patch("delegationschedule/broken", `"template":{"spec":{"ttlSecondsAfterFinished":null}}`)
	s.AwaitSchedule("broken", "to continue", func(schedule *v1alpha1.DelegationSchedule) bool {
		return v1alpha1.ReadyReason(schedule.Status.Conditions) == v1alpha1.ReasonScheduled
	})
	patch("delegation/running", `"ttlSecondsAfterFinished":null`)
	s.AwaitReason("running", v1alpha1.ReasonSubmitted)
	s.Kubectl("delete", "delegation/done", "delegation/unwanted", "remoteagent/broken")
}
