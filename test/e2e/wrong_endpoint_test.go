// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// A message to a wrong URL, or in a version that the agent doesn't speak, waits until that is corrected. Then it is sent.
func TestWrongEndpoint(t *testing.T) {
	t.Parallel()
	done := map[string]any{"id": "t-1", "contextId": "c-1", "status": map[string]any{"state": "TASK_STATE_COMPLETED"}}
	legacyDone := map[string]any{"kind": "task", "id": "t-1", "contextId": "c-1", "status": map[string]any{"state": "completed"}}
	noMethod := map[string]any{"code": -32601, "message": "no such method"}
	for _, c := range []struct {
		name string
		// respond handles the n-th message.
		respond func(call harness.RPCCall, n int32) harness.RPCResponse
		path    string
		named   string
		// correct fixes the RemoteAgent's interface. If nil, a person requests a resend instead.
		correct func(*v1alpha1.AgentInterface)
	}{
		{
			name: "permanent redirect, URL corrected", path: "/agent", named: "/agents/finance",
			respond: func(call harness.RPCCall, _ int32) harness.RPCResponse {
				if call.Path == "/agent" {
					return harness.RPCResponse{Status: http.StatusPermanentRedirect, Header: http.Header{"Location": {"/agents/finance"}}}
				}
				return harness.RPCResponse{Result: map[string]any{"task": done}}
			},
			correct: func(i *v1alpha1.AgentInterface) { i.URL = strings.Replace(i.URL, "/agent", "/agents/finance", 1) },
		},
		{
			name: "method not found, version corrected", path: "/a2a", named: "protocolVersion",
			respond: func(call harness.RPCCall, _ int32) harness.RPCResponse {
				if call.Method != "message/send" {
					return harness.RPCResponse{Error: noMethod}
				}
				return harness.RPCResponse{Result: legacyDone}
			},
			correct: func(i *v1alpha1.AgentInterface) { i.ProtocolVersion = "0.3" },
		},
		{
			name: "method not found until the agent was updated, sent again by a person", path: "/a2a", named: "--resend",
			respond: func(_ harness.RPCCall, n int32) harness.RPCResponse {
				if n == 1 {
					return harness.RPCResponse{Error: noMethod}
				}
				return harness.RPCResponse{Result: map[string]any{"task": done}}
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			var messages atomic.Int32
			url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
				if call.Method != harness.SendMessage && call.Method != "message/send" {
					return harness.RPCResponse{Error: noMethod}
				}
				return c.respond(call, messages.Add(1))
			})
			s.StartManager()
			ra := s.RemoteAgent(url).Endpoint(url + c.path).Build()
			s.Create(ra, s.Delegation("d").Build())
			requirePending(t, s, "d", v1alpha1.ReasonWrongEndpoint, c.named)
			s.Remains("d", 5*time.Second, "to wait for the correction", func(d *v1alpha1.Delegation) bool {
				return d.Status.Reason() == v1alpha1.ReasonWrongEndpoint
			})
			if n := messages.Load(); n != 1 {
				t.Errorf("sent %d times before the correction; want once", n)
			}
			if c.correct == nil {
				s.RunCommand("d", "Resend")
			} else {
				read := client.MergeFrom(ra.DeepCopy())
				c.correct(&ra.Spec.Interfaces[0])
				if err := s.Client.Patch(t.Context(), ra, read); err != nil {
					t.Fatal(err)
				}
			}
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			if n := messages.Load(); n != 2 {
				t.Errorf("sent %d times; want twice", n)
			}
		})
	}
}
