// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These helpers read and change a Delegation without regard to the simulated world.

func simIsReply(d *v1alpha1.Delegation) bool {
	return d.Spec.Continues != nil
}

// simJournaledAttempt returns the attempt in the journal. It is nil if there is none, also if the record can infer one from the status.
func simJournaledAttempt(d *v1alpha1.Delegation) *record.Attempt {
	rec := record.Read(d)
	if rec.JournalInferred {
		return nil
	}
	return rec.Attempt
}

// simWasAttempted reports whether a Delegation has one of the fields that are written together with the first attempt.
func simWasAttempted(d *v1alpha1.Delegation) bool {
	return d.Spec.Attempted || slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) || d.Status.Attempts > 0
}

func simEntersDoubt(old, next *v1alpha1.Delegation) bool {
	return next.Status.Delivery.State == v1alpha1.DeliveryInDoubt && old.Status.Delivery.State != v1alpha1.DeliveryInDoubt
}

// simIsWithdrawn reports whether a user has canceled or deleted a Delegation, or the job that it replies to.
func simIsWithdrawn(d, job *v1alpha1.Delegation) bool {
	if record.Read(d).IsStopped() {
		return true
	}
	return simIsReply(d) && (job == nil || record.Read(job).IsStopped())
}

func simReportsFailedCalls(d *v1alpha1.Delegation) bool {
	reason := d.Status.Reason()
	return reason == v1alpha1.ReasonAgentUnreachable || reason == v1alpha1.ReasonAgentFailing
}

// simPlaceholder matches a placeholder in a reportTemplate.
var simPlaceholder = regexp.MustCompile(`\{[a-zA-Z]+\}`)

// simReports reports whether the Ready condition was made from a template. Several templates have the same reason.
func simReports(d *v1alpha1.Delegation, template reportTemplate) bool {
	if d.Status.Reason() != template.reason {
		return false
	}

	ready := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady)
	for _, fixedText := range simPlaceholder.Split(template.message, -1) {
		if !strings.Contains(ready.Message, fixedText) {
			return false
		}
	}
	return true
}

// simDeadlineStart returns when a deadline that first began at some time has last restarted.
func simDeadlineStart(began time.Time, status *v1alpha1.DelegationStatus) time.Time {
	if status.Delivery.ResumeTime == nil {
		return began
	}
	return latest(began, status.Delivery.ResumeTime.Time)
}

// simWithUpdate returns a copy of a Delegation with the status of an update and the artifacts that the agent returned. As in package
// results, a response without artifacts removes none.
func simWithUpdate(old *v1alpha1.Delegation, update Update) *v1alpha1.Delegation {
	updated := *old
	updated.Status = update.Status

	result := update.ResultToStore
	if result != nil && result.Task != nil && len(result.Task.Artifacts) > 0 {
		updated.Status.Artifacts = []v1alpha1.ArtifactStatus{{ArtifactID: result.Task.Artifacts[0].ID}}
	}
	return &updated
}
