// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
)

// The promises that the simulation checks. A number is that of the row in docs/contributing/promises.md which makes the promise. The
// others are what those depend on.
const (
	promiseEnds         = "P1: every Delegation ends, or says what it waits for"
	promiseOneTask      = "P2: one task, and one more for each consent"
	promiseOneInDoubt   = "P3: no resend in doubt without consent"
	promiseOneBody      = "P4: one body under one messageId"
	promiseForward      = "P5: forward only"
	promiseQuiet        = "P6: quiet at rest"
	promiseWayOut       = "P7: a way out of every stop"
	promiseOneReply     = "one reply to one question"
	promiseFinalizer    = "an unfinished Delegation loses its finalizer only with an Event"
	promiseSwap         = "every write is a compare-and-swap"
	promiseJournalFirst = "the journal comes before the first byte"
	promiseTruth        = "what the status says is true"
	promiseNotEarly     = "no work begins before its start time"
	promiseInTime       = "nothing is sent after its deadline"
	promiseWithheld     = "the rejection of an untyped question ends the job, and is never sent"
	promiseCanceled     = "a deleted Delegation's task is canceled"
	promiseQuestion     = "P9: a reply reaches only its question"
	promiseResult       = "P8: a result in the response to a reply is kept"
	promiseOnePoller    = "only the job follows its task"
	promiseNewID        = "a new messageId follows only a task that has ended, or a user's consent"
	promiseRetries      = "every retry is allowed by the spec or by a request"
	promiseOneRetry     = "one request begins one retry"
	promiseStopped      = "P12: nothing begins after a cancel or a deletion"
	promiseClass        = "every reason has a class, which is final exactly if the Delegation is finished"
	promiseOwnResult    = "P4: no result of another message"
	promiseFound        = "P16: a job continues from its receipt"
	promiseDeadline     = "a deadline alone ends no task"
	promiseContext      = "P22: no message enters a context in which another task is unfinished"
	promiseEvidence     = "P17: a job completes only with its evidence, a user's decision or a receipt's outcome"
	promiseNoRerun      = "P18: an unmet expectation repeats no work"
	promiseWorkOnce     = "P19: no retry without consent follows a tool's work"
	promiseSucceeded    = "Succeeded is True exactly for completed work"
	promiseRealDoubt    = "P14: only a fault makes a message Unknown"
	promiseTaskKept     = "no task that the agent has counts as lost"
	promiseResendLimit  = "automatic resends are limited"
	promiseNoLoop       = "no decision loops"
)

// brokenPromise is a promise that was broken.
type brokenPromise struct {
	promise string
	detail  string
}

// violate ends the schedule, if the promise is checked. The first violation is the one that counts.
func (s *sim) violate(promise, format string, args ...any) {
	isChecked := s.hooks.checked == nil || slices.Contains(s.hooks.checked, promise)
	if s.violation != nil || !isChecked {
		return
	}

	s.violation = &brokenPromise{promise: promise, detail: fmt.Sprintf(format, args...)}
	s.trace("", "", "BROKEN %s: %s", promise, s.violation.detail)
}

// aborted takes the place of the promise in a schedule that the model couldn't play to its end.
const aborted = "the simulation's own model"

// abortOnError ends the schedule after an error that the model doesn't expect, whichever promises are checked.
func (s *sim) abortOnError(err error) {
	if err != nil && s.violation == nil {
		s.violation = &brokenPromise{promise: aborted, detail: err.Error()}
	}
}
