// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestJobThatFailsTwiceAndThenCompletesIsOneSuccess(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)

	s.Create(retryTwice(batchJob(s, "x", "fail=2")))

	expectOutput(t, s, "watch", exitSuccess, "x Completed")
	expectOutput(t, s, "get --exit-code", exitSuccess, "x finance Completed", "(retry 2)")
	expectOutput(t, s, "result x", exitSuccess, "result of x-retry-2")
	agent.RequireTasks("x", "x", "x-retry-1", "x-retry-2")
	assert.Equal(t, "number of Delegations", len(s.Delegations()), 1)

	described := expectOutput(t, s, "describe x", exitSuccess, "ended Completed after")
	expectCount(t, described.Stdout, "after Failed", 2)

	t.Run("a refinement refers to the last task", func(t *testing.T) {
		lastTask := agent.Tasks("x")[2]

		requireOutput(t, s.In(t), "refine x revision --wait", exitSuccess)

		assert.Equal(t, "referenced tasks", agent.Tasks("revision")[0].References, []string{lastTask.ID})
	})
}

// Three commands have read the same failures. Two race for their writes. The third writes only after all retries have
// ended, and some of them have failed again.
func TestConcurrentCommandsRetryEachFailedJobOnce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(
		batchJob(s, "good", ""),
		batchJob(s, "once", "fail=1"),
		batchJob(s, "always", "fail=9 now"),
		batchJob(s, "twice", "fail=2"),
	)
	expectOutput(t, s, "watch", exitFailed, "3 of 4 did not complete")

	first := startHeldRetry(t, s)
	second := startHeldRetry(t, s)
	slow := startHeldRetry(t, s)

	first.release()
	second.release()
	expectProcessExit(t, first.Process, exitSuccess)
	expectProcessExit(t, second.Process, exitSuccess)
	expectOutput(t, s, "watch", exitFailed, "2 of 4 did not complete")

	slow.release()
	expectProcessExit(t, slow.Process, exitSuccess)

	expectCount(t, first.Output()+second.Output()+slow.Output(), " retrying", 3)
	expectOutput(t, s, "watch", exitFailed, "2 of 4 did not complete")
	agent.RequireTasks("good", "good")
	for _, job := range []string{"once", "always", "twice"} {
		agent.RequireTasks(job, job, job+"-retry-1")
		want := &v1alpha1.RetryRequest{Number: 1, MessageID: job, Author: "admin"}
		assert.Equal(t, "retry request of "+job, s.Get(job).Spec.RetryRequest, want)
	}

	// A command that has read the second failure retries again.
	expectOutput(t, s, "retry twice", exitSuccess, "twice retrying")
	expectOutput(t, s, "watch twice", exitSuccess)
	agent.RequireTasks("twice", "twice", "twice-retry-1", "twice-retry-2")
}

func TestRetryIsRequestedAlthoughTheJobWasEditedMeanwhile(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createBatch(t, s, inPhase(v1alpha1.PhaseUndelivered))
	retry := startHeldRetry(t, s)

	s.Kubectl("annotate", "delegation", "job-1", "note=edited")
	retry.release()
	retry.AwaitEnd(harness.Patience)

	if s.Get("job-1").Spec.RetryRequest == nil {
		t.Errorf("the job has no retry request, want one:\n%s", retry.Output())
	}
}

func TestChainContinuesAfterItsSourceIsRetried(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(batchJob(s, "source", "fail=1"))
	expectOutput(t, s, "create middle --agent finance --text middle --from-artifact source/out.txt", exitSuccess)
	expectOutput(t, s, "create last --agent finance --text last --from-artifact middle/out.txt", exitSuccess)

	expectOutput(t, s, "watch middle", exitNeedsCorrection, "DependencyFailed", "kubectl delegation describe middle")
	expectOutput(t, s, "describe middle", exitSuccess, "kubectl delegation retry source")
	expectOutput(t, s, "get last --exit-code", exitNeedsCorrection)

	expectOutput(t, s, "retry source", exitSuccess)
	expectOutput(t, s, "watch", exitSuccess)

	tasks := agent.Tasks("middle")
	if len(tasks) != 1 {
		t.Fatalf("middle has the tasks %+v, want one", tasks)
	}
	assert.Equal(t, "input of middle", tasks[0].Parts[2], "result of source-retry-1")
}

