// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRelayedErrorLeavesTheMessageInDoubt(t *testing.T) {
	tests := map[string]struct {
		status  int
		rpcCode int
		detail  string
	}{
		"a restart with 200":            {status: 200, rpcCode: -32000, detail: detailAbout("other", "MESSAGE_AGENT_RESTARTING")},
		"a restart with 429":            {status: 429, rpcCode: -32000, detail: detailAbout("other", "MESSAGE_AGENT_RESTARTING")},
		"a message in progress":         {status: 409, rpcCode: -32000, detail: detailAbout("other", "MESSAGE_IN_PROGRESS")},
		"invalid params":                {status: 400, rpcCode: -32602, detail: detailAbout("other", "MESSAGE_ID_MISMATCH")},
		"refused credentials":           {status: 401, rpcCode: -31401, detail: detailAbout("other", "PRINCIPAL_REQUIRED")},
		"a refused push address":        {status: 400, rpcCode: -32003, detail: detailAbout("other", "")},
		"an outage":                     {status: 503, rpcCode: -32000, detail: detailAbout("other", "PROXY_UNAVAILABLE")},
		"a restart with 200 and our id": {status: 200, rpcCode: -32000, detail: detailAbout("m-1", "MESSAGE_AGENT_RESTARTING")},
		"a restart with 409 and no id":  {status: 409, rpcCode: -32000, detail: detailAbout("", "MESSAGE_AGENT_RESTARTING")},
	}

	for name, tc := range tests {
		bodies := map[string]string{
			"JSONRPC":     rpcError(fmt.Sprintf(`{"code":%d,"data":[%s]}`, tc.rpcCode, tc.detail)),
			"JSONRPC 0.3": rpcError(fmt.Sprintf(`{"code":%d,"data":%s}`, tc.rpcCode, tc.detail)),
			"HTTP+JSON":   fmt.Sprintf(`{"error":{"code":%d,"details":[%s]}}`, tc.status, tc.detail),
		}
		for binding, body := range bodies {
			t.Run(name+" over "+binding, func(t *testing.T) {
				agent := serveBody(t, tc.status, body)

				result := send(t, connect(t, agent, allBindings[binding], withExpiredToken))

				checkOutcome(t, result, wire.Ambiguous, "RelayedError")
				checkRequestCount(t, agent, 1)
				assert.Equal(t, "health", result.Health(), wire.Up)
			})
		}
	}
}

func TestRelayedErrorIsRecognizedInTheOtherAgentsEnvelope(t *testing.T) {
	body := `{"jsonrpc":"2.0","id":"step-2","error":{"code":-32000,"data":[` + detailAbout("other", "MESSAGE_AGENT_RESTARTING") + `]}}`

	result := send(t, connect(t, serveBody(t, 429, body)))

	checkOutcome(t, result, wire.Ambiguous, "RelayedError")
}

func TestRelayedErrorIsRecognizedOverGRPC(t *testing.T) {
	asStruct, err := structpb.NewStruct(map[string]any{"metadata": map[string]any{"messageId": "other"}})
	if err != nil {
		t.Fatal(err)
	}
	details := map[string]protoadapt.MessageV1{
		"an ErrorInfo":        &errdetails.ErrorInfo{Metadata: map[string]string{"messageId": "other"}},
		"the Go SDK's Struct": asStruct,
	}

	for name, detail := range details {
		for _, code := range []codes.Code{codes.ResourceExhausted, codes.InvalidArgument, codes.Unauthenticated} {
			t.Run(code.String()+" with "+name, func(t *testing.T) {
				agent := &grpcAgent{err: grpcError(t, code, detail, &errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})}

				result := send(t, connect(t, agent.serve(t)))

				checkOutcome(t, result, wire.Ambiguous, "RelayedError")
			})
		}
	}
}

func TestRefusalCountsIfItNamesTheIDOnTheWire(t *testing.T) {
	ids := map[string]string{
		"a plain id":                  "m-1",
		"an id with a namespace":      "books/m-1",
		"an id with a redacted value": "m-" + secret,
	}

	for name, id := range ids {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, 429, rpcError(`{"code":-32000,"data":[`+detailAbout(id, "MESSAGE_AGENT_RESTARTING")+`]}`))
			request := newMessage("")
			request.Message.ID = id

			result := sendRequest(t, connect(t, agent), request)

			checkOutcome(t, result, wire.NotSent, "AgentRestarting")
		})
	}
}

// detailAbout returns a deduplicator's error detail, as JSON.
func detailAbout(messageID, reason string) string {
	return fmt.Sprintf(`{"domain":%q,"reason":%q,"metadata":{"messageId":%q}}`, deduplicatorDomain, reason, messageID)
}
