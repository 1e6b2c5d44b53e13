// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// startScripted runs the operator and a scripted agent. The agent doesn't deduplicate, so its ledger shows each send.
func startScripted(t *testing.T, s *harness.Space) *harness.ScriptedAgent {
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

func retryTwice(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}}
	return d
}

func TestJobThatFailsTwiceAndThenCompletesIsOneSuccess(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(retryTwice(batchJob(s, "x", "fail=2")))
	expectOutput(t, s, "watch", 0, "x Completed")
	expectOutput(t, s, "get --exit-code", 0, "x finance Completed", "(retry 2)")
	expectOutput(t, s, "result x", 0, "result of x-retry-2")
	agent.RequireTasks("x", "x", "x-retry-1", "x-retry-2")
	tasks := agent.Tasks("x")
	if ran := expectOutput(t, s, "describe x", 0, "ended Completed after"); strings.Count(ran.Stdout, "after Failed") != 2 {
		t.Errorf("want both failures:\n%s", ran.Stdout)
	}
	if all := s.Delegations(); len(all) != 1 {
		t.Errorf("there are %d Delegations", len(all))
	}
	expectOutput(t, s, "refine x revision --wait", 0)
	if got := agent.Tasks("revision")[0].References; !cmp.Equal(got, []string{tasks[2].ID}) {
		t.Errorf("the refinement refers to %q, want the last task of %+v", got, tasks)
	}
}

// startHeldRetry runs retry --failed until it has read the batch and is about to write. The returned function lets it
// continue to its end.
func startHeldRetry(t *testing.T, s *harness.Space) (finish func() *harness.Process) {
	target, _ := url.Parse(config.Host)
	transport, err := rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}
	held, released := make(chan struct{}, 1), make(chan struct{})
	proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		if r.SetURL(target); r.In.Method == http.MethodPatch {
			select {
			case held <- struct{}{}:
			default:
			}
			select {
			case <-released:
			case <-t.Context().Done():
			}
		}
	}})
	t.Cleanup(proxy.Close)
	p := s.StartPlugin("retry", "-l", "batch=7", "--failed", "--server", proxy.URL)
	harness.AwaitClosed(t, held, "the first write of kubectl delegation retry")
	return func() *harness.Process {
		close(released)
		p.AwaitEnd(harness.Patience)
		return p
	}
}

// Three commands have read the same failures. Two race for their writes. The third writes only after all retries have
// ended, and some of them have failed again.
func TestConcurrentCommandsRetryEachFailedJobOnce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(batchJob(s, "good", ""), batchJob(s, "once", "fail=1"), batchJob(s, "always", "fail=9 now"), batchJob(s, "twice", "fail=2"))
	expectOutput(t, s, "watch", 2, "3 of 4 did not complete")

	first, second, slow := startHeldRetry(t, s), startHeldRetry(t, s), startHeldRetry(t, s)
	ended := make(chan *harness.Process, 1)
	go func() { defer close(ended); ended <- first() }()
	commands := []*harness.Process{second(), <-ended}
	expectOutput(t, s, "watch", 2, "2 of 4 did not complete")
	output := ""
	for _, p := range append(commands, slow()) {
		if output += p.Output(); p.ExitCode() != 0 {
			t.Errorf("exit code %d\n%s", p.ExitCode(), p.Output())
		}
	}
	if n := strings.Count(output, " retrying"); n != 3 {
		t.Errorf("the commands requested %d retries, want 3\n%s", n, output)
	}
	expectOutput(t, s, "watch", 2, "2 of 4 did not complete")
	agent.RequireTasks("good", "good")
	for _, job := range []string{"once", "always", "twice"} {
		agent.RequireTasks(job, job, job+"-retry-1")
		want := &v1alpha1.RetryRequest{Number: 1, MessageID: job, Author: "admin"}
		if diff := cmp.Diff(want, s.Get(job).Spec.RetryRequest); diff != "" {
			t.Errorf("the request of %s (-want +got):\n%s", job, diff)
		}
	}

	expectOutput(t, s, "retry twice", 0, "twice retrying")
	expectOutput(t, s, "watch twice", 0)
	agent.RequireTasks("twice", "twice", "twice-retry-1", "twice-retry-2")
}

func TestRetryIsRequestedAlthoughTheJobWasEditedMeanwhile(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	putBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUndelivered})
	finish := startHeldRetry(t, s)
	s.Kubectl("annotate", "delegation", "job-1", "note=edited")
	if p := finish(); s.Get("job-1").Spec.RetryRequest == nil {
		t.Errorf("no retry is requested:\n%s", p.Output())
	}
}

func TestChainContinuesAfterItsSourceIsRetried(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(batchJob(s, "source", "fail=1"))
	expectOutput(t, s, "create middle --agent finance --text middle --from-artifact source/out.txt", 0)
	expectOutput(t, s, "create last --agent finance --text last --from-artifact middle/out.txt", 0)
	expectOutput(t, s, "watch middle", 6, "DependencyFailed", "kubectl delegation describe middle")
	expectOutput(t, s, "describe middle", 0, "kubectl delegation retry source")
	expectOutput(t, s, "get last --exit-code", 6)
	expectOutput(t, s, "retry source", 0)
	expectOutput(t, s, "watch", 0)
	if tasks := agent.Tasks("middle"); len(tasks) != 1 || tasks[0].Parts[2] != "result of source-retry-1" {
		t.Errorf("the tasks of middle are %+v", tasks)
	}
}

