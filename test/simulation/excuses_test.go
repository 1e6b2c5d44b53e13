// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import "github.com/delegation-dev/delegation-operator/test/util/census"

// excuse is a circumstance in which the oracle accepts what would otherwise break a promise. A run counts how often it
// uses each one, so that a wider excuse gets noticed.
type excuse string

const noExcuse excuse = ""

// A user has accepted the outcome.
const (
	excuseForced       excuse = "a user has forced a retry"
	excuseSafeToRepeat excuse = "the job is safeToRepeat"
	excuseDeadline     excuse = "the job's deliveryDeadline has cut its attempt short"
	excuseDeletion     excuse = "a deletion has cut a send or a result short"
	excuseGivenUpSend  excuse = "the send of a job that was just deleted or abandoned still occupies the agent"
	excuseNoReplay     excuse = "a user has canceled the job after a 429 for its replay"
)

// The agent or its gateway misleads the operator, or shows too little.
const (
	excuseRepeated      excuse = "a gateway has forwarded the message twice"
	excuseFalseRefusal  excuse = "a gateway has rejected a message that it had forwarded"
	excuseNoHistory     excuse = "the agent shows no history"
	excuseForgottenTask excuse = "the agent has lost the task before its results were stored"
	excuseOnlyResponse  excuse = "the response is lost, and the agent shows the outcome nowhere else"
	excuseUnnamedCall   excuse = "the agent's approvals name no call"
)

// The operator can't know, or accepts the outcome by design.
const (
	excuseNoRecord    excuse = "neither the job's journal nor a receipt records the message"
	excuseRivals      excuse = "several managers run without leader election"
	excuseDrain       excuse = "a draining manager has left a low rate limit to its successor"
	excuseReplay      excuse = "a replay has bypassed the queue"
	excuseStalled     excuse = "a job that needs a user has given up its place"
	excuseLongInDoubt excuse = "a job in doubt has given up its place"
)

// when returns the excuse if it applies, and otherwise noExcuse.
func (e excuse) when(applies bool) excuse {
	if applies {
		return e
	}
	return noExcuse
}

// violateUnless reports a violation, or records the use of an excuse if there is one.
func (h *history) violateUnless(e excuse, p promise, format string, args ...any) {
	if e == noExcuse {
		h.violate(p, format, args...)
		return
	}
	h.excuses = append(h.excuses, census.Excuse{Promise: string(p), Reason: string(e)})
}
