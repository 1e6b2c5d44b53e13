// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

func TestMessageThatAgentRefusesWithStatusIsForgotten(t *testing.T) {
	statuses := []int{
		http.StatusBadRequest,
		http.StatusUnauthorized,
		http.StatusPaymentRequired,
		http.StatusNotFound,
		http.StatusNotAcceptable,
		http.StatusTooManyRequests,
	}
	for _, status := range statuses {
		t.Run(http.StatusText(status), func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				agent := startAgent(t, func(e *exchange) {
					if e.messageNumber == 1 {
						e.respond(status, "")
					}
				})
				proxy := startProxy(t, agent.url, withoutLookup)

				refused := op.send(t, proxy, hello)
				retried := op.send(t, proxy, hello)

				refused.wantStatus(t, status)
				retried.wantAnyTask(t)
			})
		})
	}
}

func TestMessageThatAgentFindsInvalidIsForgotten(t *testing.T) {
	invalidMessages := map[string]string{
		"a reply to a missing task": message("m-1", "reply", inTask("missing")),
		"a message without an id":   message("", "no id"),
	}
	for name, invalid := range invalidMessages {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				proxy := startProxy(t, startAgent(t, nil).url, withoutLookup)

				refused := op.send(t, proxy, invalid)
				corrected := op.send(t, proxy, hello)

				refused.wantAnyValue(t, "error")
				refused.wantNoProxyError(t)
				corrected.wantAnyTask(t)
			})
		})
	}
}

func TestMessageThatNeverReachedAgentIsForgotten(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		proxy := startProxy(t, unreachableAgent, withoutLookup, withRESTPath)

		original := op.send(t, proxy, hello)
		retried := op.send(t, proxy, hello)

		original.wantReason(t, reasonUnavailable)
		retried.wantReason(t, reasonUnavailable)
	})
}

// An agent that fails during its work may pass on the status of a service that it called.
func TestInternalErrorKeepsMessageInDoubtDespiteStatus(t *testing.T) {
	const errorInfo = `{"@type":"type.googleapis.com/google.rpc.ErrorInfo","domain":"a2a-protocol.org","reason":"INTERNAL_ERROR"}`

	for _, status := range []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests} {
		t.Run(http.StatusText(status), func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				internalError := `{"id":7,"error":{"code":-32603}}`
				if !op.isJSONRPC() {
					internalError = `{"error":{"details":[` + errorInfo + `]}}`
				}
				agent := startAgent(t, func(e *exchange) {
					switch e.messageNumber {
					case 1:
						e.respond(status, "")
					case 2:
						e.execute()
						e.respond(status, internalError)
					}
				})
				proxy := startProxy(t, agent.url, withoutLookup)

				refusedByGateway := op.send(t, proxy, hello)
				failedInAgent := op.send(t, proxy, hello)
				retried := op.send(t, proxy, hello)

				refusedByGateway.wantNoProxyError(t)
				failedInAgent.wantNoProxyError(t)
				retried.wantReason(t, reasonOutcomeUnknown)
				agent.wantExecutions(t, 1)
			})
		})
	}
}

func TestRelayedErrorKeepsMessageInDoubt(t *testing.T) {
	tests := map[string]struct {
		status  int
		rpcCode int
		reason  string
	}{
		"a restart with 200":    {status: http.StatusOK, rpcCode: -32000, reason: reasonAgentRestarting},
		"a restart with 429":    {status: http.StatusTooManyRequests, rpcCode: -32000, reason: reasonAgentRestarting},
		"a message in progress": {status: http.StatusConflict, rpcCode: -32000, reason: reasonInProgress},
		"invalid params":        {status: http.StatusBadRequest, rpcCode: -32602, reason: reasonMismatch},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				detail := fmt.Sprintf(`{"domain":"a2a.delegation.dev","reason":%q,"metadata":{"messageId":"other"}}`, tc.reason)
				relayed := fmt.Sprintf(`{"id":7,"error":{"code":%d,"message":"step 2","data":[%s]}}`, tc.rpcCode, detail)
				if !op.isJSONRPC() {
					relayed = `{"error":{"message":"step 2","details":[` + detail + `]}}`
				}
				agent := startAgent(t, func(e *exchange) {
					e.execute()
					e.respond(tc.status, relayed)
				})
				proxy := startProxy(t, agent.url, withoutLookup)

				op.send(t, proxy, hello)
				retried := op.send(t, proxy, hello)

				retried.wantReason(t, reasonOutcomeUnknown)
				agent.wantExecutions(t, 1)
			})
		})
	}
}