func TestApproverSeesThatAQuestionBelongsToARetry(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := asking()
	status.Delivery.Retry = 1
	createWithStatus(t, s, s.Delegation("x").Build(), status)

	expectOutput(t, s, "reply x", exitSuccess, "this is a retry")
	expectOutput(t, s, "describe x", exitSuccess, "this is a retry")
	expectOutput(t, s, "watch x", exitQuestion, "asks in a retry: Pay?")
}

func TestRetryWaitsForTheNewResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(
		s.RemoteAgent(harness.StartAgent(t, "--approval=false").URL).Build(),
		s.ConfigMap("september", map[string]string{"ledger.csv": sample(t, "ledger.csv"), "bank.csv": "broken"}),
	)
	const inputs = "--from-configmap september/ledger.csv --from-configmap september/bank.csv"
	expectOutput(t, s, "create x --agent finance --text Reconcile --wait "+inputs, exitFailed)
	s.Kubectl("delete", "configmap", "september")
	s.Kubectl("create", "configmap", "september", "--from-file", harness.Root(t)+"/config/samples/data")

	ran := expectOutput(t, s, "retry x --wait", exitSuccess, "x retrying")

	expectPrefix(t, ran.Stdout, "# Reconciliation")
}

// One job has completed in its second retry. Another was refused, because it has the messageId of completed work.
func TestRetryOfAllFailedJobsRepeatsNoWorkAfterARestore(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Deduplicates().Build(), retryTwice(batchJob(s, "pay", "fail=2")), batchJob(s, "event", ""))
	expectOutput(t, s, "watch", exitSuccess)

	duplicate := batchJob(s, "event", "")
	duplicate.Name = "duplicate"
	s.Create(duplicate)
	s.AwaitPhase("duplicate", v1alpha1.PhaseRejected)

	expectNoRetries := func() {
		t.Helper()
		expectOutput(t, s, "retry -l batch=7 --failed", exitError, "MessageIDInUse", "kubectl delegation describe duplicate")
		expectOutput(t, s, "watch", exitFailed, "1 of 3 did not complete")
		assert.Equal(t, "retry requests", s.Kubectl("get", "dlg", "-o", "jsonpath={.items[*].spec.retryRequest}"), "")
	}
	expectNoRetries()

	manager.Stop()
	backup := s.Delegations()
	s.Wipe()
	const withStatus = true
	s.Restore(backup, withStatus)
	s.StartManager()
	s.Create(s.Script("later", "").Build())
	s.AwaitPhase("later", v1alpha1.PhaseCompleted) // the new manager has seen the restored jobs by now
	s.Kubectl("delete", "dlg", "later")

	expectNoRetries()
	agent.RequireTasks("pay", "pay", "pay-retry-1", "pay-retry-2")
	agent.RequireTasks("event", "event")
}

func TestRetryOfATaskThatMayStillRunNeedsForce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(batchJob(s, "lost", "hold"), batchJob(s, "plain", "fail=1"))
	s.AwaitPhase("lost", v1alpha1.PhaseWorking)
	s.AwaitPhase("plain", v1alpha1.PhaseFailed)
	s.Kubectl("patch", "dlg", "lost", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed","retryNeedsForce":true}}`)

	expectOutput(t, s, "retry lost plain", exitError, "part of its work", "plain retrying", "kubectl delegation retry lost --force")
	if request := s.Get("lost").Spec.RetryRequest; request != nil {
		t.Fatalf("a retry is requested without --force: %+v", request)
	}

	expectOutput(t, s, "retry lost --force", exitSuccess, "lost retrying")
	s.Await("lost", "to have a second task", func(d *v1alpha1.Delegation) bool {
		return d.Status.Delivery.Retry == 1 && d.Status.TaskID != ""
	})
	agent.RequireTasks("lost", "lost", "lost-retry-1")
}

