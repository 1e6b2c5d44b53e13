// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// startStage runs an agent whose artifact out.txt is work(n, last part of message n). An empty result fails the task.
func startStage(t *testing.T, s *harness.Space, name string, work func(n int32, input string) string) {
	t.Helper()
	var messages atomic.Int32
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		n, parts := messages.Add(1), call.Params.Message.Parts
		result, state := work(n, parts[len(parts)-1].Text), v1alpha1.TaskStateCompleted
		switch result {
		case "":
			state = v1alpha1.TaskStateFailed
		case busy:
			return harness.RPCResponse{Status: http.StatusTooManyRequests}
		}
		return harness.RPCResponse{Result: map[string]any{"task": map[string]any{
			"id": fmt.Sprint(name, n), "status": map[string]any{"state": state},
			"artifacts": []any{map[string]any{"artifactId": "a", "name": "out.txt", "parts": []any{map[string]any{"text": result}}}},
		}}}
	})
	s.Create(s.RemoteAgent("").Named(name).Endpoint(url).Lookup(v1alpha1.LookupNone, shortSettle).Build())
}

// busy is the result for which a stage responds with 429.
const busy = "busy"

func resultOf(delegation, name string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: delegation, Name: name}}}
}

func requireResult(t *testing.T, s *harness.Space, name, want string) {
	t.Helper()
	if got := s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.Artifacts[0].Text; got != want {
		t.Errorf("the result of %s is %q; want %q", name, got, want)
	}
}

func echo(_ int32, input string) string { return input }

func TestChainOfThreeAgentsWaitsForTheRetriesOfTheMiddleOne(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startStage(t, s, "extract", func(int32, string) string { return strings.Repeat("x", 100_000) })
	startStage(t, s, "check", func(n int32, input string) string {
		if n <= 2 {
			return ""
		}
		return fmt.Sprintf("try %d checked %d bytes", n, len(input))
	})
	startStage(t, s, "report", echo)
	s.StartManager()
	check := s.Delegation("check").Agent("check").Part(resultOf("extract", "out.txt")).Build()
	check.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 2}
	check.Spec.Retry.Backoff.Duration = time.Second
	s.Create(s.Delegation("report").Agent("report").Part(resultOf("check", "out.txt")).Build(), check)
	s.AwaitReason("report", v1alpha1.ReasonInputNotReady)
	s.Create(s.Delegation("extract").Agent("extract").Build())
	requireResult(t, s, "report", "try 3 checked 100000 bytes")
}

func TestUnusableInputRejectsTheMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startStage(t, s, "flaky", func(n int32, _ string) string { return strings.Repeat("paid", int(n-1)) })
	startStage(t, s, "huge", func(int32, string) string { return strings.Repeat("x", 5<<20) })
	startStage(t, s, harness.AgentName, echo)
	s.StartManager()
	s.Create(s.Delegation("flaky").Agent("flaky").Build(), s.Delegation("huge").Agent("huge").Build())
	for name, part := range map[string]v1alpha1.Part{
		"failed": resultOf("flaky", "out.txt"), "truncated": resultOf("huge", "out.txt"), "misnamed": resultOf("huge", "other.txt"),
		"itself": resultOf("itself", "out.txt"),
	} {
		s.Create(s.Delegation(name).Part(part).Build())
		if d := s.AwaitPhase(name, v1alpha1.PhaseRejected); harness.Ready(d).Reason != v1alpha1.ReasonInputFailed || d.Spec.Attempted {
			t.Errorf("%s: %s", name, harness.Describe(d))
		}
	}
	if ran := s.Plugin("", "retry", "flaky", "--with-dependents"); ran.Code != 0 {
		t.Fatal(ran.Output)
	}
	requireResult(t, s, "failed-retry-1", "paid")
}

func TestFirstAttemptFixesWhichTryIsTheInput(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var isFree atomic.Bool
	startStage(t, s, "source", func(n int32, _ string) string { return fmt.Sprint("try ", n) })
	startStage(t, s, harness.AgentName, func(_ int32, input string) string {
		if !isFree.Load() {
			return busy
		}
		return input
	})
	s.StartManager()
	s.Create(s.Delegation("source").Agent("source").Build(), s.Delegation("d").Part(resultOf("source", "out.txt")).Build())
	s.AwaitJournal("d")
	if ran := s.Plugin("", "retry", "source"); ran.Code != 0 {
		t.Fatal(ran.Output)
	}
	requireResult(t, s, "source-retry-1", "try 2")
	isFree.Store(true)
	requireResult(t, s, "d", "try 1")
}
