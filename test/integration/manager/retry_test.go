// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestJobThatFailsTwiceAndThenCompletesNeverShowsAFailure(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})
	versionsUntil := s.WatchVersions("pay")

	s.Create(s.Script("pay", "fail=2").MessageID("m").Retry(5, time.Second).Build())

	versions := versionsUntil(func(d *v1alpha1.Delegation) bool { return d.Status.Phase.Finished() })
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
	if n := len(s.Delegations()); n != 1 {
		t.Errorf("the namespace has %d Delegations; want 1", n)
	}

	tasks := agent.Tasks("pay")
	requireBoundToTask(t, job, tasks[2].ID)
	requireAttemptCount(t, job, 3)
	if got := job.Status.Delivery; got.Retry != 2 || got.MessageID != "m-retry-2" {
		t.Errorf("the status has retry %d with the messageId %q; want 2 with m-retry-2", got.Retry, got.MessageID)
	}
	if history := job.Status.RetryHistory; !slices.EqualFunc(history, tasks[:2], recordsFailureOf) {
		t.Errorf("retryHistory is %+v; want the failures of %+v", history, tasks[:2])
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

// The subtests run in order.
func TestEachRetryRequestStartsOneTaskAndAStaleRequestNone(t *testing.T) {
	t.Parallel()
	shared, agent, manager := startScripted(t, harness.Switches{})
	shared.Create(shared.Script("pay", "fail=2").MessageID("m").Build())
	shared.AwaitPhase("pay", v1alpha1.PhaseFailed)

	writeRetryRequest(shared, "pay", v1alpha1.RetryRequest{Number: 1, MessageID: "m"})
	failedAgain := awaitEndOfRetry(shared, "pay", 1, v1alpha1.PhaseFailed)

	manager.Kill()
	shared.StartManager()

	t.Run("a new manager doesn't repeat the request that is still in the spec", func(t *testing.T) {
		requireNoRetry(shared.In(t), failedAgain)
	})

	t.Run("a late request about the first failure is refused", func(t *testing.T) {
		s := shared.In(t)

		writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 2, MessageID: "m"})

		awaitEventsToContain(t, s, `{.items[?(@.reason=="RetryRefused")].note}`, "the latest one is m-retry-1")
	})
	agent.RequireTasks("pay", "m", "m-retry-1")

	t.Run("a request about the latest failure starts a retry", func(t *testing.T) {
		s := shared.In(t)

		writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 3, MessageID: "m-retry-1"})

		awaitEndOfRetry(s, "pay", 2, v1alpha1.PhaseCompleted)
	})

	t.Run("not even force retries a completed job", func(t *testing.T) {
		s := shared.In(t)
		completed := s.Get("pay")

		writeRetryRequest(s, "pay", v1alpha1.RetryRequest{Number: 4, MessageID: "m-retry-2", Force: true})

		requireNoRetry(s, completed)
	})
	agent.RequireTasks("pay", "m", "m-retry-1", "m-retry-2")
}

func writeRetryRequest(s *harness.Space, name string, request v1alpha1.RetryRequest) {
	s.Patch(name, fmt.Sprintf(`{"spec":{"retryRequest":{"number":%d,"messageId":%q,"force":%t}}}`,
		request.Number, request.MessageID, request.Force))
}

// awaitEndOfRetry waits until the retry with a number has finished, and requires its phase.
func awaitEndOfRetry(s *harness.Space, name string, number int32, phase v1alpha1.Phase) *v1alpha1.Delegation {
	s.Await(name, fmt.Sprint("to begin retry ", number), func(d *v1alpha1.Delegation) bool { return d.Status.Delivery.Retry == number })
	return s.AwaitPhase(name, phase)
}

// requireNoRetry requires a finished job to stay as it is.
func requireNoRetry(s *harness.Space, job *v1alpha1.Delegation) {
	s.Remains(job.Name, quietPeriod, "stays finished", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == job.Status.Phase && d.Status.Delivery.Retry == job.Status.Delivery.Retry
	})
}

func recordsFailureOf(record v1alpha1.RetryRecord, task harness.StartedTask) bool {
	return record.MessageID == task.MessageID && record.TaskID == task.ID && record.Reason == "Failed"
}