func TestCancelOfAFailedSourceEndsTheWaitForIt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(batchJob(s, "source", "fail=1"))
	expectOutput(t, s, "create next --agent finance --text next --from-artifact source/out.txt", 0)
	s.AwaitReason("next", v1alpha1.ReasonDependencyFailed)
	expectOutput(t, s, "cancel source", 0, "source canceling")
	s.AwaitReason("next", v1alpha1.ReasonRejected, "can't be retried, so it has no results")
}

// One job has completed in its second retry. Another was refused, because it has the messageId of completed work.
func TestRetryOfAllFailedJobsRepeatsNoWorkAfterARestore(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Deduplicates().Build(), retryTwice(batchJob(s, "pay", "fail=2")), batchJob(s, "event", ""))
	expectOutput(t, s, "watch", 0)
	duplicate := batchJob(s, "event", "")
	duplicate.Name = "duplicate"
	s.Create(duplicate)
	s.AwaitPhase("duplicate", v1alpha1.PhaseRejected)
	retryAll := func() {
		expectOutput(t, s, "retry -l batch=7 --failed", 1, "MessageIDInUse", "kubectl delegation retry duplicate --force")
		expectOutput(t, s, "watch", 2, "1 of 3 did not complete")
		if requests := s.Kubectl("get", "dlg", "-o", "jsonpath={.items[*].spec.retryRequest}"); requests != "" {
			t.Errorf("retries are requested: %s", requests)
		}
	}
	retryAll()

	manager.Stop()
	backup := s.Delegations()
	s.Wipe()
	s.Restore(backup, true)
	s.StartManager()
	s.Create(s.Script("later", "").Build())
	s.AwaitPhase("later", v1alpha1.PhaseCompleted) // the new manager has seen the restored jobs by now
	s.Kubectl("delete", "dlg", "later")
	retryAll()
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
	s.Kubectl("patch", "dlg", "lost", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed"}}`)
	expectOutput(t, s, "retry -l batch=7 --failed", 1, "plain retrying", "kubectl delegation retry lost --force")
	if request := s.Get("lost").Spec.RetryRequest; request != nil {
		t.Fatalf("a retry is requested without --force: %+v", request)
	}
	expectOutput(t, s, "retry lost --force", 0, "lost retrying")
	s.Await("lost", "to have a second task", func(d *v1alpha1.Delegation) bool {
		return d.Status.Delivery.Retry == 1 && d.Status.TaskID != ""
	})
	agent.RequireTasks("lost", "lost", "lost-retry-1")
}

func TestCancelEndsARequestedRetryAndRefusesFurtherOnes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("x").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUndelivered})
	expectOutput(t, s, "retry x", 0, "x retrying")
	expectOutput(t, s, "retry x", 0, "in progress")
	expectOutput(t, s, "get x --exit-code", 5, "Pending", "a retry is requested")
	expectOutput(t, s, "cancel x", 0, "x canceling")
	expectOutput(t, s, "get x --exit-code", 2)
	expectOutput(t, s, "retry x", 1, "--from x")
}

func TestCreateFromCopiesMessageAndSettingsButNoOneTimeFields(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	source := retryTwice(batchJob(s, "x", ""))
	source.Spec.ContextID, source.Spec.ActiveDeadlineSeconds = "c-1", new(int64(60))
	source.Spec.Author, source.Annotations = "admin", map[string]string{"a2a.delegation.dev/notified": "x"}
	source.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: "owner", UID: "1"}}
	s.Create(source)
	want := source.Spec
	want.MessageID, want.Author = "", "anna"
	s.Patch("x", `{"spec":{"attempted":true,"suspend":true,"cancel":true,"notAfter":"2020-01-01T00:00:00Z",
		"resolution":{"action":"Abandon","attempt":1},"retryRequest":{"number":1,"messageId":"x"}}}`)
	expectOutput(t, s, "create again --from x --label copy=true --as anna --as-group system:masters", 0, "again created")
	again := s.Get("again")
	if diff := cmp.Diff(want, again.Spec); diff != "" || !cmp.Equal(again.Labels, map[string]string{"copy": "true"}) {
		t.Errorf("the labels are %v, and the spec (-want +got):\n%s", again.Labels, diff)
	}
	if len(again.Annotations)+len(again.OwnerReferences) > 0 {
		t.Errorf("the copy has the annotations %v and the owners %v", again.Annotations, again.OwnerReferences)
	}
	ran := s.Plugin("", "create", "draft", "--from", "x", "--dry-run=client", "-o", "yaml")
	if ran.Code != 0 || strings.Contains(ran.Output, "author") {
		t.Errorf("want a manifest without an author: %+v", ran)
	}
	s.Create(s.ReplyTo("reply", "x", harness.AnyDigest, "Yes").Build())
	expectOutput(t, s, "create other --from reply", 1, "specify its job, x")
}
