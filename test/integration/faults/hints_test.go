// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// maxPollWithHints is the longest poll interval with hints. If a crash loses the hints, the next poll continues the run.
const maxPollWithHints = 8 * poll

// TestCrashWithStreamsAndPushes kills the manager around the send and the write that binds the task. A hint may arrive before the response
// is recorded, or at a manager that never saw the response.
func TestCrashWithStreamsAndPushes(t *testing.T) {
	agents := newAgents(t)

	t.Run("plans", func(t *testing.T) {
		for _, f := range []flow{findFlow("send"), findFlow("reply")} {
			for _, c := range contracts {
				isQuick := f.plan(c) == "send/MessageID" || f.plan(c) == "reply/None"
				if !*full && !isQuick {
					continue
				}

				t.Run(f.plan(c), func(t *testing.T) {
					t.Parallel()
					f.crashHinted(t, agents.of(&f, c), c)
				})
			}
		}
	})
}

// crashHinted plays a flow with hints, first without a crash, and then with one at the send or at the next write.
func (f *flow) crashHinted(t *testing.T, agent *harness.Agent, c contract) {
	t.Helper()
	plan := "hints: " + f.plan(c)
	plain := f.playWithFault(t, agent, c, nil, fault{hints: true, agent: streamFirst})

	ref := &reference{phases: plain.end(), sites: plain.script.record()}
	results.add(plan, plain.verify(ref))
	plain.requireHints()
	plain.requireQuiet()

	send := slices.Index(ref.sites, agentSite(harness.SendMessage)) + 1
	for _, call := range []int{send, send + 1} {
		for _, m := range []mode{before, lost, after} {
			t.Run(fmt.Sprintf("%d %s/%s", call, ref.sites[call-1], m), func(t *testing.T) {
				t.Parallel()
				r := f.playWithFault(t, agent, c, []crash{{call: call, mode: m}}, fault{hints: true})

				// Hints reveal intermediate states that the run without faults may have missed.
				r.allowedExtraWrites = len(f.objects)
				results.add(plan, r.verify(ref))
				if r.script.pending() > 0 {
					r.errorf("the run has fewer calls than without faults")
				}
			})
		}
	}
}

// streamFirst holds polls back until a stream is requested. A poll that finds the task finished would end that request.
func streamFirst(r *run) harness.Around {
	subscribed := make(chan struct{})
	release := sync.OnceFunc(func() { close(subscribed) })
	return func(next http.Handler) http.Handler {
		next = holdPolls(r.t, subscribed)(next)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if isAgentCall(r.t, req, "SubscribeToTask") {
				release()
			}
			next.ServeHTTP(w, req)
		})
	}
}

// enableHints enables pushes and streams.
func (r *run) enableHints(ra *harness.RemoteAgentBuilder) {
	r.t.Helper()
	key := filepath.Join(r.t.TempDir(), "key")
	if err := os.WriteFile(key, bytes.Repeat([]byte("k"), 32), 0o600); err != nil {
		r.t.Fatal(err)
	}

	address := harness.FreeAddress(r.t)
	front := httptest.NewServer(r.countPushes(httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})))
	r.t.Cleanup(front.Close)

	r.flags = []string{"--push-bind-address=" + address, "--push-url=" + front.URL, "--push-key-file=" + key}
	ra.Mode(v1alpha1.UpdatesAuto).Poll(poll, maxPollWithHints)
}

// countPushes counts the pushes that the managers accept.
func (r *run) countPushes(next *httputil.ReverseProxy) http.Handler {
	next.ModifyResponse = func(answer *http.Response) error {
		if answer.StatusCode == http.StatusAccepted {
			r.pushes.Add(1)
		}
		return nil
	}
	// The manager is dead between a crash and its successor.
	next.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return next
}

// requireHints checks that a run used both streams and pushes, and deleted the job's push configuration.
func (r *run) requireHints() {
	r.t.Helper()
	if r.relay.Calls()["SubscribeToTask"] == 0 {
		r.errorf("no stream was opened; want at least one")
	}
	if r.pushes.Load() == 0 {
		r.errorf("no push was accepted; want at least one")
	}

	harness.Eventually(r.t, harness.Patience, "the push configuration to be deleted", func(context.Context) (bool, string) {
		calls := r.relay.Calls()
		return calls["DeleteTaskPushNotificationConfig"] == 1, fmt.Sprint(calls)
	})
}
