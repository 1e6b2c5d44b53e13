// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// respondWithTask responds to any call with a task in a state.
func respondWithTask(call harness.RPCCall, id string, state v1alpha1.TaskState) harness.RPCResponse {
	task := map[string]any{"id": id, "contextId": "c-" + id, "status": map[string]any{"state": state}}
	if call.Method == harness.SendMessage {
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	}
	return harness.RPCResponse{Result: task}
}

// No poll is due, so the job can learn of its end only from the response to the reply.
func TestResponseToAReplyIsWrittenToTheJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var hasReply atomic.Bool
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if call.Params.Message.TaskID != "" {
			hasReply.Store(true)
		}
		if hasReply.Load() {
			return respondWithTask(call, "t-1", v1alpha1.TaskStateCompleted)
		}
		return respondWithTask(call, "t-1", v1alpha1.TaskStateInputRequired)
	})
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Poll(10*time.Minute, 10*time.Minute).Build(), s.Delegation("d").Build())
	s.AwaitPhase("d", v1alpha1.PhaseInputRequired)
	s.Create(s.Reply("reply", "d", "yes").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

func TestRemoteAgentShowsHowCallsFare(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var failure atomic.Int32
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if status := failure.Load(); status != 0 {
			return harness.RPCResponse{Status: int(status)}
		}
		return respondWithTask(call, "t-1", v1alpha1.TaskStateWorking)
	})
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Build(), s.Delegation("d").Build())
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAsExpected)
	readContact := func() string {
		return s.Kubectl("get", "ra", harness.AgentName, "-o", "jsonpath={.status.lastContactTime}")
	}
	first := readContact()
	harness.Throughout(t, 5*time.Second, "polls don't write the last contact", func(context.Context) (bool, string) {
		now := readContact()
		return now != "" && now == first, now
	})
	failure.Store(http.StatusServiceUnavailable)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable, "ServiceUnavailable")
	failure.Store(http.StatusUnauthorized)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAuthenticationFailed)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)
}

func TestEventsThatNeedAPersonAreWarnings(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		switch call.Path {
		case "/asks":
			return respondWithTask(call, "t-1", v1alpha1.TaskStateInputRequired)
		case "/works":
			return respondWithTask(call, "t-2", v1alpha1.TaskStateWorking)
		case "/refuses":
			return harness.RPCResponse{Status: http.StatusUnauthorized}
		}
		return harness.RPCResponse{Status: http.StatusInternalServerError}
	})
	s.StartManager()
	for _, name := range []string{"asks", "works", "refuses", "fails"} {
		agent := s.RemoteAgent("").Named(name).Endpoint(url+"/"+name).Lookup(v1alpha1.LookupNone, shortSettle)
		s.Create(agent.Build(), s.Delegation(name).Agent(name).Build())
	}
	s.Create(s.Delegation("no-agent").Agent("missing").Build())
	for _, want := range []string{
		"Warning InputRequired", "Warning AuthenticationFailed", "Warning OutcomeUnknown",
		"Normal WaitingForObjects", "Normal Working",
	} {
		harness.Eventually(t, harness.Patience, "the Event "+want, func(context.Context) (bool, string) {
			events := s.Kubectl("get", "events.events.k8s.io", "-o", `jsonpath={range .items[*]}{.type} {.reason},{end}`)
			return strings.Contains(events, want), events
		})
	}
}

// skewedResponse is the response of an API server whose clock is off.
type skewedResponse struct {
	http.ResponseWriter
	skew time.Duration
}

func (w skewedResponse) WriteHeader(status int) {
	w.Header().Set("Date", time.Now().UTC().Add(w.skew).Format(http.TimeFormat))
	w.ResponseWriter.WriteHeader(status)
}

func (w skewedResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// The manager corrects its clock by up to five minutes. A larger error would let a wrong header end all deadlines.
func TestManagerUsesTheClockOfTheAPIServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ skew, correction time.Duration }{
		"manager is ahead":             {-4 * time.Minute, -4 * time.Minute},
		"manager is behind":            {4 * time.Minute, 4 * time.Minute},
		"date is a year in the future": {365 * 24 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(skewedResponse{w, c.skew}, r) })
			}))
			s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build(), s.Reconciliation("d").Build())
			d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			journal, err := harness.ReadJournal(d)
			if err != nil {
				t.Fatal(err)
			}
			for _, written := range []time.Time{journal.Started, d.Status.CompletionTime.Time} {
				if want := time.Now().Add(c.correction); written.Sub(want).Abs() > 2*time.Minute {
					t.Errorf("the manager wrote %s; want about %s", written, want)
				}
			}
		})
	}
}
