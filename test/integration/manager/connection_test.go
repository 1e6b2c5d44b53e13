// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestMessageWaitsWithoutAnAttemptWhileTheAgentIsDown(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()

	s.Create(
		s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		s.Reconciliation("d").MessageID("m-1").Build(),
	)

	waiting := s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable)
	requireNotSent(t, waiting)
	if code := waiting.Status.Delivery.LastError.Code; code != "ConnectionFailed" {
		t.Errorf("lastError.code = %q; want ConnectionFailed", code)
	}
	if waiting.Status.Delivery.NextAttemptTime == nil {
		t.Errorf("%s; want a nextAttemptTime", harness.Describe(waiting))
	}

	agent := harness.StartAgent(t, "--listen", address)

	completed := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	requireFirstAttemptSucceeded(t, completed)
	if next := completed.Status.Delivery.NextAttemptTime; next != nil {
		t.Errorf("nextAttemptTime = %v; want it cleared", next)
	}
	if message := completed.Status.Delivery.LastError.Message; message != "" {
		t.Errorf("lastError.message = %q; want it cleared", message)
	}
	agent.Require("m-1", 1, 1)
}

func TestMessageWaitsUntilTheCardCanBeRead(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()

	s.Create(s.RemoteAgent("http://"+address).Build(), s.Reconciliation("d").MessageID("m-1").Build())

	requirePendingWithoutAttempt(t, s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable, "card"))

	agent := harness.StartAgent(t, "--listen", address)

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

// The subtests run in order, while the operator polls one task.
func TestRemoteAgentShowsHowCallsFare(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	var failureStatus atomic.Int32
	agent := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		return respondWithTask(call, "t-1", v1alpha1.TaskStateWorking)
	})

	// The gateway also fails the pings, which would otherwise show the agent as healthy between two polls.
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(agent, "://")
	}}
	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := failureStatus.Load(); status != 0 {
			w.WriteHeader(int(status))
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(gateway.Close)
	url := gateway.URL

	shared.StartManager()
	shared.Create(shared.RemoteAgent(url).Endpoint(url).Build(), shared.Delegation("d").Build())
	shared.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAsExpected)

	t.Run("successful polls don't rewrite lastContactTime", func(t *testing.T) {
		lastContactTime := func() string {
			return shared.In(t).Kubectl("get", "remoteagent", harness.AgentName, "-o", "jsonpath={.status.lastContactTime}")
		}
		first := lastContactTime()

		harness.Throughout(t, 5*time.Second, "lastContactTime "+first, func(context.Context) (bool, string) {
			current := lastContactTime()
			return current != "" && current == first, current
		})
	})

	t.Run("a 503 makes the agent unreachable", func(t *testing.T) {
		failureStatus.Store(http.StatusServiceUnavailable)

		shared.In(t).AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable, "service unavailable")
	})

	t.Run("a 401 makes the agent reachable but not authenticated", func(t *testing.T) {
		s := shared.In(t)

		failureStatus.Store(http.StatusUnauthorized)

		s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAuthenticationFailed)
		s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)
	})
}

func requireNotSent(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()
	requirePendingWithoutAttempt(t, d)
	if delivered := harness.Condition(d, v1alpha1.ConditionDelivered).Status; delivered != metav1.ConditionFalse {
		t.Errorf("%s has Delivered=%s; want False", d.Name, delivered)
	}
}

func requireFirstAttemptSucceeded(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()
	if d.Status.Attempts != 1 || d.Status.RecoveredBy != "" {
		t.Errorf("%s has %s; want one attempt and no recovery", d.Name, harness.Describe(d))
	}
}
