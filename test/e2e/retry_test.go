// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// startFlakyAgent registers an agent that fails the given messageIds. The result checks which ones it has received.
func startFlakyAgent(t *testing.T, s *harness.Space, failing ...string) func(...string) {
	t.Helper()
	var mu sync.Mutex
	var received []string
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		mu.Lock()
		defer mu.Unlock()
		id := call.Params.Message.MessageID
		if call.Method == harness.SendMessage {
			received = append(received, id)
		}
		if slices.Contains(failing, id) {
			return respondWithTask(call, id, v1alpha1.TaskStateFailed)
		}
		return respondWithTask(call, id, v1alpha1.TaskStateCompleted)
	})
	s.Create(s.RemoteAgent(url).Endpoint(url).Lookup(v1alpha1.LookupNone, shortSettle).Build())
	return func(want ...string) {
		t.Helper()
		mu.Lock()
		defer mu.Unlock()
		if slices.Sort(received); !slices.Equal(received, want) {
			t.Errorf("the agent received %q, want %q", received, want)
		}
	}
}

func awaitLastTry(s *harness.Space, name string, n int32) {
	s.Await(name, "to end its tries", func(d *v1alpha1.Delegation) bool {
		return d.Status.Retries == n && d.Status.LatestTry.CompletionTime != nil
	})
}

func runRetry(t *testing.T, s *harness.Space, want string, args ...string) {
	t.Helper()
	if ran := s.Plugin("", append([]string{"retry"}, args...)...); !strings.Contains(ran.Output, want) {
		t.Fatalf("retry %q printed %q, want %q", args, ran.Output, want)
	}
}

func TestTimeToLiveWaitsForAutomaticRetries(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	requireReceived := startFlakyAgent(t, s, "m", "m-retry-1")
	d := s.Delegation("d").MessageID("m").Build()
	d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 5, Backoff: metav1.Duration{Duration: time.Second}}
	d.Spec.TTLSecondsAfterFinished = new(int32(0))
	s.Create(d)
	s.StartManager()
	s.AwaitGone(d)
	requireReceived("m", "m-retry-1", "m-retry-2")
}

func TestManualAndAutomaticRetriesShareOneSequence(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	requireReceived := startFlakyAgent(t, s, "m", "m-retry-1")
	d := s.Delegation("d").MessageID("m").Build()
	d.Labels = map[string]string{"batch": "a", "kustomize.toolkit.fluxcd.io/name": "books"}
	d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 1, Backoff: metav1.Duration{Duration: time.Second}}
	// Other work has the name of try 2, and try 4 comes from a backup.
	s.Create(d, s.Delegation("d-retry-2").MessageID("other").Build(), s.Delegation("d-retry-4").MessageID("m-retry-4").Build())
	s.StartManager()
	awaitLastTry(s, "d", 1)
	runRetry(t, s, "d retried", "-l", "batch=a", "--failed")
	awaitLastTry(s, "d", 3)
	if try := s.Get("d-retry-3"); !maps.Equal(try.Labels, map[string]string{"batch": "a"}) || try.Spec.ContextID != "c-m-retry-3" {
		t.Errorf("labels %v, contextId %s", try.Labels, try.Spec.ContextID)
	}
	runRetry(t, s, "Nothing to retry", "-l", "batch=a", "--failed")
	runRetry(t, s, "d retried as d-retry-4", "d-retry-1")
	awaitLastTry(s, "d", 4)
	s.AwaitPhase("d-retry-2", v1alpha1.PhaseCompleted)
	requireReceived("m", "m-retry-1", "m-retry-3", "m-retry-4", "other")
}

func TestConcurrentRetriesAndCrashesMakeOneTry(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	requireReceived := startFlakyAgent(t, s, "m")
	s.Create(s.Delegation("d").MessageID("m").Build())
	manager := s.StartManager()
	s.AwaitPhase("d", v1alpha1.PhaseFailed)
	manager.Kill()
	for _, p := range []*harness.Process{s.StartPlugin("retry", "d"), s.StartPlugin("retry", "d")} {
		if p.AwaitEnd(harness.Patience); p.ExitCode() != 0 {
			t.Fatal(p.Output())
		}
	}
	crashAfter := func(write harness.Write) {
		// Without a journal nothing is sent, so the crash can't make the try Unknown.
		proxy := s.StartAPIProxy(func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if kind, _ := harness.WriteOf(r); kind == harness.AmendDelegation {
					w.WriteHeader(http.StatusConflict)
					return
				}
				next.ServeHTTP(w, r)
			})
		})
		written := proxy.KeepBack(write)
		doomed := s.StartManagerBehind(proxy)
		harness.AwaitClosed(t, written, "the write")
		doomed.Kill()
		if try := s.Get("d").Status.LatestTry; try == nil || try.Created {
			t.Fatalf("after %v, latestTry is %+v", write, try)
		}
	}
	crashAfter(harness.UpdateStatus)
	crashAfter(harness.Write{Verb: http.MethodPost, Resource: "delegations"})
	manager = s.StartManager()
	try := s.AwaitPhase("d-retry-1", v1alpha1.PhaseCompleted)
	s.Delete(try)
	s.AwaitGone(try)
	manager.Kill()
	s.StartManager()
	runRetry(t, s, "d retried as d-retry-2", "d")
	awaitLastTry(s, "d", 2)
	requireReceived("m", "m-retry-1", "m-retry-2")
}

func TestFourEyesKeepTheAuthorOnlyForFailedWork(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	requireReceived := startFlakyAgent(t, s, "m")
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "-p", `{"spec":{"fourEyes":true}}`)
	d := s.Delegation("d").MessageID("m").Build()
	d.Spec.Author = strings.TrimSpace(s.Kubectl("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"))
	s.Create(d)
	s.StartManager()
	s.AwaitPhase("d", v1alpha1.PhaseFailed)
	for n := range int32(3) {
		runRetry(t, s, "d retried", "d")
		awaitLastTry(s, "d", n+1)
	}
	s.AwaitReason("d-retry-3", v1alpha1.ReasonFourEyes)
	requireReceived("m", "m-retry-1")
}

func TestRetryWithDependentsRequestsSourcesFirst(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	for name, sources := range map[string][]string{"z": nil, "other": nil, "b": {"z"}, "a": {"z", "b"}, "c": {"a"}} {
		b := s.Delegation(name)
		for _, source := range sources {
			b.Part(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: source, Name: "x"}}})
		}
		s.Create(b.Build())
		s.Kubectl("patch", "delegation", name, "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Completed"}}`)
	}
	ran := s.Plugin("", "retry", "z", "--with-dependents", "-o", "jsonpath={.metadata.name}")
	if ran.Output != "zbac" || s.Get("c").Annotations[v1alpha1.RetryAnnotation] != "1" {
		t.Errorf("retried %q, want zbac", ran.Output)
	}
}
