// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// The operator keeps polling a task although CancelTask fails. It sends no reply to the task's question.
func TestTaskIsPolledWhileCancelFails(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=2s", "--status-for=CancelTask:500:-1")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("d").MessageID("m-1").Build())
	s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"cancel":true}}`)
	asking := s.Await("d", "to ask while it is canceled", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseInputRequired && d.Status.Reason() == v1alpha1.ReasonCancelRefused
	})
	if message := harness.Ready(asking).Message; strings.Contains(message, "To reply") {
		t.Errorf("a canceled job asks for a reply: %s", message)
	}
	s.Create(s.Reply("a", "d", "approve").MessageID("m-2").Build())
	s.AwaitReason("a", v1alpha1.ReasonQuestionClosed, "canceled")
	agent.Require("m-2", 0, 0)
}

// The agent may know a manifest's messageId from an earlier cluster. If it is down until the deadline, the message is
// Undelivered. The retry that the condition suggests keeps the messageId.
func TestDeliveryDeadlineBeforeTheAgentCouldBeAsked(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) {
		d.DeliveryDeadline = metav1.Duration{Duration: 4 * time.Second}
	}).Build())
	if d := s.AwaitPhase("d", v1alpha1.PhaseUndelivered); d.Status.Attempts != 0 || !strings.Contains(harness.Ready(d).Message, "may have it") {
		t.Errorf("%s; want to read that the agent may have the message", harness.Describe(d))
	}
	agent := harness.StartAgent(t, "--listen="+address)
	s.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"deliveryDeadline":"1h"}}`)
	s.RunRemedy("d")
	s.AwaitReason("d", v1alpha1.ReasonCompleted)
	agent.Require("m-1", 1, 1)
}

// Deleting a reply cancels nothing: the task belongs to the Delegation that created it.
func TestDeletingAReplyCancelsNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=3s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("q").MessageID("m-71").Build())
	s.Create(s.Reply("a", "q", "approve").MessageID("m-72").Build())
	a := s.Await("a", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Delete(a)
	s.AwaitGone(a)
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)
}
