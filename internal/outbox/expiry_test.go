// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// jobWithResults returns a completed job whose results live for a minute, some time after its end.
func jobWithResults(elapsed time.Duration) State {
	state := oldWorld().bound(v1alpha1.TaskStateCompleted).state()
	s, key := &state.Delegation.Status, v1alpha1.KeyReference{Name: "d-artifacts", Key: "large"}
	s.Result, s.StateMessage = v1alpha1.Result{Artifact: "small", Preview: "done"}, "done"
	s.Artifacts = []v1alpha1.ArtifactStatus{
		{Name: "small", Size: 4, Digest: "sha256:s", Text: "done"},
		{Name: "large", Size: 5000, Digest: "sha256:l", ConfigMapRef: &key},
		{Name: "copy", Size: 5000, Digest: "sha256:l", ConfigMapRef: &key},
		{Name: "link", URL: "https://example.com"},
		{Name: "never-stored", Size: 1 << 30, Truncated: true},
	}
	s.Questions = []v1alpha1.Question{
		{Number: 1, Preview: "Pay?", Results: v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{
			{
				Name:   "split",
				Size:   300,
				Chunks: []v1alpha1.ArtifactChunk{{ConfigMapRef: v1alpha1.KeyReference{Name: "d-question-1"}, Size: 300}},
			},
		}}},
	}
	s.StoredBytes, state.Now = s.ComputeStoredBytes(), s.CompletionTime.Add(elapsed)
	state.Delegation.Spec.Output.TTLSecondsAfterFinished = new(int32(60))
	return state
}

func mustExpire(t *testing.T, state State) *v1alpha1.DelegationStatus {
	t.Helper()
	u, _ := Next(state).(Update)
	if !u.DeletesExpired {
		t.Fatalf("the next step is %+v, want a write of the expiry", Next(state))
	}
	state.Delegation.Status = u.Status
	return &u.Status
}

func TestResultsAreMarkedBeforeTheirConfigMapsAreForgotten(t *testing.T) {
	state := jobWithResults(time.Minute)
	want := state.Delegation.Status.DeepCopy()
	want.Result.Preview, want.StateMessage, want.Questions[0].Preview, want.Artifacts[0].Text = "", "", "", ""
	large, copied, split := &want.Artifacts[1], &want.Artifacts[2], &want.Questions[0].Artifacts[0]
	want.Artifacts[0].Expired, large.Expired, copied.Expired, split.Expired, want.StoredBytes = true, true, true, true, 5300
	if diff := cmp.Diff(want, mustExpire(t, state)); diff != "" {
		t.Errorf("first write: %s", diff)
	}
	large.ConfigMapRef, copied.ConfigMapRef, split.Chunks, want.StoredBytes = nil, nil, nil, 0
	if diff := cmp.Diff(want, mustExpire(t, state)); diff != "" {
		t.Errorf("second write: %s", diff)
	}
	if step := Next(state); step != (Wait{}) || HasTTL(record.Summarize(state.Delegation)) {
		t.Errorf("the next step is %+v, and more passes are wanted: %t", step, HasTTL(record.Summarize(state.Delegation)))
	}
}

func TestExpiryThatHasBegunIsCompletedWithoutTheTimeToLive(t *testing.T) {
	state := jobWithResults(time.Minute)
	mustExpire(t, state)
	state.Delegation.Spec.Output.TTLSecondsAfterFinished = nil
	state.Delegation.Generation++
	if s := mustExpire(t, state); s.StoredBytes != 0 {
		t.Errorf("%d bytes are left", s.StoredBytes)
	}
}

func TestResultsAreKept(t *testing.T) {
	early, needed, unlimited := jobWithResults(59*time.Second), jobWithResults(time.Hour), jobWithResults(time.Hour)
	early.Delegation.Spec.TTLSecondsAfterFinished = new(int32(3600))
	needed.Related.HasDependents = true
	unlimited.Delegation.Spec.Output.TTLSecondsAfterFinished = nil
	for name, c := range map[string]struct {
		state State
		want  Step
	}{
		"until their TTL ends":                {early, Wait{Until: early.Now.Add(time.Second)}},
		"while another Delegation needs them": {needed, Wait{}},
		"forever without a TTL":               {unlimited, Wait{}},
	} {
		if diff := cmp.Diff(c.want, Next(c.state)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestExpiredMessageIsNotLeftInACondition(t *testing.T) {
	w := oldWorld().journalled(1).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateCompleted, start)
	w.Result.Task.Message = "The salaries are attached."
	w.write()
	dropPreviews(&w.Delegation.Status)
	for _, condition := range w.Delegation.Status.Conditions {
		if strings.Contains(condition.Message, "salaries") {
			t.Errorf("%s still says %q", condition.Type, condition.Message)
		}
	}
}

func TestResultsExpireWhileTheAgentFailsToCancelADuplicate(t *testing.T) {
	state := jobWithResults(time.Minute)
	state.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-copy"}}
	failed := &CallResult{Operation: wire.CancelTask, At: state.Now, Result: wire.Result{Outcome: wire.Ambiguous}}
	state.Calls = Calls{CallKey{wire.CancelTask, "t-copy"}: failed}
	mustExpire(t, state)
	mustExpire(t, state)
	if step, want := Next(state), (Wait{Until: state.Now.Add(maxBackoff)}); step != want {
		t.Errorf("the next step is %+v, want a wait for the next cancellation", step)
	}
}
