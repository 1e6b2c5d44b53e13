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

// prepareDailyWork runs the section Prepare of docs/guides/README.md, with an operator that has a bucket.
func prepareDailyWork(t *testing.T, s3 *s3Server, replace ...string) *harness.Terminal {
	s := cluster.Space(t)
	term := s.OpenTerminal(replace...)
	s.StartManager(append(s3.flags(s3.url), "--namespaces", term.Namespace)...)
	term.RunJobs("Prepare")
	return term
}

func testLargeResultJob(t *testing.T, s3 *s3Server) {
	task := inState("COMPLETED", "", fill("page", 5_000_000))
	task["id"], task["contextId"] = "task", "context"
	endpoint := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if call.Method == "SendMessage" {
			return harness.RPCResponse{Result: object{"task": task}}
		}
		return harness.RPCResponse{Result: task}
	})
	card := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(object{ // an incomplete card fails the job
			"name": "reader", "description": "Transcribes documents.", "version": "1",
			"supportedInterfaces": []object{{"url": endpoint, "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}},
		})
	}))
	t.Cleanup(card.Close)

	term := prepareDailyWork(t, s3, "https://reader.example.com", card.URL)
	term.RunJobs(harness.LargeResultJob)
	term.Paste("(( $(wc -c <scans.txt) >= 5000000 ))")
}

func testConfidentialJob(t *testing.T, s3 *s3Server) {
	term := prepareDailyWork(t, s3)
	term.RunJobs(harness.ConfidentialJob)
	visible := term.Paste("kubectl get delegations,configmaps,events -o yaml --field-selector metadata.name!=september")
	for _, secret := range []string{"takeover target", "Reconciliation of"} {
		if strings.Contains(visible, secret) {
			t.Errorf("a user with the role view can read %q", secret)
		}
	}
}
