// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func writeRetryRequest(s *harness.Space, name string, request v1alpha1.RetryRequest) {
	s.Patch(name, fmt.Sprintf(`{"spec":{"retryRequest":{"number":%d,"messageId":%q,"force":%t}}}`,
		request.Number, request.MessageID, request.Force))
}

// awaitEndOfRetry waits until the retry with a number has finished, and requires its phase.
func awaitEndOfRetry(s *harness.Space, name string, number int32, phase v1alpha1.Phase) *v1alpha1.Delegation {
	s.Await(name, fmt.Sprint("to begin retry ", number), func(d *v1alpha1.Delegation) bool { return d.Status.Delivery.Retry == number })
	return s.AwaitPhase(name, phase)
}

// requireNoRetry requires a finished job to stay as it is for a duration.
func requireNoRetry(s *harness.Space, job *v1alpha1.Delegation, duration time.Duration) {
	s.Remains(job.Name, duration, "stays finished", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == job.Status.Phase && d.Status.Delivery.Retry == job.Status.Delivery.Retry
	})
}

func awaitRetryRefused(t *testing.T, s *harness.Space, why string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the Event RetryRefused to say "+why, func(context.Context) (bool, string) {
		notes := s.Kubectl("get", "events.events.k8s.io", "-o", `jsonpath={.items[?(@.reason=="RetryRefused")].note}`)
		return strings.Contains(notes, why), notes
	})
}

func TestJobThatFailsTwiceAndThenCompletesNeverShowsAFailure(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})
	readVersions := s.WatchVersions("pay")
	s.Create(s.Script("pay", "fail=2").MessageID("m").Retry(5, time.Second).Build())
	versions := readVersions(func(d *v1alpha1.Delegation) bool { return d.Status.Phase.Finished() })
	job := versions[len(versions)-1]
	if job.Status.Phase != v1alpha1.PhaseCompleted {
		t.Fatalf("the first end is %s; want Completed", harness.Describe(job))
	}
	for _, d := range versions[:len(versions)-1] {
		requireStatus(t, d, status.InProgressStatus)
	}
	requireStatus(t, job, status.CurrentStatus)
	requireResult(t, s, "pay", "result of m-retry-2")
	agent.RequireTasks("pay", "m", "m-retry-1", "m-retry-2")

	tasks, history := agent.Tasks("pay"), job.Status.RetryHistory
	if got := job.Status; got.Delivery.Retry != 2 || got.Attempts != 3 || got.Delivery.MessageID != "m-retry-2" || got.TaskID != tasks[2].ID {
		t.Errorf("the status is %+v; want retry 2, attempt 3 and the last task", got)
	}
	isRecordOf := func(record v1alpha1.RetryRecord, task harness.StartedTask) bool {
		return record.MessageID == task.MessageID && record.TaskID == task.ID && record.Reason == "Failed"
	}
	if !slices.EqualFunc(history, tasks[:2], isRecordOf) {
		t.Errorf("retryHistory is %+v; want the two failed tasks", history)
	}
	if n := len(s.Delegations()); n != 1 {
		t.Errorf("the namespace has %d Delegations; want 1", n)
	}
}

func TestRetriesRunUnderAFullQuotaAndTheTTLWaitsForThem(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})
	s.SetQuota("delegations.a2a.delegation.dev", 1, s.Delegation("probe").Build())
	job := s.Script("pay", "fail=2").MessageID("m").Retry(5, time.Second).Build()
	job.Spec.TTLSecondsAfterFinished = new(int32(0))
	s.Create(job)
	s.AwaitGone(job)
	agent.RequireTasks("pay", "m", "m-retry-1", "m-retry-2")
}

func TestEachRetryRequestStartsOneTaskAndAStaleRequestNone(t *testing.T) {
	t.Parallel()
	s, agent, manager := startScripted(t, harness.Switches{})
	s.Create(s.Script("pay", "fail=2").MessageID("m").Build())
	s.AwaitPhase("pay", v1alpha1.PhaseFailed)
	writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 1, MessageID: "m"})
	job := awaitEndOfRetry(s, "pay", 1, v1alpha1.PhaseFailed)

	// A new manager finds the request still in the spec. Then a colleague reacts late to the first failure.
	manager.Kill()
	s.StartManager()
	requireNoRetry(s, job, quietPeriod)
	writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 2, MessageID: "m"})
	awaitRetryRefused(t, s, "the latest one is m-retry-1")
	agent.RequireTasks("pay", "m", "m-retry-1")

	writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 3, MessageID: "m-retry-1"})
	job = awaitEndOfRetry(s, "pay", 2, v1alpha1.PhaseCompleted)
	writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 4, MessageID: "m-retry-2", Force: true})
	requireNoRetry(s, job, quietPeriod)
	agent.RequireTasks("pay", "m", "m-retry-1", "m-retry-2")
}
