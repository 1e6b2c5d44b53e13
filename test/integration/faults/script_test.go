// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// mode is when, around one mutating call, the manager dies.
type mode int

// The modes.
const (
	unharmed mode = iota
	// before: the call is not forwarded.
	before
	// lost: the call is forwarded, and its response is dropped.
	lost
	// after: the call and its response are forwarded.
	after
)

func (m mode) String() string { return [...]string{"unharmed", "before", "response lost", "after"}[m] }

// crash kills the manager at a mutating call, counted from 1 since it was started, or since the flow began.
type crash struct {
	call int
	mode mode
}

func (c crash) String() string { return fmt.Sprintf("call %d, %s", c.call, c.mode) }

// script counts the mutating calls of the managers of one run and carries out its crashes, one manager each.
type script struct {
	mu      sync.Mutex
	crashes []crash
	// counting is false during the preparation and while a manager is being killed.
	counting bool
	seen     int
	sites    []string
	kill     func()
	crashed  chan struct{}
	// responsesToLose is the number of responses to messages that are dropped without a crash.
	responsesToLose int
	calls           int
}

func newScript(crashes []crash) *script {
	return &script{crashes: slices.Clone(crashes), crashed: make(chan struct{}, len(crashes))}
}

// begin starts to count, for a manager that kill ends.
func (s *script) begin(kill func()) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.kill = kill
	s.seen = 0
	s.counting = true
}

// isCounting reports whether the preparation is over, and the manager is alive.
func (s *script) isCounting() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counting
}

// pending reports how many crashes have not taken place.
func (s *script) pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.crashes)
}

// record returns the mutating calls that were counted, in order.
func (s *script) record() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.sites)
}

// mutations returns how many mutating calls there were, counted or not.
func (s *script) mutations() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls
}

// hit counts a mutating call, and returns how the manager dies at it.
func (s *script) hit(site string) mode {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.calls++
	if !s.counting {
		return unharmed
	}

	s.seen++
	s.sites = append(s.sites, site)
	if len(s.crashes) == 0 || s.crashes[0].call != s.seen {
		return unharmed
	}

	due := s.crashes[0]
	s.crashes = s.crashes[1:]
	s.counting = false

	return due.mode
}

func (s *script) loses() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.responsesToLose == 0 {
		return false
	}
	s.responsesToLose--
	return true
}

// around is middleware that crashes the manager. name recognizes the mutating calls.
func (s *script) around(name func(*http.Request) (string, bool)) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			site, ok := name(r)
			if !ok {
				next.ServeHTTP(w, r)
				return
			}

			m := s.hit(site)
			switch m {
			case before:
				s.crash()
				panic(http.ErrAbortHandler)
			case lost:
				next.ServeHTTP(httptest.NewRecorder(), r)
				s.crash()
				panic(http.ErrAbortHandler)
			case after:
				next.ServeHTTP(w, r)
				_ = http.NewResponseController(w).Flush()
				s.crash()
			default:
				if site == agentSite(harness.SendMessage) && s.loses() {
					next.ServeHTTP(httptest.NewRecorder(), r)
					panic(http.ErrAbortHandler)
				}
				next.ServeHTTP(w, r)
			}
		})
	}
}

func (s *script) crash() {
	s.kill()
	s.crashed <- struct{}{}
}

// apiCall names a write to the API server. No decision depends on Events, or on a RemoteAgent's last contact.
func apiCall(r *http.Request) (string, bool) {
	write, isWrite := harness.WriteOf(r)
	isIgnored := write.Resource == "events" || write.Resource == "remoteagents/status"

	return "API " + write.Verb + " " + write.Resource, isWrite && !isIgnored
}

// isAgentCall reports whether a request calls an A2A method.
func isAgentCall(t testing.TB, r *http.Request, method string) bool {
	site, _ := agentCall(t)(r)
	return site == agentSite(method)
}

func agentSite(method string) string { return "agent " + method }

// agentCall names a call that changes something at the agent.
func agentCall(t testing.TB) func(*http.Request) (string, bool) {
	return func(r *http.Request) (string, bool) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return "", false // the manager is gone
		}
		r.Body = io.NopCloser(bytes.NewReader(body))

		var call struct {
			Method string
			Params struct{ ID string }
		}
		if len(body) > 0 && json.Unmarshal(body, &call) != nil {
			t.Errorf("not JSON: %.200s", body)
		}

		name := harness.CallName(call.Method, call.Params.ID)
		return agentSite(name), name == harness.SendMessage || strings.HasPrefix(name, "Cancel")
	}
}
