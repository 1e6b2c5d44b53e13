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
// # How a message gets through
//
// Package record reads the Delegation and names its state. next.go dispatches on that state, so start there. A message
// that meets no fault takes this way:
//
//	record.Fresh     send_gates.go     it passes the gates, and the steps are a ping and a SendMessage call
//	record.InDoubt      send_outcome.go   the response is in State.Calls, and is written to the status
//	record.Accepted  task.go      the task is polled until it ends
//	record.Done      lifecycle_finished.go  the times to live apply
//
// If the response is lost, the delivery stays Open, and recover.go finds out whether the agent has the message. How it
// does that depends on the agent's contract; see recover_contract.go.
//
// Jobs and replies share that delivery. job.go and reply.go have what differs between them.
//
// # Glossary
//
//	job         a Delegation that starts a task at the agent
//	reply       a Delegation with spec.continues; it replies to a question that the task of a job asks
//	target      a Delegation that spec.continues or spec.refines names
//	attempt     one SendMessage call
//	outcome     what the response to a call proves, such as Accepted, NotSent or Ambiguous (wire.Outcome)
//	unsent      the message has no attempt, or the agent certainly accepted none of them
//	contract    what the agent promises: to deduplicate by messageId, or to list all its tasks, and for how long
//	copy        a further attempt with the identical message, while an earlier attempt is open
//	lookup      a search for the message among the agent's tasks
//	ping        a cheap call that shows whether the agent is up
//	poll        a GetTask call for a task whose id is known
//	bind        to write the id of the agent's task to the status
//	retry       a failed job runs again, in the same Delegation and with attempts of its own
//	claim       the entry in a job's status that reserves a question for one reply
//	place       the right to run one of the RemoteAgent's maxActiveTasks tasks
//	restore     objects come back from a backup, perhaps without their status
//	rebuild     the manifests are applied to an empty cluster, so there is neither a journal nor a status
//
// # The other files
//
// Before a send:
//
//	send.go         the gates that jobs and replies share, and the attempt
//	send_ids.go          whether another Delegation or namespace has the message's ids
//	send_targets.go      whether the targets can be continued or refined
//	send_lookup.go       whether the agent already has the message
//	send_context.go      the messages of one context take turns
//	send_admission.go        the queue for maxActiveTasks, and the pause after a cancel
//	send_ping.go         whether the agent is up
//
// After a send:
//
//	recover_compare.go      whether a task that was found belongs to this message
//	recover_resolution.go   what a person decides about a message that the agent may have
//	task_question.go     how a job recognizes and numbers the questions of its task
//	task_record.go  recognizing another task that has the same id
//	task_cancel.go       canceling a task, on request or at the active deadline
//	task_store.go        a task has ended, and its results can't be stored
//	task_duplicates.go   canceling further tasks of the same message
//	lifecycle_retry.go        running a failed job again
//	lifecycle_deletion.go     what has to happen before the finalizer is removed
//
// For all states:
//
//	state.go        the input and the output of Next
//	calls.go        the results of this process's calls to the agent, and when a call is repeated
//	deadline.go     delivery deadlines, backoff and helpers for times
//	status.go       building a status, its conditions and its Events
//	status_report.go       the status of a message that waits
//	status_journal.go      what the journal has to record besides attempts
//	status_messages.go        the messages that users read
//
// # Conventions
//
// No function writes to the cluster. A function that is said to write returns an [Update], which the caller writes.
//
//   - A function with a parameter ifUnchanged returns an Update if the status has to change, and ifUnchanged otherwise.
//   - check… returns a [record.Report] of what blocks a message, or nil. explain… builds a report from a text.
//   - may… is true if something is possible or allowed. A zero time means never.
//
// # Duties of the caller
//
// The promises of this package depend on its caller, who has these duties:
//
//  1. Before sending, write the attempt to the journal. Pass the API server's response to [record.ConfirmWrite], which
//     returns the token that the client needs to send the message. After a conflict, send nothing.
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
