// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestBadAgentResponses responds to the first message with each fault, under each contract.
func TestBadAgentResponses(t *testing.T) {
	agents := newAgents(t)
	send := findFlow("send")

	t.Run("faults", func(t *testing.T) {
		for _, response := range remoteFaults {
			if !*full && !response.quick {
				continue
			}

			for _, c := range contracts {
				t.Run(response.name+"/"+c.name, func(t *testing.T) {
					t.Parallel()
					r := send.playWithFault(t, agents.of(&send, c), c, nil, fault{agent: response.once})

					want := response.wantPhase(c)
					r.allowedExtraWrites = 8
					result := r.verify(&reference{
						phases: map[string]v1alpha1.Phase{"d": want},
						sites:  send.reference(t, r.agent, c).sites,
					})
					if want == v1alpha1.PhaseUnknown {
						result.unknown++
					}
					results.add("agent: "+response.name, result)
				})
			}
		}
	})
}

// proof is what a response proves about a message, under any contract.
type proof int

// The proofs.
const (
	inDoubt     proof = iota // it may have been accepted
	accepted                 // it was accepted
	refused                  // it was refused for good
	notAccepted              // it wasn't accepted and may be sent again
)

// remoteFault is a bad response to the first message.
type remoteFault struct {
	name string
	// reached is whether the agent gets the message.
	reached bool
	proves  proof
	// respond is nil if there is no response until the manager hangs up.
	respond responder
	// quick is whether the fault runs without -full.
	quick bool
}

var remoteFaults = []remoteFault{
	{name: "reset before acceptance", respond: reset, quick: true},
	{name: "reset after acceptance", reached: true, respond: reset, quick: true},
	{name: "closed without a response", reached: true, respond: hangUp},
	{name: "truncated response", reached: true, respond: truncate},
	{name: "timeout", reached: true},
	{name: "500", respond: status(http.StatusInternalServerError), quick: true},
	{name: "500 after acceptance", reached: true, respond: status(http.StatusInternalServerError)},
	{name: "502 after acceptance", reached: true, respond: status(http.StatusBadGateway)},
	{name: "503 with Retry-After", respond: retryAfter(http.StatusServiceUnavailable, "1")},
	{name: "504 after acceptance", reached: true, respond: status(http.StatusGatewayTimeout)},
	{name: "202", reached: true, respond: status(http.StatusAccepted)},
	{name: "204", reached: true, respond: status(http.StatusNoContent)},
	{name: "a redirect", respond: redirect},
	{name: "a web page", reached: true, respond: body("text/html", "<html>hello</html>")},
	{name: "no JSON", reached: true, respond: body("application/json", "{")},
	{name: "an empty task", reached: true, respond: rpcResult(`{"task":{}}`), quick: true},
	{name: "an empty result", reached: true, respond: rpcResult(`null`)},
	{
		name:    "wrong JSON-RPC id",
		reached: true,
		respond: body("application/json",
			`{"jsonrpc":"2.0","id":"other","result":{"task":{"id":"t","contextId":"c","status":{"state":"TASK_STATE_WORKING"}}}}`),
	},
	{name: "an internal error", reached: true, respond: rpcError(-32603)},
	{name: "a response without end", reached: true, respond: endless},
	{name: "gzip bomb", reached: true, respond: gzipBomb},
	{name: "state names of A2A 0.3", reached: true, proves: accepted, respond: respondWithOldStates},
	{name: "103 Early Hints", reached: true, proves: accepted, respond: respondAfterEarlyHints},
	{name: "429 with seconds", proves: notAccepted, respond: retryAfter(http.StatusTooManyRequests, "1"), quick: true},
	{name: "429 with a date", proves: notAccepted, respond: retryAfterDate},
	{name: "401 once", proves: notAccepted, respond: status(http.StatusUnauthorized)},
	{name: "400", proves: refused, respond: status(http.StatusBadRequest)},
	{name: "invalid params", proves: refused, respond: rpcError(-32602)},
}

// wantPhase returns the expected final phase.
func (f *remoteFault) wantPhase(c contract) v1alpha1.Phase {
	if f.proves == refused {
		return v1alpha1.PhaseRejected
	}

	cannotProveAbsence := c.canStayUnknown && !f.reached
	staysInDoubt := c.lookup == v1alpha1.LookupNone || cannotProveAbsence
	if f.proves == inDoubt && staysInDoubt {
		return v1alpha1.PhaseUnknown
	}

	return v1alpha1.PhaseCompleted
}