func TestRetryWithASelectorHoldsBackJobsThatAreNotKnownToBeSafe(t *testing.T) {
	t.Parallel()

	// job-1 is safe, job-2 needs a confirmation, and job-3 also needs --force.
	createFailures := func(t *testing.T) *harness.Space {
		s := cluster.Space(t)
		createBatch(t, s, inPhase(v1alpha1.PhaseUndelivered), failedTask(v1alpha1.ToolStatus{Name: "pay", InDoubt: 1}), pastDeadline())
		return s
	}
	retried := func(s *harness.Space) string {
		return s.Kubectl("get", "dlg", "-o", "jsonpath={.items[?(@.spec.retryRequest)].metadata.name}")
	}

	cases := map[string]struct {
		flags       string
		wantRetried string
		wantCode    int
	}{
		"only the safe job is retried at once": {wantRetried: "job-1", wantCode: exitError},
		"--force doesn't replace --yes":        {flags: "--force", wantRetried: "job-1", wantCode: exitError},
		"--yes doesn't replace --force":        {flags: "--yes", wantRetried: "job-1 job-2", wantCode: exitError},
		"both flags retry every job":           {flags: "--yes --force", wantRetried: "job-1 job-2 job-3", wantCode: exitSuccess},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := createFailures(t)

			expectOutput(t, s, "retry --failed "+tc.flags, tc.wantCode, "job-2 Failed no pay", "job-3 DeadlineExceeded yes unknown")

			assert.Equal(t, "retried jobs", retried(s), tc.wantRetried)
		})
	}

	t.Run("a pipe can't confirm", func(t *testing.T) {
		t.Parallel()
		s := createFailures(t)

		requireExitCode(t, s.Plugin("y\n", "retry", "--failed", "--force"), exitError)

		assert.Equal(t, "retried jobs", retried(s), "job-1")
	})

	t.Run("a user at a terminal confirms", func(t *testing.T) {
		t.Parallel()
		s := createFailures(t)
		tty := startTerminal(t, s, "kubectl delegation retry --failed")

		tty.answer("[y/N]", "y")

		assert.Contains(t, "terminal", tty.requireExit(exitError), "held back 1 job")
		assert.Equal(t, "retried jobs", retried(s), "job-1 job-2")
	})
}

func TestNothingSaysThatWorkMayBeDoneAfterAQuestionExpiredWithoutACall(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), expiredQuestion())

	ui := startWebUI(t, s)
	ui.expect("conversation/x", "Retry this job")
	ui.expectNot("conversation/x", "may have done")
	retried := expectOutput(t, s, "retry x", exitSuccess, "x retrying")

	assert.Omits(t, "output", retried.Output, "may have", "--done")
}

func retryTwice(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}}
	return d
}

// heldRetry is a run of retry --failed that has read the batch. Its writes wait until it is released.
type heldRetry struct {
	*harness.Process
	release func()
}

func startHeldRetry(t *testing.T, s *harness.Space) heldRetry {
	t.Helper()

	target, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}
	transport, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}

	held := make(chan struct{})
	released := make(chan struct{})
	reportHeld := sync.OnceFunc(func() { close(held) })
	holdWrites := func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		if r.In.Method != http.MethodPatch {
			return
		}

		reportHeld()
		select {
		case <-released:
		case <-t.Context().Done():
		}
	}
	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: transport, Rewrite: holdWrites})
	t.Cleanup(proxy.Close)

	process := s.StartPlugin("retry", "-l", "batch=7", "--failed", "--yes", "--server", proxy.URL)
	harness.AwaitClosed(t, held, "the first write of kubectl delegation retry")

	return heldRetry{Process: process, release: func() { close(released) }}
}
