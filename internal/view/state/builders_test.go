// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

type option = func(*v1alpha1.Delegation)

func newDelegation(name string, phase v1alpha1.Phase, reason v1alpha1.Reason, options ...option) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: name}}
	d.Spec.AgentRef.Name = "finance"
	d.Status.Phase = phase
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(reason)}}

	for _, apply := range options {
		apply(d)
	}

	d.Status.RetryNeedsForce = record.NeedsForce(&d.Status)
	return d
}

// newJob returns the job x.
func newJob(phase v1alpha1.Phase, reason v1alpha1.Reason, options ...option) *v1alpha1.Delegation {
	return newDelegation("x", phase, reason, options...)
}

// newReply returns the reply r to the question that withQuestion gives the job x.
func newReply(phase v1alpha1.Phase, reason v1alpha1.Reason) *v1alpha1.Delegation {
	d := newDelegation("r", phase, reason)
	d.Spec.Continues = &v1alpha1.QuestionReference{Name: "x", Digest: "11"}
	return d
}

func withTask(d *v1alpha1.Delegation) {
	d.Status.TaskID = "t-1"
	d.Status.Delivery.State = v1alpha1.DeliveryAccepted
}

func withFailedTask(d *v1alpha1.Delegation) {
	withTask(d)
	d.Status.State = v1alpha1.TaskStateFailed
}

// beforeWork gives a job a task that has failed without a call of the expected tool pay.
func beforeWork(d *v1alpha1.Delegation) {
	withFailedTask(d)
	expectingPay(d)
	d.Status.Verdict.Outcome = v1alpha1.VerdictNoCall
	d.Status.Delivery.Internal.Format = record.StatusFormat
}

// afterWork gives a job a task that has failed after a call of the expected tool pay.
func afterWork(d *v1alpha1.Delegation) {
	withFailedTask(d)
	expectingPay(d)
	d.Status.Tools = []v1alpha1.ToolStatus{{Name: "pay", InDoubt: 1}}
	d.Status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForForce
}

// withExpiredQuestion gives a job a task that has ended at its question, without a call.
func withExpiredQuestion(d *v1alpha1.Delegation) {
	withTask(d)
	d.Status.State = v1alpha1.TaskStateInputRequired
	d.Status.Verdict.Outcome = v1alpha1.VerdictNoCall
	d.Status.Delivery.Internal.Format = record.StatusFormat
}

func expectingPay(d *v1alpha1.Delegation) {
	d.Spec.Expect = &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay"}}}
}

func safeToRepeat(d *v1alpha1.Delegation) {
	d.Spec.SafeToRepeat = true
}

func withEarlierTask(d *v1alpha1.Delegation) {
	d.Status.RetryHistory = []v1alpha1.RetryRecord{{TaskID: "t-0"}}
}

func withQuestion(d *v1alpha1.Delegation) {
	d.Status.Questions = []v1alpha1.Question{{Number: 1, Digest: "11"}}
}

func withQuestions(questions ...v1alpha1.Question) option {
	return func(d *v1alpha1.Delegation) { d.Status.Questions = questions }
}

func fromHistory(d *v1alpha1.Delegation) {
	d.Status.Questions[0].Internal.Fingerprint.History = "22"
}

func canceled(d *v1alpha1.Delegation) {
	d.Spec.Cancel = true
}

func cancellationPending(d *v1alpha1.Delegation) {
	d.Status.Delivery.Cancellation = v1alpha1.CancellationRequested
}

func waitingForResponse(d *v1alpha1.Delegation) {
	d.Status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForResponse
}

func waitingForAgent(d *v1alpha1.Delegation) {
	d.Status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForAgent
}

func withUnreadResponse(d *v1alpha1.Delegation) {
	d.Status.OmittedArtifacts = &v1alpha1.OmittedArtifacts{Unlisted: 1, Unreadable: true, Message: "the response is too large"}
}

func withDigestMismatch(d *v1alpha1.Delegation) {
	d.Status.Delivery.LastError.Code = wire.CodeDigestMismatch
}

func withSharedAgent(d *v1alpha1.Delegation) {
	d.Spec.AgentRef.Namespace = "platform"
}

func withArtifact(d *v1alpha1.Delegation) {
	d.Status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "a.md"}}
}

func withMainResult(d *v1alpha1.Delegation) {
	d.Status.Result.Artifact = "a.md"
}

func refiningX(d *v1alpha1.Delegation) {
	d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "x"}}
}

func inOtherNamespace(d *v1alpha1.Delegation) {
	d.Namespace = "other"
}

// withInputsFrom adds a part that refers to the result of each source.
func withInputsFrom(sources ...string) option {
	return func(d *v1alpha1.Delegation) {
		for _, source := range sources {
			from := &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: source}}
			d.Spec.Message.Parts = append(d.Spec.Message.Parts, v1alpha1.Part{ValueFrom: from})
		}
	}
}