// once injects the fault into the first message only.
func (f *remoteFault) once(*run) harness.Around {
	var done atomic.Bool
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			call, err := io.ReadAll(r.Body)
			if err != nil {
				return // the manager gave up
			}
			r.Body = io.NopCloser(bytes.NewReader(call))

			isFirstMessage := bytes.Contains(call, []byte(`"`+harness.SendMessage+`"`)) && done.CompareAndSwap(false, true)
			if !isFirstMessage {
				next.ServeHTTP(w, r)
				return
			}

			original := httptest.NewRecorder()
			if f.reached {
				next.ServeHTTP(original, r)
			}

			if f.respond == nil {
				<-r.Context().Done()
				return
			}
			f.respond(w, call, original)
		})
	}
}

// responder writes a response to a call. If the agent was reached, the recorder has its original response.
type responder func(w http.ResponseWriter, call []byte, original *httptest.ResponseRecorder)

func reset(http.ResponseWriter, []byte, *httptest.ResponseRecorder) { panic(http.ErrAbortHandler) }

func hangUp(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) {
	if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
		_ = conn.Close()
	}
}

func truncate(w http.ResponseWriter, _ []byte, original *httptest.ResponseRecorder) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", fmt.Sprint(original.Body.Len()))
	_, _ = w.Write(original.Body.Bytes()[:original.Body.Len()/2])
	panic(http.ErrAbortHandler)
}

func status(code int) responder {
	return func(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) { w.WriteHeader(code) }
}

func retryAfter(code int, value string) responder {
	return func(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) {
		w.Header().Set("Retry-After", value)
		w.WriteHeader(code)
	}
}

func retryAfterDate(w http.ResponseWriter, call []byte, original *httptest.ResponseRecorder) {
	retryAfter(http.StatusTooManyRequests, time.Now().Add(2*time.Second).UTC().Format(http.TimeFormat))(w, call, original)
}

// redirect may follow work that was done. With 307 and 308 the message waits for a correction: TestWrongEndpoint in
// test/integration/manager.
func redirect(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) {
	w.Header().Set("Location", "/a2a")
	w.WriteHeader(http.StatusFound)
}

func body(kind, text string) responder {
	return func(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) {
		w.Header().Set("Content-Type", kind)
		_, _ = io.WriteString(w, text)
	}
}

// reply writes a JSON-RPC response with one member.
func reply(w http.ResponseWriter, call []byte, member, value string) {
	var request struct{ ID json.RawMessage }
	_ = json.Unmarshal(call, &request) // the operator sends valid JSON
	body("application/json", fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,%q:%s}`, request.ID, member, value))(w, call, nil)
}

func rpcResult(value string) responder {
	return func(w http.ResponseWriter, call []byte, _ *httptest.ResponseRecorder) {
		reply(w, call, "result", value)
	}
}

func rpcError(code int) responder {
	return func(w http.ResponseWriter, call []byte, _ *httptest.ResponseRecorder) {
		reply(w, call, "error", fmt.Sprintf(`{"code":%d,"message":"no"}`, code))
	}
}

func endless(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) {
	w.Header().Set("Content-Type", "application/json")

	chunk := bytes.Repeat([]byte(" "), 1<<20)
	for {
		if _, err := w.Write(chunk); err != nil {
			return
		}
	}
}

func gzipBomb(w http.ResponseWriter, _ []byte, _ *httptest.ResponseRecorder) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Encoding", "gzip")
	z := gzip.NewWriter(w)

	chunk := bytes.Repeat([]byte(" "), 1<<20)
	for range 256 {
		if _, err := z.Write(chunk); err != nil {
			return
		}
	}
	_ = z.Close() // the manager has hung up
}

// respondWithOldStates responds with the state names of A2A 0.3.
func respondWithOldStates(w http.ResponseWriter, _ []byte, original *httptest.ResponseRecorder) {
	text := original.Body.String()
	for _, state := range []string{"SUBMITTED", "WORKING", "COMPLETED"} {
		text = strings.ReplaceAll(text, "TASK_STATE_"+state, strings.ToLower(state))
	}
	body("application/json", text)(w, nil, nil)
}

func respondAfterEarlyHints(w http.ResponseWriter, _ []byte, original *httptest.ResponseRecorder) {
	w.WriteHeader(http.StatusEarlyHints)
	body("application/json", original.Body.String())(w, nil, nil)
}
