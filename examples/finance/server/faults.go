// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

// Faults make the agent misbehave for tests and the demo. A fault with a count hits the first calls.
type Faults struct {
	// Statuses replace the agent's response. The agent never sees these calls.
	Statuses []Status
	// LoseResponses is the number of accepted SendMessage calls whose connection is reset.
	LoseResponses int
	// FailAfterAccept is the number of accepted SendMessage calls that get a 503, after the lost responses.
	FailAfterAccept int
	// DelayResponse holds back each response to SendMessage.
	DelayResponse time.Duration
	// DuplicateTasks turns deduplication off, although the card promises it.
	DuplicateTasks bool
	// CrashInStep ends the process after the posting of that step, before the step's result is recorded.
	CrashInStep int
}

// Status is an HTTP error for the first calls of a method.
type Status struct {
	Method     string // SendMessage includes SendStreamingMessage
	Code       int
	Count      int    // -1 means all calls
	RetryAfter string // the header's value, if any
}

var statusPattern = regexp.MustCompile(
	`^(SendMessage|GetTask|ListTasks|CancelTask|SubscribeToTask):([45]\d\d):(-1|\d{1,9})(?::(\d+))?$`)

// AddStatus adds a Status in the form METHOD:CODE:N[:RETRY_AFTER]. RETRY_AFTER defaults to 1 for 429 and 503.
func (f *Faults) AddStatus(text string) error {
	match := statusPattern.FindStringSubmatch(text)
	if match == nil {
		return fmt.Errorf("%q needs an A2A method, a status from 400 to 599 and a count, as in ListTasks:500:3", text)
	}
	s := Status{Method: match[1], RetryAfter: match[4]}
	s.Code, _ = strconv.Atoi(match[2])
	s.Count, _ = strconv.Atoi(match[3])
	if s.RetryAfter == "" && (s.Code == http.StatusTooManyRequests || s.Code == http.StatusServiceUnavailable) {
		s.RetryAfter = "1"
	}
	f.Statuses = append(f.Statuses, s)
	return nil
}

// crashAfter applies CrashInStep. It spares a repeated posting, so that a restart with the same flags gets further.
func (f *Faults) crashAfter(r receipt) {
	if r.Received == 1 && strings.HasSuffix(r.Key, fmt.Sprint(":step:", f.CrashInStep)) {
		slog.Error("injected crash", "key", r.Key)
		os.Exit(3)
	}
}

// faultInjector stands in front of the transports. It shows each message to the witness, then applies the faults.
type faultInjector struct {
	next    http.Handler
	witness *witness
	mu      sync.Mutex // guards the counts in faults
	faults  Faults
}

// ServeHTTP implements [http.Handler].
func (f *faultInjector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		code := http.StatusBadRequest
		if len(body) == maxBodySize {
			code = http.StatusRequestEntityTooLarge
		}
		http.Error(w, err.Error(), code)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	method, params := parseCall(r, body)
	f.witness.countReceived(params)
	for i := range f.faults.Statuses {
		if s := &f.faults.Statuses[i]; s.Method == strings.Replace(method, "Streaming", "", 1) && f.takeOne(&s.Count) {
			if s.RetryAfter != "" {
				w.Header().Set("Retry-After", s.RetryAfter)
			}
			http.Error(w, "injected fault", s.Code)
			return
		}
	}
	if method != "SendMessage" {
		f.next.ServeHTTP(w, r)
		return
	}

	response := httptest.NewRecorder()
	f.next.ServeHTTP(response, r)
	if sleep(r.Context(), f.faults.DelayResponse) != nil {
		panic(http.ErrAbortHandler)
	}
	var envelope struct{ Error any } // both bindings have this member
	isAccepted := json.Unmarshal(response.Body.Bytes(), &envelope) == nil && envelope.Error == nil
	switch {
	case isAccepted && f.takeOne(&f.faults.LoseResponses):
		resetConnection(w)
	case isAccepted && f.takeOne(&f.faults.FailAfterAccept):
		http.Error(w, "failed after the message was accepted", http.StatusServiceUnavailable)
	default:
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w)
	}
}

// takeOne reports whether a fault hits this call, and counts it down.
func (f *faultInjector) takeOne(count *int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if *count <= 0 {
		return *count < 0
	}
	*count--
	return true
}

var restMethods = map[string]*regexp.Regexp{
	"SendMessage":          regexp.MustCompile(`/message:send$`),
	"SendStreamingMessage": regexp.MustCompile(`/message:stream$`),
	"ListTasks":            regexp.MustCompile(`/tasks$`),
	"GetTask":              regexp.MustCompile(`/tasks/[^/:]+$`),
	"CancelTask":           regexp.MustCompile(`:cancel$`),
	"SubscribeToTask":      regexp.MustCompile(`:subscribe$`),
}

// parseCall returns the A2A method and the parameters of a request in either binding.
func parseCall(r *http.Request, body []byte) (string, []byte) {
	for method, pattern := range restMethods {
		if pattern.MatchString(r.URL.Path) {
			return method, body
		}
	}
	var call struct {
		Method string
		Params json.RawMessage
	}
	_ = json.Unmarshal(body, &call) // the transport refuses invalid JSON
	return call.Method, call.Params
}

// resetConnection sends a TCP reset, as a load balancer does when it is killed.
func resetConnection(w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}

// historyHider removes the history from every task in a response, so that clients can't look a message up.
type historyHider struct {
	a2asrv.PassthroughCallInterceptor
}

// After implements [a2asrv.CallInterceptor].
func (historyHider) After(_ context.Context, _ *a2asrv.CallContext, response *a2asrv.Response) error {
	if task, ok := response.Payload.(*a2a.Task); ok && task != nil {
		stripped := *task // subscribers share the event
		stripped.History = nil
		response.Payload = &stripped
	}
	if page, ok := response.Payload.(*a2a.ListTasksResponse); ok && page != nil {
		for _, task := range page.Tasks {
			task.History = nil
		}
	}
	return nil
}
