// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package outbox decides what happens to a Delegation, which is one row of an outbox: one job or one reply.
//
// Next maps a State, which is all that is known, to the next Step. It does no I/O, reads no clock and keeps nothing, so
// the same state always leads to the same step. The caller takes the step and calls Next again, until it gets a Wait.
//
// Next first brings a status up to date that is behind the journal's retry, and cancels duplicate tasks. Then the first
// position that applies decides:
//
//	finished      a terminal phase, or abandoned by a person  finish
//	retry asked   a valid spec.retryRequest                   beginRetry
//	found         a call has shown the message's task         bind
//	ended         the journal has an end, the status hasn't   restoreEnd
//	mismatch      a call has shown another message's task     refuseTask
//	deleting      a deletion timestamp                        settleDeletion
//	retry due     the task has failed, and the job hasn't     awaitRetry
//	accepted      status.taskId                               followTask
//	not sent      no trace of an attempt in this retry        sendFirst
//	unknown       the phase Unknown                           awaitDecision
//	not accepted  every attempt is known to have failed       sendAfterFailure
//	open          the agent may have the message              recover
//
// A function with a parameter ifUnchanged returns an Update if the status has to change, and ifUnchanged otherwise.
//
// The promises of this package depend on its caller, who has these duties:
//
//  1. Before sending, write the attempt to the journal. Fence turns the API server's response into the token that
//     permits to send. After a conflict, send nothing.
//  2. Keep the response to SendMessage in State.Calls until an Update with WritesOutcome is written, whatever fails.
//  3. Send every write with the resourceVersion that was decided on. After a conflict, read and decide again.
//  4. Make one decision at a time per Delegation, and read related ones as this process's own writes left them.
//  5. Store what Update.Returned holds before writing the status that refers to it. If that fails, set its StoreError
//     and decide again.
//  6. Forget State.Calls when the journal shows another retry. They are about an earlier message.
//  7. Write Update.Journal before the status.
//  8. Before the journal write of a reply, read its job from the API server. If it has changed, decide again.
//
// If a crash loses State.Calls, Next recovers the open attempt as the agent's contract permits. Without deduplication
// and lookup the message becomes Unknown.
package outbox