func TestMessageThatAgentRefusesByItsIDIsForgotten(t *testing.T) {
	agent := startAgent(t, func(e *exchange) {
		if e.messageNumber == 1 {
			e.respond(http.StatusOK, `{"id":7,"error":{"code":-32602,"data":[{"metadata":{"messageId":"m-1"}}]}}`)
		}
	})
	proxy := startProxy(t, agent.url, withoutLookup)

	rpcSend.send(t, proxy, hello)
	retried := rpcSend.send(t, proxy, hello)

	retried.wantAnyTask(t)
}

func TestUnusualResultIsRecorded(t *testing.T) {
	results := map[string]string{
		"a message with the request's id": `{"message":{"messageId":"m-1","role":"ROLE_AGENT","parts":[{"text":"paid"}]}}`,
		"a message without parts":         `{"message":{"messageId":"r","role":"ROLE_AGENT"}}`,
		"a task with a long id":           `{"task":{"id":"` + strings.Repeat("t", 1025) + `"}}`,
	}
	for name, result := range results {
		t.Run(name, func(t *testing.T) {
			agent := startAgent(t, func(e *exchange) {
				if e.messageNumber > 1 {
					t.Error("the agent got the duplicate, want only the original")
				}
				if e.isMessage() {
					e.respond(http.StatusOK, result)
				}
			})
			proxy := startProxy(t, agent.url, withLookup(dedupproxy.LookupAuthoritative, 0))

			original := restSend.send(t, proxy, hello)
			duplicate := restSend.send(t, proxy, hello)

			original.wantNoProxyError(t)
			duplicate.wantNoProxyError(t)
		})
	}
}

func TestSendTimeoutLeavesOutcomeInDoubt(t *testing.T) {
	agent := startAgent(t, func(e *exchange) {
		<-e.request.Context().Done()
		e.disconnect()
	})
	proxy := startProxy(t, agent.url, withoutLookup, func(c *dedupproxy.Config) { c.SendTimeout = time.Second })

	resp := rpcSend.send(t, proxy, hello)

	resp.wantReason(t, reasonOutcomeUnknown)
}

// Gemini CLI 0.25 aborts a task when the client closes the kept-alive connection that carried its message.
func TestMessageGetsSingleUseConnection(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		var connections sync.Map
		agent := startAgent(t, func(e *exchange) {
			_, reused := connections.LoadOrStore(e.request.RemoteAddr, true)
			if e.isMessage() && reused {
				t.Error("the message arrived on a pooled connection, want a new one")
			}
			if e.request.Close != e.isMessage() {
				t.Errorf("%s: Connection: close is %t, want %t", e.request.URL, e.request.Close, e.isMessage())
			}
		})
		proxy := startProxy(t, agent.url)
		get(t, proxy+"/rest/tasks") // leaves an idle connection in the pool

		op.send(t, proxy, hello).wantAnyTask(t)
	})
}

