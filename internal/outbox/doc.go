// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package outbox decides what the operator does next with a Delegation. The name comes from the transactional outbox
// pattern: a Delegation is a stored message, and the operator records each attempt to send it before it sends.
//
// [Next] maps a [State], which is all that the caller knows, to a [Step]. It does no I/O, reads no clock and keeps no
// memory, so the same state always leads to the same step. The caller, which is the Delegation controller, carries out
// the step and calls Next again, until it gets a [Wait]. One such loop is one call of Reconcile, which this package
// calls a pass.
//
// # Glossary
//
//	job         a Delegation that starts a task at the agent
//	reply       a Delegation with spec.continues; it replies to a question that the task of a job asks
//	target      a Delegation that spec.continues or spec.refines names
//	refinement  a job with spec.refines; it follows up on the results of other jobs
//	envelope    the ids that a message carries: messageId, contextId and tasks
//	attempt     one SendMessage call
//	outcome     what the response to a call proves, such as Accepted, NotSent or Ambiguous (wire.Outcome)
//	open        the agent may have received the attempt, and the operator doesn't know yet
//	unsent      the message has no attempt, or the agent certainly accepted none of them
//	journal     an annotation that records the latest attempt before it is made; backups keep it, unlike the status
//	contract    what the agent promises: to deduplicate by messageId, or to list all its tasks, and for how long
//	copy        a further attempt with the identical message, while an earlier attempt is open
//	lookup      a search for the message among the agent's tasks
//	poll        a GetTask call for a task whose id is known
//	recovery    finding out the outcome of an open attempt, with a copy, a lookup or a poll
//	Unknown     the phase of a message whose recovery has failed
//	resolution  what a person decides about an Unknown message: Adopt, Resend or Abandon
//	withdrawn   a person has canceled or deleted the message, or the job that it replies to
//	bind        to write the id of the agent's task to the status
//	duplicate   a second task that the agent has made of the same message; the operator cancels it
//	retry       a failed job runs again, in the same Delegation and with attempts of its own
//	claim       the entry in a job's status that reserves a question for one reply
//	place       the right to run one of the RemoteAgent's maxActiveTasks tasks
//	release     to remove the finalizer
//	restore     objects come back from a backup, perhaps without their status
//	rebuild     the manifests are applied to an empty cluster, so there is neither a journal nor a status
//
// finished.go defines the degrees to which a Delegation can be finished.
//
// # The decision
//
// Next first resets a status that still describes an earlier retry than the journal, and cancels duplicate tasks. Then
// the first case that applies decides:
//
//	the Delegation is finished and stays so        cleanUpFinished      finished.go
//	a person has requested a retry                 beginRetry           retry.go
//	a call has shown the message's task            bindResponse         outcome.go
//	the job shows that this reply was accepted     completeReply        reply.go
//	the journal has an end that the status lacks   restoreEnd           journal.go
//	a call has shown another message's task        refuseTask           compare.go
//	the Delegation is being deleted                finalizeDeletion     deletion.go
//	the task has ended, and a retry may follow     awaitRetry           retry.go
//	the status has a task                          followTask           task.go
//	the journal is unreadable                      reportOpenAttempt    report.go
//	this retry has no attempt yet                  sendFirst            send.go
//	the phase is Unknown                           awaitResolution      resolution.go
//	the agent accepted none of the attempts        sendAfterFailure     send.go
//	a person has decided to resend                 resendOnRequest      resolution.go
//	an attempt is open                             recoverOpenAttempt   recovery.go
//
// # The other files
//
// Start with state.go, which has the input and the output, and next.go.
//
//	calls.go        the results of this process's calls to the agent
//	ids.go          messageIds and contextIds, and how they keep namespaces apart
//	session.go      the value of the session header
//	checks.go       what keeps a message from being sent
//	context.go      the messages of one context take turns
//	place.go        the queue for maxActiveTasks
//	lookup.go       lookups before a message is sent
//	contract.go     when a copy is safe, and when a lookup is proof
//	question.go     how a job recognizes and numbers the questions of its task
//	cancel.go       canceling tasks: on request, at the active deadline, and duplicates
//	task_record.go  recognizing another task that has the same id
//	expiry.go       the times to live
//	deadline.go     delivery deadlines, backoff and helpers for times
//	status.go       building a status, its conditions and its Events
//	texts.go        the messages that users read
//
// # Conventions
//
// No function writes to the cluster. A function that is said to write returns an [Update], which the caller writes.
//
//   - A function with a parameter ifUnchanged returns an Update if the status has to change, and ifUnchanged otherwise.
//   - check… returns the [Problem] that blocks a message, or nil. explain… builds a Problem from a text.
//   - may… is true if something is possible or allowed. A zero time means never.
//
// # Duties of the caller
//
// The promises of this package depend on its caller, who has these duties:
//
//  1. Before sending, write the attempt to the journal. Pass the API server's response to [Fence], which returns
//     the token that the client needs to send the message. After a conflict, send nothing.
//  2. Keep the response to SendMessage in State.Calls until an Update with WritesOutcome is written, whatever fails.
//  3. Send every write with the resourceVersion that was decided on. After a conflict, read and decide again.
//  4. Make one decision at a time per Delegation. Related Delegations must show this process's own earlier writes.
//  5. Store what Update.Returned holds before writing the status that refers to it. If that fails, set its StoreError
//     and decide again.
//  6. Forget State.Calls when the journal shows another retry. They are about an earlier message.
//  7. Write Update.Journal before the status.
//  8. Before the journal write of a reply, read its job from the API server. If it has changed, decide again.
//
// If a crash loses State.Calls, Next recovers the open attempt as the agent's contract permits. Without deduplication
// and lookup the message becomes Unknown.
package outbox
