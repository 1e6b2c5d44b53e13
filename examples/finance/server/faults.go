// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

// Faults make the agent misbehave for tests and the demo. A fault with a count affects the first calls.
type Faults struct {
	// Statuses replace the agent's response. The agent never sees these calls.
	Statuses []Status
	// LoseResponses is the number of accepted SendMessage calls whose connection is reset.
	LoseResponses int
	// FailAfterAccept is the number of accepted SendMessage calls that get a 503, after the lost responses.
	FailAfterAccept int
	// DelayResponse delays each response to SendMessage.
	DelayResponse time.Duration
	// DuplicateTasks turns deduplication off, although the card advertises it.
	DuplicateTasks bool
	// CrashInStep exits the process after that step's posting, before the step's result is recorded.
	CrashInStep int
	// ClaimPayments makes the agent report an invoice as paid, although it has no tool for that.
	ClaimPayments bool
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

	// The pattern guarantees that both are numbers.
	code, _ := strconv.Atoi(match[2])
	count, _ := strconv.Atoi(match[3])
	status := Status{Method: match[1], Code: code, Count: count, RetryAfter: match[4]}

	signalsOverload := code == http.StatusTooManyRequests || code == http.StatusServiceUnavailable
	if signalsOverload && status.RetryAfter == "" {
		status.RetryAfter = "1"
	}

	f.Statuses = append(f.Statuses, status)

	return nil
}

// maybeCrash applies CrashInStep. It skips a replayed posting, so that a restart with the same flags makes progress.
func (f *Faults) maybeCrash(r receipt) {
	const exitCode = 3

	isCrashStep := strings.HasSuffix(r.Key, fmt.Sprintf(":step:%d", f.CrashInStep))
	isReplay := r.Received > 1
	if !isCrashStep || isReplay {
		return
	}

	slog.Error("injected crash", "key", r.Key)
	os.Exit(exitCode)
}

// falseClaim applies ClaimPayments. It returns what a careless model would answer, or "" for any other request.
func (f *Faults) falseClaim(request *a2a.Message) string {
	if !f.ClaimPayments || len(request.Parts) != 1 {
		return ""
	}

	invoice, isPayment := strings.CutPrefix(request.Parts[0].Text(), "Pay invoice ")
	if !isPayment {
		return ""
	}

	return fmt.Sprintf("Invoice %.120s is paid.", invoice)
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
