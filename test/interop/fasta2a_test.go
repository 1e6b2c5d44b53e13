// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestFastA2A checks what docs/frameworks.md says about agents on A2A 0.3, with a Python server.
func TestFastA2A(t *testing.T) {
	if !*withFrameworks {
		t.Skip("fasta2a comes from conda-forge: use make interop")
	}

	tests := map[string]struct {
		// inFront returns the URL that leads to the agent.
		inFront func(t *testing.T, agentURL string) string
		// wantLost is the phase of the Delegation whose response is lost.
		wantLost v1alpha1.Phase
	}{
		"without the proxy": {
			inFront:  loseResponses,
			wantLost: v1alpha1.PhaseUnknown,
		},
		"lost before the proxy": {
			inFront: func(t *testing.T, url string) string {
				return loseResponses(t, harness.StartDedupProxy(t, url, "--store=memory").URL)
			},
			wantLost: v1alpha1.PhaseCompleted,
		},
		"lost behind the proxy": {
			inFront: func(t *testing.T, url string) string {
				return harness.StartDedupProxy(t, loseResponses(t, url), "--store=memory").URL
			},
			wantLost: v1alpha1.PhaseUnknown,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			address := harness.FreeAddress(t)
			url := tc.inFront(t, "http://"+address)
			python := filepath.Join(harness.Root(t), "bin/conda-forge-python/bin/python3")
			agent := harness.StartProcess(t, python, "testdata/fasta2a_agent.py", address, url)
			agent.AwaitOutput("Uvicorn running")
			s.StartManager()

			s.Create(
				s.RemoteAgent(url).AttemptTimeout(5*time.Second).Lookup(v1alpha1.LookupBestEffort, time.Second).Build(),
				s.Message("file", "Count").File("stock.csv", "plums,7").Build(),
				s.Message("throttled", "Ship, then throttle").Build(),
				s.Message("lost", "Pay").MessageID("m-lost-response").Build(),
			)

			result := s.AwaitPhase("file", v1alpha1.PhaseCompleted).Status.Result.Preview
			if result != "COUNT\n\nPLUMS,7" {
				t.Errorf("the result is %q; want the text with the content of the file", result)
			}

			s.AwaitPhase("throttled", v1alpha1.PhaseFailed)
			s.AwaitPhase("lost", tc.wantLost)
			for _, work := range []string{"Ship", "Pay"} {
				if runs := strings.Count(agent.Output(), "ran: "+work); runs != 1 {
					t.Errorf("%q ran %d times; want once", work, runs)
				}
			}
		})
	}
}
