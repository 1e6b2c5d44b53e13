// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
)

// The promises that the simulation checks. Those with a number are the main ones. The others are what they depend on.
const (
	simPromiseEnds         = "P1: every Delegation ends, or says what it waits for"
	simPromiseOneTask      = "P2: one task for one intent"
	simPromiseOneInDoubt   = "P3: at most one send of unknown outcome"
	simPromiseOneBody      = "P4: one body under one messageId"
	simPromiseForward      = "P5: forward only"
	simPromiseQuiet        = "P6: quiet at rest"
	simPromiseWayOut       = "P7: a way out of every stop"
	simPromiseOneReply     = "one reply to one question"
	simPromiseFinalizer    = "an unfinished Delegation loses its finalizer only with an Event"
	simPromiseSwap         = "every write is a compare-and-swap"
	simPromiseJournalFirst = "the journal comes before the first byte"
	simPromiseTruth        = "what the status says is true"
	simPromiseInTime       = "nothing is sent after its deadline"
	simPromiseCanceled     = "a deleted Delegation's task is canceled"
	simPromiseQuestion     = "P9: a reply reaches only its question"
	simPromiseResult       = "P8: a result in the response to a reply is kept"
	simPromiseOnePoller    = "only the job follows its task"
	simPromiseNewID        = "a new messageId follows only a task that has ended, or a user's consent"
	simPromiseRetries      = "every retry is allowed by the spec or by a request"
	simPromiseOneRetry     = "one request begins one retry"
	simPromiseStopped      = "P12: nothing begins after a cancel or a deletion"
	simPromiseClass        = "every reason has a class, which is final exactly if the Delegation is finished"
	simPromiseOwnResult    = "P4: no result of another message"
	simPromiseFound        = "no result that the agent shows is lost"
	simPromiseDeadline     = "a deadline alone ends no task"
	simPromiseContext      = "P13: no message enters a context in which another task is unfinished"
	simPromiseSucceeded    = "Succeeded is True exactly for completed work"
	simPromiseRealDoubt    = "no message is in doubt without need"
	simPromiseTaskKept     = "no task that the agent has counts as lost"
	simPromiseResendLimit  = "automatic resends are limited"
	simPromiseNoLoop       = "no decision loops"
	simPromisePace         = "a Delegation causes a bounded number of steps"
)

// simViolation is a promise that was broken.
type simViolation struct {
	promise string
	detail  string
}

// violate ends the schedule, if the promise is checked and isn't waived. The first violation is the one that counts.
func (s *sim) violate(promise, format string, args ...any) {
	s.violateUnless("", promise, format, args...)
}

// violateUnless is violate, unless there is an exception for this message.
func (s *sim) violateUnless(exception simException, promise, format string, args ...any) {
	isChecked := s.hooks.checked == nil || slices.Contains(s.hooks.checked, promise)
	if s.violation != nil || !isChecked {
		return
	}

	detail := fmt.Sprintf(format, args...)
	exception = cmp.Or(exception, s.waiverOf(promise))
	if exception != "" {
		s.trace("", "", "not promised, because %s: %s", exception, detail)
		return
	}

	s.violation = &simViolation{promise: promise, detail: detail}
	s.trace("", "", "BROKEN %s: %s", promise, detail)
}

// simAborted takes the place of the promise in a schedule that the model couldn't play to its end.
const simAborted = "the simulation has stopped"

// abort ends the schedule after an error that the model doesn't expect, whichever promises are checked.
func (s *sim) abort(err error) {
	if s.violation == nil {
		s.violation = &simViolation{promise: simAborted, detail: err.Error()}
	}
}
