// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func afterNoon(d time.Duration) *metav1.Time { return &metav1.Time{Time: noon.Add(d)} }

func TestTimeCountsFromTheLatestRetry(t *testing.T) {
	job := delegation("x", "Pay").phase(v1alpha1.PhaseWorking, "Working", "")
	job.d.Status.RetryHistory = []v1alpha1.RetryRecord{{Time: *afterNoon(time.Hour)}}

	assert.Equal(t, "timing", Timing(&job.d, noon.Add(time.Hour+5*time.Second)), "5s so far")
}

func TestJobThatIsMarkedAsDoneHasNoTimeOfCompletion(t *testing.T) {
	job := delegation("x", "Pay").phase(v1alpha1.PhaseCompleted, "Completed", "")
	job.d.Status.CompletionTime = afterNoon(0)
	job.d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionDone}

	assert.Equal(t, "timing", Timing(&job.d, noon), "because it was marked as done")
}

func TestAbandonedIsSaidOnce(t *testing.T) {
	job := delegation("x", "Pay").phase(v1alpha1.PhaseFailed, "Abandoned", "abandoned by anna")
	job.d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon, Author: "anna", Note: "too late"}

	assert.Equal(t, "progress", joinLines(Progress(&job.d, false)), "x Abandoned by anna: too late")
	assert.Equal(t, "explanation", ExplainPhase(&job.d), "by anna: too late")
	assert.Equal(t, "summary", SummaryLine(&job.d, noon), "by anna")
}

func TestListsSayWhenAQuestionExpires(t *testing.T) {
	job := delegation("x", "Pay").phase(v1alpha1.PhaseInputRequired, "InputRequired", "Sure?")
	job.d.Spec.InputTimeout.Duration = time.Hour
	job.d.Status.Questions = []v1alpha1.Question{{Number: 1, Time: *afterNoon(0)}}

	const want = "(expires at 13:00:00 UTC) Sure?"
	assert.Contains(t, "the plugin's list", List(all(job), ListOptions{Now: noon}), want)
	assert.Equal(t, "the web UI's list", DescribeLatest(&job.d, false, noon), want)
}

func TestDescribeOmitsTheIDsOfADK(t *testing.T) {
	job := delegation("x", "Pay")
	job.d.Status.TaskMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"adk_session_id": "s-1", "adk_app_name": "shop", "cost": 3}`)}

	got := describe(all(job), "x", 0)

	assert.Contains(t, "description", got, "cost: 3")
	assert.Omits(t, "description", got, "adk_")
}

func TestDescribeOffersToCancelAFailedJobWhoseWorkMayBeDone(t *testing.T) {
	job := delegation("x", "Pay").phase(v1alpha1.PhaseFailed, "FailedAfterWork", "")
	job.d.Status.RetryNeedsForce = true
	job.d.Status.Delivery.State = v1alpha1.DeliveryAccepted

	assert.Contains(t, "description", describe(all(job), "x", 0), "resolve x --done", "cancel x", "retry x --force")
}

func TestCancellationClaimsOnlyWhatIsRecorded(t *testing.T) {
	for name, tc := range map[string]struct {
		client   string
		want     string
		wantTime time.Time
	}{
		"the plugin's last write is the cancellation": {
			client:   v1alpha1.FieldManager,
			want:     "a cancellation was requested with the plugin or the web UI. The user isn't recorded",
			wantTime: noon.Add(time.Hour),
		},
		"another client may have written again": {
			client:   "argocd-controller",
			want:     "a cancellation was requested with argocd-controller, at this time or earlier. The user isn't recorded",
			wantTime: noon.Add(time.Hour),
		},
		"a restore loses the client and the time": {want: "a cancellation was requested. The user isn't recorded"},
	} {
		t.Run(name, func(t *testing.T) {
			job := &delegation("x", "Pay").d
			job.Spec.Cancel = true
			if tc.client != "" {
				fields := metav1.NewFieldsV1(`{"f:spec":{"f:cancel":{}}}`)
				job.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: tc.client, Time: afterNoon(time.Hour), FieldsV1: fields}}
			}

			assert.Equal(t, "event", Timeline(job)[1], newEvent(tc.wantTime, EventCancel, tc.want))
		})
	}
}

func TestRequestLeavesATraceBeforeItTakesEffect(t *testing.T) {
	job := &delegation("x", "Pay").d
	job.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, TaskID: "t-9", Author: "anna"}

	assert.Equal(t, "event", Timeline(job)[1].Text, "Adopt for task t-9 was requested, and hasn't taken effect")
}

func TestMessageThatALookupFindsBeforeAnyAttemptIsNotCalledSent(t *testing.T) {
	job := &delegation("x", "Pay").d
	job.Status.StartTime = afterNoon(0)
	job.Status.RecoveredBy = v1alpha1.RecoveredByLookup

	assert.Equal(t, "lead", Timeline(job)[1].Lead, "Not sent, because finance already had the message")
}

func TestResendIsReportedAlthoughALookupFindsItsTask(t *testing.T) {
	job := &delegation("x", "Pay").d
	job.Status.StartTime = afterNoon(0)
	job.Status.Attempts = 2
	job.Status.RecoveredBy = v1alpha1.RecoveredByLookup
	job.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1}

	assert.Contains(t, "delivery", describeDelivery(job), "the work may have been done twice")
}

func TestJobThatIsMarkedAsDoneHasNoDuration(t *testing.T) {
	job := &delegation("x", "Pay").phase(v1alpha1.PhaseCompleted, "Completed", "").d
	job.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionDone}

	assert.Equal(t, "duration", Elapsed(job, noon), "")
}

func TestDescribeShowsTheAgentsNameForAFile(t *testing.T) {
	job := delegation("x", "Bill").phase(v1alpha1.PhaseCompleted, "ResultMissing", "")
	job.d.Status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "artifact.pdf", Title: "請求書.pdf", Truncated: true}}

	assert.Contains(t, "description", describe(all(job), "x", 0), "請求書.pdf (stored as artifact.pdf)", "is missing (請求書.pdf)")
}

func TestCancelPromisesToStopOnlyATaskThatIsKnown(t *testing.T) {
	job := &delegation("x", "Pay").phase(v1alpha1.PhaseUnknown, "OutcomeUnknown", "").d

	got := ConsequenceOfCancel(job)

	assert.Contains(t, "warning", got.Warning, "no task to cancel")
	assert.Omits(t, "effect", got.Effects[0], "stop")
}
