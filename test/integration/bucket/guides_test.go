// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func testLargeResultGuide(t *testing.T, s3 *s3Server) {
	term := prepareGuide(t, s3)
	term.Paste("kubectl delegation agent add reader " + startReaderAgent(t))

	term.Follow(harness.ReadGuide(t, harness.LargeResultGuide)...)

	term.Paste("(( $(wc -c <scans.txt) >= 5000000 ))")
}

func testConfidentialGuide(t *testing.T, s3 *s3Server) {
	term := prepareGuide(t, s3)

	term.Follow(harness.ReadGuide(t, harness.ConfidentialGuide)...)

	visible := term.Paste("kubectl get delegations,configmaps,events -o yaml --field-selector metadata.name!=september")
	for _, secret := range []string{"takeover target", "Reconciliation of"} {
		if strings.Contains(visible, secret) {
			t.Errorf("a user with the view role can read %q", secret)
		}
	}
}

// prepareGuide opens a terminal for a how-to guide, with an operator that has a bucket.
func prepareGuide(t *testing.T, s3 *s3Server) *harness.Terminal {
	t.Helper()

	s := cluster.Space(t)
	term := s.OpenTerminal()
	s.StartManager(append(s3.flags(s3.url), "--namespaces", term.Namespace)...)
	term.PrepareGuide()

	return term
}

// startReaderAgent runs an agent whose result has 5 MB, and returns the URL of its card.
func startReaderAgent(t *testing.T) string {
	t.Helper()

	task := inState("COMPLETED", "", fill("page", 5_000_000))
	task["id"] = "task"
	task["contextId"] = "context"
	endpoint := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if call.Method == "SendMessage" {
			return harness.RPCResponse{Result: object{"task": task}}
		}
		return harness.RPCResponse{Result: task}
	})

	card := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{ // an incomplete card fails the job
			"name":                "reader",
			"description":         "Transcribes documents.",
			"version":             "1",
			"supportedInterfaces": []object{{"url": endpoint, "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}},
		})
	}))
	t.Cleanup(card.Close)

	return card.URL
}
