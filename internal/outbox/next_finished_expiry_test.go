// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestResultsAreMarkedBeforeTheirConfigMapsAreForgotten(t *testing.T) {
	w := newWorld(t)
	completeWithExpiringResults(w, time.Minute)

	// The first write drops the texts and marks the stored artifacts.
	want := w.Delegation.Status.DeepCopy()
	small := &want.Artifacts[0]
	large := &want.Artifacts[1]
	copied := &want.Artifacts[2]
	split := &want.Questions[0].Artifacts[0]
	want.Result.Preview = ""
	want.StateMessage = ""
	want.Questions[0].Preview = ""
	want.StoredBytes = 5300
	small.Text = ""
	small.Expired = true
	large.Expired = true
	copied.Expired = true
	split.Expired = true

	writeExpiry(w)

	if diff := cmp.Diff(want, &w.Delegation.Status); diff != "" {
		t.Errorf("unexpected status after the first write (-want +got):\n%s", diff)
	}

	// The second write forgets their ConfigMaps.
	want.StoredBytes = 0
	large.ConfigMapRefs = nil
	copied.ConfigMapRefs = nil
	split.ConfigMapRefs = nil

	writeExpiry(w)

	if diff := cmp.Diff(want, &w.Delegation.Status); diff != "" {
		t.Errorf("unexpected status after the second write (-want +got):\n%s", diff)
	}
	assert.Same(t, "the next step", nextStep[Wait](w), Wait{})
	assert.Equal(t, "HasTTL", HasTTL(record.Summarize(w.Delegation)), false)
}

func TestTaskMetadataExpiresEvenIfNothingElseIsStored(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateCompleted)
	w.Delegation.Spec.Output.TTLSecondsAfterFinished = new(int32(60))
	status := &w.Delegation.Status
	status.TaskMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"customer":"Anna"}`)}
	status.StoredBytes = status.ComputeStoredBytes()
	w.Now = status.CompletionTime.Add(time.Minute)

	writeExpiry(w)

	assert.Equal(t, "status.taskMetadata", w.Delegation.Status.TaskMetadata, nil)
}

func TestExpiryThatHasBegunIsCompletedWithoutTheTimeToLive(t *testing.T) {
	w := newWorld(t)
	completeWithExpiringResults(w, time.Minute)
	writeExpiry(w)

	w.Delegation.Spec.Output.TTLSecondsAfterFinished = nil
	w.Delegation.Generation++
	writeExpiry(w)

	assert.Equal(t, "status.storedBytes", w.Delegation.Status.StoredBytes, 0)
}

func TestResultsAreKept(t *testing.T) {
	t.Run("until their TTL ends", func(t *testing.T) {
		w := newWorld(t)
		completeWithExpiringResults(w, 59*time.Second)
		w.Delegation.Spec.TTLSecondsAfterFinished = new(int32(3600))

		if diff := cmp.Diff(Wait{Until: w.Now.Add(time.Second)}, nextStep[Wait](w)); diff != "" {
			t.Errorf("unexpected next step (-want +got):\n%s", diff)
		}
	})

	t.Run("while another Delegation needs them", func(t *testing.T) {
		w := newWorld(t)
		completeWithExpiringResults(w, time.Hour)
		w.Related.HasDependents = true

		assert.Same(t, "the next step", nextStep[Wait](w), Wait{})
	})

	t.Run("forever without a TTL", func(t *testing.T) {
		w := newWorld(t)
		completeWithExpiringResults(w, time.Hour)
		w.Delegation.Spec.Output.TTLSecondsAfterFinished = nil

		assert.Same(t, "the next step", nextStep[Wait](w), Wait{})
	})
}

func TestExpiredMessageIsNotLeftInACondition(t *testing.T) {
	w := newWorld(t)
	w.JournalAttempt(1)
	w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateCompleted)
	w.Result.Task.Message = "The salaries are attached."
	w.WriteOnce()

	dropPreviews(&w.Delegation.Status)

	for _, condition := range w.Delegation.Status.Conditions {
		assert.Omits(t, "the message of "+condition.Type, condition.Message, "salaries")
	}
}

func TestResultsExpireWhileTheAgentFailsToCancelADuplicate(t *testing.T) {
	w := newWorld(t)
	completeWithExpiringResults(w, time.Minute)
	w.AddDuplicate("t-copy")
	failedCancel := &CallResult{Operation: wire.CancelTask, At: w.Now, Result: wire.Result{Outcome: wire.Ambiguous}}
	w.Calls = Calls{CallKey{wire.CancelTask, "t-copy"}: failedCancel}

	writeExpiry(w)
	writeExpiry(w)

	assert.Same(t, "the wait for the next cancel request", nextStep[Wait](w), Wait{Until: w.Now.Add(maxBackoff)})
}

// completeWithExpiringResults completes a job with every kind of result and a TTL of a minute, and lets time pass.
func completeWithExpiringResults(w *world, elapsed time.Duration) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateCompleted)
	w.Delegation.Spec.Output.TTLSecondsAfterFinished = new(int32(60))

	key := v1alpha1.KeyReference{Name: "d-artifacts", Key: "large"}
	split := v1alpha1.ArtifactStatus{
		Name:          "split",
		Size:          300,
		ConfigMapRefs: []v1alpha1.KeyReference{{Name: "d-question-1"}, {Name: "d-question-1-2"}},
	}

	status := &w.Delegation.Status
	status.Result = v1alpha1.Result{Artifact: "small", Preview: "done"}
	status.StateMessage = "done"
	status.Artifacts = []v1alpha1.ArtifactStatus{
		{Name: "small", Size: 4, Digest: "sha256:s", Text: "done"},
		{Name: "large", Size: 5000, Digest: "sha256:l", ConfigMapRefs: []v1alpha1.KeyReference{key}},
		{Name: "copy", Size: 5000, Digest: "sha256:l", ConfigMapRefs: []v1alpha1.KeyReference{key}},
		{Name: "link", URL: "https://example.com"},
		{Name: "never-stored", Size: 1 << 30, Truncated: true},
	}
	status.Questions = []v1alpha1.Question{
		{Number: 1, Preview: "Pay?", Results: v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{split}}},
	}
	status.StoredBytes = status.ComputeStoredBytes()

	w.Now = status.CompletionTime.Add(elapsed)
}

// writeExpiry applies the next step, which must be an Update that deletes expired results.
func writeExpiry(w *world) {
	w.t.Helper()

	update := nextStep[Update](w)
	if !update.DeletesExpired {
		w.t.Fatalf("the next step is %+v, want one that deletes expired results", update)
	}

	w.Apply(update)
}
