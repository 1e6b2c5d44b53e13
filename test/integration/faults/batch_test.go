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

// batch is a number of jobs in one namespace, which are verified together.
type batch struct {
	space *harness.Space
	names []string
}

func (b *batch) create(count int) {
	for range count {
		name := fmt.Sprintf("d%d", len(b.names))
		b.space.Create(b.space.Reconciliation(name).MessageID(b.message(name)).Build())
		b.names = append(b.names, name)
	}
}

func (b *batch) message(name string) string { return b.space.Namespace + "." + name }

// verify waits for the jobs to end, and compares them with the agent's ledger.
func (b *batch) verify(t *testing.T, agent *harness.Agent, c contract) row {
	t.Helper()
	var result row
	isUnknown := map[string]bool{}
	for _, name := range b.names {
		d := b.space.AwaitWithin(4*time.Minute, name, "to come to an end", hasEnded)
		switch {
		case d.Status.Phase == v1alpha1.PhaseUnknown && c.canStayUnknown:
			result.unknown++
			isUnknown[name] = true
		case d.Status.Phase != v1alpha1.PhaseCompleted:
			result.lost++
			t.Errorf("%s; want Completed", harness.Describe(d))
		}
	}

	ledger := agent.Ledger()
	for _, name := range b.names {
		record := ledger[b.message(name)]
		result.tasks += record.Accepted
		result.duplicates += max(0, record.Accepted-1)

		if record.Accepted > 1 || record.Bodies > 1 {
			t.Errorf("%s; want at most one task and one body", record)
		}
		if !c.deduplicates && record.Received > 1 {
			t.Errorf("an agent that does not deduplicate got a message again: %s", record)
		}
		// A manager that stalls after its journal write, past the attempt's deadline, sends nothing. That ends Unknown.
		if record.Received == 0 && !isUnknown[name] {
			result.lost++
			t.Errorf("%s was never sent", name)
		}
	}

	return result
}

// remoteAgentFor returns a RemoteAgent with a contract and the suite's short times.
func remoteAgentFor(s *harness.Space, agentURL string, c contract) *harness.RemoteAgentBuilder {
	return s.RemoteAgent(agentURL).AttemptTimeout(attemptTimeout).Poll(poll, poll).Lookup(c.lookup, consistencyDelay)
}

// loseEveryNthResponse drops the response to every n-th message.
func loseEveryNthResponse(t *testing.T, n int32) harness.Around {
	var messages atomic.Int32
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !isAgentCall(t, r, harness.SendMessage) {
				next.ServeHTTP(w, r)
				return
			}

			number := messages.Add(1)
			if number%n == 0 {
				next.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			next.ServeHTTP(w, r)
		})
	}
}
