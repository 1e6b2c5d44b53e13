// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// Whatever an agent sends, a call ends and takes no more than its share of memory.
func TestEndlessResponses(t *testing.T) {
	if testing.Short() {
		t.Skip("reads very large responses")
	}

	tests := map[string]struct {
		agent    *testAgent
		wantCode string
	}{
		"an endless body": {
			agent: serve(t, func(w http.ResponseWriter, _ received) {
				_, _ = io.Copy(w, endlessReader(strings.Repeat(" ", 4096)))
			}),
			wantCode: "ResponseTooLarge",
		},
		"a body that decompresses to 1 GiB": {
			agent: serve(t, func(w http.ResponseWriter, _ received) {
				writeCompressed(w, io.LimitReader(endlessReader(strings.Repeat("x", 4096)), 1<<30))
			}),
			wantCode: "ResponseTooLarge",
		},
		"an endless header": {
			agent: serveRaw(t, func(conn *net.TCPConn) {
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nX-Long: ")
				_, _ = io.Copy(conn, endlessReader("x"))
			}),
			wantCode: "HeadersTooLarge",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var result wire.Result

			allocated := allocatedBy(func() { result = send(t, connect(t, tc.agent)) })

			checkOutcome(t, result, wire.Ambiguous, tc.wantCode)
			checkAtMost(t, "allocated bytes", allocated, 10*maxResponseBytes)
		})
	}
}

func TestResponseThatTricklesInEndsWithTheCallsContext(t *testing.T) {
	beginnings := map[string]string{
		"in the headers": "HTTP/1.1 200 OK\r\nX-Slow: ",
		"in the body":    "HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n",
	}

	for name, beginning := range beginnings {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := serveInMemory(t, trickle(beginning))
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				result := connect(t, agent).GetTask(ctx, "t-1")

				checkOutcome(t, result, wire.Ambiguous, "Timeout")
				time.Sleep(time.Second) // virtual time, in which the agent notices the closed connection
			})
		})
	}
}

// 30 KB of gzip can hold millions of values, and each decoded value takes far more memory than its text.
func TestResponseWithMillionsOfValuesTakesLittleMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("reads very large responses")
	}

	tests := map[string]struct {
		// members are those of the response. %s stands for the repeated value.
		members     string
		value       string
		wantOutcome wire.Outcome
	}{
		"details of an error": {
			members:     `"error":{"code":-32602,"message":"no","data":[%s]}`,
			value:       `0`,
			wantOutcome: wire.Refused,
		},
		"metadata": {
			members:     `"result":{"task":{"id":"t-1","status":{"state":"completed"},"metadata":{"a":[%s]}}}`,
			value:       `{}`,
			wantOutcome: wire.Accepted,
		},
		"words of a name": {
			members:     `"result":{"task":{"id":"t-1","status":{"state":"completed"},"artifacts":[{"parts":["x"],"name":"%s"}]}}`,
			value:       `a a `,
			wantOutcome: wire.Accepted,
		},
		"parts": {
			members:     `"result":{"task":{"id":"t-1","status":{"state":"completed","message":{"parts":[%s]}}}}`,
			value:       `""`,
			wantOutcome: wire.Accepted,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			values := strings.Repeat(tc.value+",", 3*maxResponseValues) + tc.value
			body := fmt.Appendf(nil, `{"jsonrpc":"2.0",`+tc.members+`}`, values)
			agent := serve(t, func(w http.ResponseWriter, _ received) { _, _ = w.Write(body) })

			var result wire.Result
			allocated := allocatedBy(func() { result = send(t, connect(t, agent)) })

			assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
			checkAtMost(t, "bytes in the result", result.Size(), 4096)
			checkAtMost(t, "allocated bytes for each response", allocated/len(agent.recorded()), 4*maxResponseBytes)
		})
	}
}

// trickle writes the beginning of a raw response, and then one byte at a time until the client hangs up.
func trickle(beginning string) agentHandler {
	return func(w http.ResponseWriter, _ received) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer func() { _ = conn.Close() }()

		_, err = io.WriteString(conn, beginning)
		for err == nil {
			time.Sleep(7 * time.Millisecond)
			_, err = io.WriteString(conn, "x")
		}
	}
}

func TestManySmallElementsTakeLittleMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("reads very large responses")
	}

	elements := strings.Repeat(`{},`, maxResponseValues/2-100) + `{}`

	tests := map[string]struct {
		members             string
		wantUnreadArtifacts bool
	}{
		"messages":  {members: `"history":[` + elements + `]`},
		"parts":     {members: `"artifacts":[{"parts":[` + elements + `]}]`, wantUnreadArtifacts: true},
		"artifacts": {members: `"artifacts":[` + elements + `]`, wantUnreadArtifacts: true},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcResult(`{"id":"t-1","status":{"state":"working"},`+tc.members+`}`)))
			before := liveHeapBytes()

			task := requireTask(t, client.GetTask(t.Context(), "t-1"))

			checkAtMost(t, "more bytes on the heap", liveHeapBytes()-before, 100<<20)
			assert.Equal(t, "presence of unread artifacts", task.UnreadArtifactCount() > 0, tc.wantUnreadArtifacts)
		})
	}
}

func TestStateOfAnOversizedTask(t *testing.T) {
	if testing.Short() {
		t.Skip("reads very large responses")
	}

	const status = `"status":{"state":"completed"}`
	artifacts := `"artifacts":[{"artifactId":"a","parts":[{"text":"` + strings.Repeat("x", maxResponseBytes) + `"}]}]`

	tests := map[string]struct {
		task        string
		listedTasks string
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"is read if it precedes the artifacts": {
			task:        `{"id":"t-1",` + status + `,` + artifacts + `}`,
			wantOutcome: wire.Accepted,
		},
		"is otherwise taken from the listing": {
			task:        `{"id":"t-1",` + artifacts + `,` + status + `}`,
			listedTasks: `{"id":"t-1",` + status + `}`,
			wantOutcome: wire.Accepted,
		},
		"is unknown if the task isn't listed either": {
			task:        `{"id":"t-1",` + artifacts + `,` + status + `}`,
			wantOutcome: wire.Ambiguous,
			wantCode:    "ResponseTooLarge",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serveMethods(t, map[string]string{
				"GetTask":   rpcResult(tc.task),
				"ListTasks": rpcResult(`{"tasks":[` + tc.listedTasks + `]}`),
			})

			result := connect(t, agent).GetTask(t.Context(), "t-1")

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			if task := result.Task; task != nil {
				assert.Equal(t, "state", task.State, v1alpha1.TaskStateCompleted)
				assert.Equal(t, "artifacts", task.Artifacts, nil)
				assert.Equal(t, "presence of unread artifacts", task.MoreArtifacts > 0, true)
			}
		})
	}
}

func liveHeapBytes() int {
	runtime.GC()

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)

	return int(stats.HeapAlloc)
}
