// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// The files in testdata are responses of real frameworks to a request with the id 1, in the versions that their names give.

func TestTaskIsFoundBehindVoltAgentsRecordSeparator(t *testing.T) {
	const taskID = "114f975f-de7c-4494-bda3-e9edcb2e0c7f"

	stream := recording(t, "voltagent-2.10-stream.txt")
	agent := startAgent(t, func(e *exchange) {
		if e.isMessage() {
			e.respond(http.StatusOK, stream, "Content-Type", "text/event-stream")
			return
		}
		e.respond(http.StatusOK, `{"result":{"kind":"task","id":"`+taskID+`"}}`)
	})
	proxy := startProxy(t, agent.url, withoutLookup)

	original := post(t, proxy+legacyStream.path, `{"jsonrpc":"2.0","id":1,"method":"message/stream","params":`+legacyHello+`}`)
	duplicate := legacySend.send(t, proxy, legacyHello)

	original.wantStatus(t, http.StatusOK)
	duplicate.wantLegacyTask(t, taskID)
}

// In the recording, a hook threw a SyntaxError after the agent's tool had run.
func TestVoltAgentsParseErrorKeepsMessageInDoubt(t *testing.T) {
	parseError := recording(t, "voltagent-2.10-syntax-error.json")
	agent := startAgent(t, func(e *exchange) {
		e.execute()
		e.respond(http.StatusBadRequest, parseError)
	})
	proxy := startProxy(t, agent.url, withoutLookup)

	post(t, proxy+legacySend.path, `{"jsonrpc":"2.0","id":1,"method":"message/send","params":`+legacyHello+`}`)
	duplicate := legacySend.send(t, proxy, legacyHello)

	duplicate.wantReason(t, reasonOutcomeUnknown)
	agent.wantExecutions(t, 1)
}

func TestGoSDKsClientGetsTheReasonOfAnError(t *testing.T) {
	proxy := startProxy(t, startAgent(t, nil).url)
	rpcSend.send(t, proxy, hello).wantAnyTask(t)
	changed := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart("else"))
	changed.ID = "m-1"
	client := a2aclient.NewJSONRPCTransport(proxy+rpcSend.path, nil)

	_, err := client.SendMessage(t.Context(), a2aclient.ServiceParams{"A2A-Version": {"1.0"}}, &a2a.SendMessageRequest{Message: changed})

	if got := dedup.Reason(err); got != reasonMismatch {
		t.Errorf("got the reason %q from %v, want %q", got, err, reasonMismatch)
	}
}

func recording(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
