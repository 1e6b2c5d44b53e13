// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDoneIsOfferedFirstIfTheWorkMayBeDone(t *testing.T) {
	cases := map[string]struct {
		job       *v1alpha1.Delegation
		wantDone  bool
		wantInbox bool
	}{
		"a failure after work waits for a check": {
			job:       newJob("Failed", "FailedAfterWork", afterWork),
			wantDone:  true,
			wantInbox: true,
		},
		"a job that has passed its deadline waits for a check": {
			job:       newJob("Failed", "DeadlineExceeded", withTask),
			wantDone:  true,
			wantInbox: true,
		},
		"an abandoned job isn't in the inbox": {
			job:      newJob("Failed", "Abandoned", withTask),
			wantDone: true,
		},
		"a job that is safe to repeat isn't in the inbox": {
			job:      newJob("Failed", "FailedAfterWork", afterWork, safeToRepeat),
			wantDone: true,
		},
		"a job leaves the inbox as soon as it has a decision": {
			job: newJob("Failed", "FailedAfterWork", afterWork, func(d *v1alpha1.Delegation) {
				d.Generation++
				d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionDone}
			}),
			wantDone: true,
		},
		"a canceled job needs nothing":                      {job: newJob("Failed", "FailedAfterWork", afterWork, canceled)},
		"a plain failure is retried":                        {job: newJob("Failed", "Failed", withFailedTask)},
		"a question that expired without a call is retried": {job: newJob("Failed", "DeadlineExceeded", withExpiredQuestion)},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "offer of Done", OverruleStep(Prompt{}, tc.job, nil).Command != "", tc.wantDone)
			assert.Equal(t, "place in the inbox", Urgency(tc.job) == urgencyNeedsAttention, tc.wantInbox)
		})
	}
}

func TestAdviceForARetrySaysWhatMayHaveRun(t *testing.T) {
	cases := map[string]struct {
		job         *v1alpha1.Delegation
		wantAdvice  string
		wantCommand string
	}{
		"nothing has run before an expired question": {
			job:         newJob("Failed", "DeadlineExceeded", withExpiredQuestion),
			wantAdvice:  "the task shows no work",
			wantCommand: "kubectl delegation retry x",
		},
		"an earlier task may have worked before a question expired": {
			job:         newJob("Failed", "DeadlineExceeded", withExpiredQuestion, withEarlierTask),
			wantAdvice:  "If the work wasn't done",
			wantCommand: "kubectl delegation retry x --force",
		},
		"a task that didn't stop may still do the work": {
			job: newJob("Failed", "DeadlineExceeded", withTask, func(d *v1alpha1.Delegation) {
				d.Status.State = v1alpha1.TaskStateWorking
			}),
			wantAdvice:  "may still be running",
			wantCommand: "kubectl delegation retry x --force",
		},
		"a call without a result may still do the work": {
			job: newJob("Failed", "FailedAfterWork", afterWork, func(d *v1alpha1.Delegation) {
				d.Status.Tools = []v1alpha1.ToolStatus{{Name: "pay", InDoubt: 1}}
			}),
			wantAdvice:  "can still take effect",
			wantCommand: "kubectl delegation retry x --force",
		},
		"a failure before any call needs no check": {
			job:         newJob("Failed", "Failed", beforeWork),
			wantAdvice:  "No tool was called",
			wantCommand: "kubectl delegation retry x",
		},
		"nor does a task that has only read": {
			job: newJob("Failed", "Failed", beforeWork, func(d *v1alpha1.Delegation) {
				d.Status.Tools = []v1alpha1.ToolStatus{{Name: "get_pod", Succeeded: 1}}
			}),
			wantAdvice:  "has only read",
			wantCommand: "kubectl delegation retry x",
		},
		"a tool of an earlier task may run again": {
			job: newJob("Failed", "Failed", withFailedTask, withEarlierTask, func(d *v1alpha1.Delegation) {
				d.Status.RetryHistory[0].Tools = []v1alpha1.ToolStatus{{Name: "pay", Succeeded: 1}}
			}),
			wantAdvice:  "A tool was already called",
			wantCommand: "kubectl delegation retry x",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			step := NextStep(Prompt{Namespace: "books"}, tc.job, nil)

			assert.Contains(t, "advice", step.Advice, tc.wantAdvice)
			assert.Equal(t, "command", step.Command, tc.wantCommand)
		})
	}
}

func TestDoneAfterARejectionIsLeftToAnApprover(t *testing.T) {
	rejection := &v1alpha1.Reply{Name: "no", Time: new(metav1.Now()), Rejection: true}
	job := newJob("Failed", "FailedAfterWork", afterWork, withQuestions(v1alpha1.Question{Number: 1, Reply: rejection}))

	assert.Contains(t, "advice", OverruleStep(Prompt{}, job, nil).Advice, "was rejected", "have an approver")
}

func TestDoneIsOfferedForAMissingResult(t *testing.T) {
	job := newJob("Completed", "ResultMissing", withTask, func(d *v1alpha1.Delegation) {
		failure := metav1.Condition{Type: v1alpha1.ConditionSucceeded, Status: metav1.ConditionFalse}
		d.Status.Conditions = append(d.Status.Conditions, failure)
	})

	assert.Equal(t, "command", OverruleStep(Prompt{Namespace: "books"}, job, nil).Command, "kubectl delegation resolve x --done")
}

func TestJobWhoseRetryWaitsLeavesTheInboxAndCanStillBeMarkedAsDone(t *testing.T) {
	job := &v1alpha1.Delegation{}
	job.Name = "pay"
	job.Status.Phase = v1alpha1.PhaseFailed
	job.Status.TaskID = "t-1"
	job.Status.Delivery.State = v1alpha1.DeliveryAccepted
	job.Status.Verdict.Outcome = v1alpha1.VerdictFailedAfterWork
	assert.Equal(t, "in the inbox before the retry", AwaitsVerification(job), true)

	job.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: record.Read(job).SentMessageID(), Force: true}

	assert.Equal(t, "in the inbox", AwaitsVerification(job), false)
	assert.Contains(t, "the step", OverruleStep(Prompt{}, job, nil).Command, "--done")
}
