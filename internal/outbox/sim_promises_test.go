// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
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
	simPromiseRetries      = "every retry is allowed by the spec or by one request"
	simPromiseStopped      = "P12: nothing begins after a cancel or a deletion"
	simPromiseClass        = "every reason has a class, which is final exactly if the Delegation is finished"
	simPromiseOwnResult    = "P4: no result of another message"
	simPromiseFound        = "no result that the agent shows is lost"
	simPromiseDeadline     = "a deadline alone ends no task"
	simPromiseContext      = "P13: no message enters a context in which another task is unfinished"
	simPromiseSucceeded    = "Succeeded is True exactly for completed work"
	simPromiseRealDoubt    = "a process that has sent nothing has no doubt"
)

// simException is why a promise doesn't hold in one case; empty if it has to hold. "What isn't promised" in
// docs/contributing/promises.md lists the same ones.
type simException string

const (
	simExceptBrokenContract simException = "the agent breaks its contract"
	simExceptResend         simException = "a user accepts a second task, with Resend or force"
	simExceptNewID          simException = "a Delegation without a messageId has got a new UID"
	simExceptNoLookup       simException = "the agent doesn't list its tasks with their histories"
	simExceptForgotten      simException = "the agent doesn't show the task any more, or has made none"
	simExceptNotListedYet   simException = "the agent doesn't list the task yet"
	simExceptOtherEndpoint  simException = "the RemoteAgent names another endpoint than the one that has the task"
	simExceptOtherContext   simException = "the message has another context than its earlier delivery"
	simExceptFailedLookup   simException = "the last lookup has failed"
	simExceptNoHistory      simException = "the agent shows no history"
	simExceptNoDigests      simException = "the agent drops the digests, and the text can't be compared"
	simExceptOtherTask      simException = "the job has lost the task that got the reply"
	simExceptLaterRetry     simException = "the retry began after the backup"
	simExceptLostJournal    simException = "a user has removed the journal"
)

// simViolation is a promise that was broken.
type simViolation struct {
	promise string
	detail  string
}

// violate ends the schedule, if the promise is checked. The first violation is the one that counts.
func (s *sim) violate(promise, format string, args ...any) {
	isChecked := s.hooks.checked == nil || slices.Contains(s.hooks.checked, promise)
	if s.violation != nil || !isChecked {
		return
	}

	s.violation = &simViolation{promise: promise, detail: fmt.Sprintf(format, args...)}
	s.trace("", "", "BROKEN %s: %s", promise, s.violation.detail)
}

// violateUnless is violate, unless there is an exception.
func (s *sim) violateUnless(exception simException, promise, format string, args ...any) {
	if exception != "" {
		s.traceException(exception)
		return
	}
	s.violate(promise, format, args...)
}

func (s *sim) traceException(exception simException) {
	s.trace("", "", "not promised: %s", exception)
}

// simExceptIf returns an exception if it applies, and none otherwise.
func simExceptIf(applies bool, exception simException) simException {
	if applies {
		return exception
	}
	return ""
}

// simAborted takes the place of the promise in a schedule that the model couldn't play to its end.
const simAborted = "the simulation has stopped"

// abort ends the schedule after an error that the model doesn't expect, whichever promises are checked.
func (s *sim) abort(err error) {
	if s.violation == nil {
		s.violation = &simViolation{promise: simAborted, detail: err.Error()}
	}
}
