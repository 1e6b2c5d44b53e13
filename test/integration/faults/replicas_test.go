// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestReplicas runs three managers without leader election, and loses every tenth response.
func TestReplicas(t *testing.T) {
	count := 60
	if *full {
		count = 500
	}
	agents := newAgents(t)
	send := findFlow("send")

	t.Run("contracts", func(t *testing.T) {
		for _, c := range []contract{messageIDContract, noLookupContract} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				s := cluster.Space(t)
				agent := agents.of(&send, c)
				relay := harness.StartRelay(t, agent.URL, nil, loseEveryNthResponse(t, 10))
				for range 3 {
					s.StartManager()
				}
				remoteAgent := remoteAgentFor(s, relay.URL, c).Build()
				remoteAgent.Spec.Delivery.RequestsPerMinute = 240_000
				s.Create(remoteAgent)

				jobs := &batch{space: s}
				jobs.create(count)

				results.add(fmt.Sprintf("three managers, %d Delegations/%s", count, c.name), jobs.verify(t, agent, c))
			})
		}
	})
}

// TestStoppedLeader pauses the leader between its journal write and its send, past its lease and the attempt's
// deadline. When it resumes, it must not send.
func TestStoppedLeader(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	var leader *harness.Process
	stopped := make(chan struct{})
	proxy := s.StartAPIProxy(afterFirstJournalWrite(func() {
		leader.Pause()
		close(stopped)
	}))
	electionFlags := []string{"--leader-elect", "--leader-election-namespace", harness.OperatorNamespace}
	leader = s.StartManagerBehind(proxy, electionFlags...)
	s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(attemptTimeout).Lookup(v1alpha1.LookupNone, consistencyDelay).Build())
	s.AwaitAgentReady(harness.AgentName)

	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	harness.AwaitClosed(t, stopped, "the leader to be stopped")

	s.StartManager(electionFlags...)
	began := time.Now()
	s.AwaitWithin(time.Minute, "d", "to be decided on by the second leader", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseUnknown
	})
	t.Logf("the second leader took over after %s", time.Since(began).Round(time.Second))

	leader.Resume()
	leader.AwaitEnd(harness.Patience)

	agent.Require("m-1", 0, 0)
}

// afterFirstJournalWrite calls a function when the first journal is stored, before the manager gets the response.
func afterFirstJournalWrite(call func()) harness.Around {
	var done atomic.Bool
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			site, isWrite := apiCall(r)
			isFirst := isWrite && site == "API PATCH delegations" && done.CompareAndSwap(false, true)
			if !isFirst {
				next.ServeHTTP(w, r)
				return
			}

			original := httptest.NewRecorder()
			next.ServeHTTP(original, r)
			call()

			w.Header().Set("Content-Type", original.Header().Get("Content-Type"))
			w.WriteHeader(original.Code)
			_, _ = w.Write(original.Body.Bytes())
		})
	}
}
