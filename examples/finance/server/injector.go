// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
)

// faultInjector is HTTP middleware that reports each message to the witness, and then applies the faults.
type faultInjector struct {
	next    http.Handler
	witness *witness

	// mu guards the counts in faults.
	mu     sync.Mutex
	faults Faults
}

func newFaultInjector(next http.Handler, witness *witness, faults Faults) *faultInjector {
	faults.Statuses = slices.Clone(faults.Statuses) // the injector decrements the counts
	return &faultInjector{next: next, witness: witness, faults: faults}
}

// ServeHTTP implements [http.Handler].
func (f *faultInjector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		writeReadError(w, err)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))

	method, params := parseCall(r, body)
	f.witness.countReceived(params)

	status := f.consumeStatus(method)
	if status != nil {
		writeStatus(w, status)
		return
	}

	if method == "SendMessage" {
		f.serveSendMessage(w, r)
		return
	}

	f.next.ServeHTTP(w, r)
}

// serveSendMessage buffers the agent's response, so that it can be delayed, dropped or replaced.
func (f *faultInjector) serveSendMessage(w http.ResponseWriter, r *http.Request) {
	response := httptest.NewRecorder()
	f.next.ServeHTTP(response, r)

	if err := sleep(r.Context(), f.faults.DelayResponse); err != nil {
		panic(http.ErrAbortHandler)
	}

	if !isAccepted(response) {
		copyResponse(w, response)
		return
	}

	lose := f.consume(&f.faults.LoseResponses)
	if lose {
		resetConnection(w)
		return
	}

	fail := f.consume(&f.faults.FailAfterAccept)
	if fail {
		http.Error(w, "failed after the message was accepted", http.StatusServiceUnavailable)
		return
	}

	copyResponse(w, response)
}

// consumeStatus returns the Status that applies to this call, if any, and decrements its count.
func (f *faultInjector) consumeStatus(method string) *Status {
	if method == "SendStreamingMessage" {
		method = "SendMessage"
	}

	for i := range f.faults.Statuses {
		status := &f.faults.Statuses[i]
		if status.Method != method {
			continue
		}

		applies := f.consume(&status.Count)
		if applies {
			return status
		}
	}

	return nil
}

// consume reports whether a fault applies to this call, and decrements its count. A negative count is unlimited.
func (f *faultInjector) consume(count *int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()

	if *count == 0 {
		return false
	}
	if *count > 0 {
		*count--
	}

	return true
}

// restMethods maps each A2A method to its path in the HTTP+JSON binding.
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

func isAccepted(response *httptest.ResponseRecorder) bool {
	var envelope struct{ Error any } // both bindings have this member
	err := json.Unmarshal(response.Body.Bytes(), &envelope)

	return err == nil && envelope.Error == nil
}

func copyResponse(w http.ResponseWriter, response *httptest.ResponseRecorder) {
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = response.Body.WriteTo(w)
}

func writeStatus(w http.ResponseWriter, status *Status) {
	if status.RetryAfter != "" {
		w.Header().Set("Retry-After", status.RetryAfter)
	}

	// An empty body shows that a gateway has refused the caller. With a text, the error could come from the work.
	if status.Code == http.StatusUnauthorized || status.Code == http.StatusForbidden {
		w.WriteHeader(status.Code)
		return
	}

	http.Error(w, "injected fault", status.Code)
}

func writeReadError(w http.ResponseWriter, err error) {
	code := http.StatusBadRequest
	if errors.As(err, new(*http.MaxBytesError)) {
		code = http.StatusRequestEntityTooLarge
	}

	http.Error(w, err.Error(), code)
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
