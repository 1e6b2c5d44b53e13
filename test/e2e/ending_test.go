// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func TestCancel(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"cancel":true}}`)
	requireStatus(t, s.AwaitPhase("d", v1alpha1.PhaseCanceled), status.CurrentStatus)
	if state := agent.TaskState(d.Status.TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the task is in state %s", state)
	}
}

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

func TestCancelBeforeSending(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) { d.Suspend = true }).Build())
	s.AwaitReason("d", v1alpha1.ReasonSuspended)
	s.Kubectl("patch", "delegation", "d", "--type=merge", "--patch", `{"spec":{"cancel":true,"suspend":false}}`)
	s.AwaitPhase("d", v1alpha1.PhaseCanceled)
	agent.Require("m-1", 0, 0)
}

// spec.suspend holds a message back. The command in the condition releases it.
func TestSuspend(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) { d.Suspend = true }).Build())
	s.AwaitReason("d", v1alpha1.ReasonSuspended)
	agent.Require("m-1", 0, 0)
	s.RunRemedy("d")
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// A task that takes longer than it may is canceled, and the Delegation fails.
func TestActiveDeadline(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) {
		d.ActiveDeadlineSeconds = ptr.To[int64](2)
	}).Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseCanceled)
	if d.Status.Reason() != v1alpha1.ReasonDeadlineExceeded {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	requireStatus(t, d, status.FailedStatus)
}

// After its deadline a message is Undelivered, and the operator never sends it.
func TestDeliveryDeadline(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Build(), s.Reconciliation("d").With(func(d *v1alpha1.DelegationSpec) {
		d.DeliveryDeadline = metav1.Duration{Duration: 4 * time.Second}
	}).Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseUndelivered)
	if harness.Condition(d, v1alpha1.ConditionDelivered).Status != metav1.ConditionFalse {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent := harness.StartAgent(t, "--listen="+address)
	s.Remains("d", 2*time.Second, "to stay Undelivered", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseUndelivered })
	if n := len(agent.Ledger()); n != 0 {
		t.Errorf("the agent received %d messages", n)
	}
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

// The operator doesn't send a message after spec.notAfter. The agent may have forgotten the task of so old a manifest,
// so a retry needs force even though the lookup finds nothing.
func TestNotAfter(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) {
		d.NotAfter = &metav1.Time{Time: time.Now().Add(-time.Hour)}
	}).Build())
	if d := s.AwaitPhase("d", v1alpha1.PhaseUndelivered); !harness.HasReason(d, v1alpha1.ReasonEarlierDeliveryUnknown, "spec.notAfter", "--force") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 0, 0)
}

// The operator deletes a finished Delegation after its time to live.
func TestTimeToLive(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) {
		d.TTLSecondsAfterFinished = ptr.To[int32](1)
	}).Build())
	s.AwaitGone(s.Reconciliation("d").Build())
	agent.Require("m-1", 1, 1)
}

// With deletionPolicy Orphan the task keeps running.
func TestOrphan(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").With(func(d *v1alpha1.DelegationSpec) {
		d.DeletionPolicy = v1alpha1.DeletionOrphan
	}).Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Delete(d)
	s.AwaitGone(d)
	if state := v1alpha1.TaskState(agent.TaskState(d.Status.TaskID)); state.Terminal() {
		t.Errorf("the task is in state %s", state)
	}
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
