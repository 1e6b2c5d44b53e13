// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"crypto/sha256"
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// createWithStatus creates a Delegation and writes its status in place of a manager.
func createWithStatus(t *testing.T, s *harness.Space, d *v1alpha1.Delegation, status v1alpha1.DelegationStatus) {
	t.Helper()

	s.Create(d)

	d.Status = status
	if err := s.Client.Status().Update(t.Context(), d); err != nil {
		t.Fatal(err)
	}
}

// createBatch creates job-1, job-2 and so on with the label batch=7.
func createBatch(t *testing.T, s *harness.Space, statuses ...v1alpha1.DelegationStatus) {
	t.Helper()

	for i, status := range statuses {
		job := s.Delegation(fmt.Sprint("job-", i+1)).Build()
		job.Labels = map[string]string{"batch": "7"}
		createWithStatus(t, s, job, status)
	}
}

func inPhase(phase v1alpha1.Phase) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{Phase: phase}
}

func unknownAfter(attempts int32) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: attempts}
}

// failedTask returns the status of a job whose task has failed. Its retry needs no force.
func failedTask(tools ...v1alpha1.ToolStatus) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{
		Phase:      v1alpha1.PhaseFailed,
		Conditions: notReady(v1alpha1.ReasonFailed),
		TaskID:     "t-1",
		State:      v1alpha1.TaskStateFailed,
		Delivery: v1alpha1.DeliveryStatus{
			State:    v1alpha1.DeliveryAccepted,
			Internal: v1alpha1.DeliveryInternal{Format: record.StatusFormat},
		},
		Tools: tools,
	}
}

// pastDeadline returns the status of a job whose task didn't stop at its deadline. Its retry needs force.
func pastDeadline() v1alpha1.DelegationStatus {
	status := failedTask()
	status.Conditions = notReady(v1alpha1.ReasonDeadlineExceeded)
	status.State = v1alpha1.TaskStateWorking
	status.RetryNeedsForce = true
	return status
}

// expiredQuestion returns the status of a job whose question has expired before any call.
func expiredQuestion() v1alpha1.DelegationStatus {
	status := pastDeadline()
	status.State = v1alpha1.TaskStateInputRequired
	status.Verdict.Outcome = v1alpha1.VerdictNoCall
	return status
}

func completedWith(artifacts ...v1alpha1.ArtifactStatus) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, Results: v1alpha1.Results{Artifacts: artifacts}}
}

// asking returns the status of a task whose first question has these parts.
func asking(parts ...v1alpha1.ArtifactStatus) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhaseInputRequired,
		TaskID:   "t-1",
		Summary:  "Pay?",
		Question: "Pay?",
		Questions: []v1alpha1.Question{{
			Number:  1,
			Time:    metav1.Now(),
			Digest:  harness.AnyDigest,
			Preview: "Pay?",
			Results: v1alpha1.Results{Artifacts: parts},
		}},
	}
}

// claimedBy returns the status of a task whose first question a reply has claimed.
func claimedBy(name string, uid types.UID) v1alpha1.DelegationStatus {
	status := asking()
	status.Questions[0].Reply = &v1alpha1.Reply{Name: name, UID: uid}
	return status
}

func notReady(reason v1alpha1.Reason) []metav1.Condition {
	return []metav1.Condition{{
		Type:               v1alpha1.ConditionReady,
		Status:             metav1.ConditionFalse,
		Reason:             string(reason),
		LastTransitionTime: metav1.Now(),
	}}
}

// textArtifact returns an artifact whose content is in the status.
func textArtifact(name, text string) v1alpha1.ArtifactStatus {
	return v1alpha1.ArtifactStatus{Name: name, Text: text, Size: int64(len(text)), Digest: digest(text)}
}

func digest(content string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(content)))
}

// createSeptember creates the ConfigMap with the inputs of the finance example.
func createSeptember(t *testing.T, s *harness.Space) {
	t.Helper()

	s.Create(s.ConfigMap("september", map[string]string{
		"ledger.csv": sample(t, "ledger.csv"),
		"bank.csv":   sample(t, "bank.csv"),
	}))
}

// setAgentStatus writes a RemoteAgent's status in place of a manager.
func setAgentStatus(t *testing.T, s *harness.Space, ra *v1alpha1.RemoteAgent, endpoint string, configured metav1.ConditionStatus) {
	t.Helper()

	ra.Status.ObservedGeneration = ra.Generation
	ra.Status.Endpoint = &v1alpha1.AgentInterface{URL: endpoint, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"}
	ra.Status.Conditions = []metav1.Condition{{
		Type:               v1alpha1.ConditionConfigured,
		Status:             configured,
		Reason:             "Examined",
		LastTransitionTime: metav1.Now(),
	}}

	if err := s.Client.Status().Update(t.Context(), ra); err != nil {
		t.Fatal(err)
	}
}

// startScripted runs the operator and a scripted agent. The agent doesn't deduplicate, so its ledger shows each send.
func startScripted(t *testing.T, s *harness.Space) *harness.ScriptedAgent {
	t.Helper()

	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.StartManager()

	return agent
}

// batchJob returns a job of the batch 7 whose messageId is its name.
func batchJob(s *harness.Space, name, script string) *v1alpha1.Delegation {
	d := s.Script(name, script).MessageID(name).Build()
	d.Labels = map[string]string{"batch": "7"}
	return d
}