func TestForwardOutlivesClient(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		client, disconnectClient := context.WithCancel(t.Context())
		held, releaseAgent := context.WithCancel(t.Context())
		agent := startAgent(t, func(*exchange) {
			disconnectClient()
			<-held.Done()
		})
		proxy := startProxy(t, agent.url, withoutLookup)

		req := newRequest(t, http.MethodPost, proxy+op.path, op.body(hello))
		resp, err := http.DefaultClient.Do(req.WithContext(client))
		if err == nil {
			_ = resp.Body.Close()
			t.Errorf("the client got %s, want it to disconnect first", resp.Status)
		}
		op.send(t, proxy, hello).wantReason(t, reasonInProgress)

		releaseAgent()

		op.sendUntilSettled(t, proxy, hello).wantAnyTask(t)
		agent.wantExecutions(t, 1)
	})
}

// VoltAgent works only while somebody reads its stream.
func TestAbandonedStreamIsReadToItsEnd(t *testing.T) {
	client, disconnectClient := context.WithTimeout(t.Context(), patience)
	defer disconnectClient()

	lastWrite := make(chan error, 1)
	agent := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "data: \x1E"+`{"id":7,"result":{"kind":"status-update","taskId":"t"}}`+"\n\n")
		_ = http.NewResponseController(w).Flush()

		<-client.Done()
		_, err := io.WriteString(w, strings.Repeat(":\n", 16<<20)) // more than the sockets hold
		lastWrite <- err
	})
	proxy := startProxy(t, agent)

	req := newRequest(t, http.MethodPost, proxy, legacyStream.body(legacyHello))
	resp, err := http.DefaultClient.Do(req.WithContext(client))
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	disconnectClient()

	if err := <-lastWrite; err != nil {
		t.Errorf("the agent lost its stream: %v", err)
	}
}

func TestStreamIsUnchangedAndUnbufferedUntilShutdown(t *testing.T) {
	// The task comes after a comment and an unknown event, and spans two lines.
	const events = ": hello\n\nevent: x\ndata: {\"other\":1}\n\ndata:{\"id\":7,\ndata: \"result\":{\"statusUpdate\":{\"taskId\":\"t\"}}}\n\n:"

	for name, lineEnd := range map[string]string{"LF": "\n", "CRLF": "\r\n", "CR": "\r"} {
		t.Run(name, func(t *testing.T) {
			chunks := make(chan string, 1)
			agent := startAgent(t, func(e *exchange) {
				if e.isMessage() {
					streamByteByByte(e, chunks)
					return
				}
				e.respond(http.StatusOK, `{"result":{"id":"t"}}`)
			})
			running, shutDown := context.WithCancel(t.Context())
			defer shutDown()
			proxy := startProxyUntil(running, t, agent.url, withoutLookup)
			firstChunk := strings.ReplaceAll(events, "\n", lineEnd)

			chunks <- firstChunk
			client := &http.Client{Timeout: patience}
			stream, err := client.Do(newRequest(t, http.MethodPost, proxy+rpcStream.path, rpcStream.body(hello)))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = stream.Body.Close() }()
			wantNextBytes(t, stream.Body, firstChunk)
			rpcSend.send(t, proxy, hello).wantTask(t, "t")

			chunks <- "more"
			wantNextBytes(t, stream.Body, "more")
			rpcSend.send(t, proxy, hello).wantTask(t, "t")

			shutDown()
			if _, err := io.ReadAll(stream.Body); os.IsTimeout(err) {
				t.Errorf("the shutdown didn't end the stream: %v", err)
			}
		})
	}
}

// streamByteByByte responds with an event stream of the chunks, until the proxy disconnects.
func streamByteByByte(e *exchange, chunks <-chan string) {
	e.respond(http.StatusOK, "", "Content-Type", "text/event-stream")

	for {
		select {
		case chunk := <-chunks:
			for _, b := range []byte(chunk) {
				_, _ = e.writer.Write([]byte{b})
				_ = http.NewResponseController(e.writer).Flush()
			}
		case <-e.request.Context().Done():
			return
		}
	}
}

func wantNextBytes(t *testing.T, stream io.Reader, want string) {
	t.Helper()

	got, err := io.ReadAll(io.LimitReader(stream, int64(len(want))))
	if string(got) != want {
		t.Fatalf("read %q with error %v, want %q", got, err, want)
	}
}
