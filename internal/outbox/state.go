// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// State is the input of Next: everything that the caller knows about one Delegation.
type State struct {
	// Now is the time of the decision.
	Now time.Time
	// Self names this process. Every start of a process has its own name.
	Self string
	// Started is when this process started. An object that is older may come from a restored etcd snapshot.
	Started time.Time
	// DeletionSeen is when this process first saw the deletion timestamp; zero without one.
	DeletionSeen time.Time
	// LastStop is when an unfinished job of the namespace at the same agent was last canceled or deleted; zero for never.
	LastStop time.Time
	// QueuedSince is when a Delegation without a status began to wait for its turn at the agent; zero if it doesn't wait.
	QueuedSince time.Time
	// Delegation is the object as the caller has read it, with its whole status. Next doesn't change it. The parts of its
	// message may lack their content while Body is missing.
	Delegation *v1alpha1.Delegation
	Agent      Agent
	Related    Related
	Body       Body
	Calls      Calls
	Admission  Admission
	// NextPoll is when to poll an accepted task. LastTaskUpdate is when this process last wrote a change of that task to
	// the status.
	NextPoll, LastTaskUpdate time.Time
}

// Agent is what a decision needs to know of a RemoteAgent.
type Agent struct {
	wire.Profile
	// Problem is why the agent can't be used now; nil if it can.
	Problem *record.Report
}

// Related are the other Delegations that a decision depends on.
type Related struct {
	record.Targets
	// Replier is the reply that has the latest claim on a question of the job; nil if there is none.
	// After a poll of the job, the caller has to read it from the API server, so that it shows every attempt that
	// the poll may have seen.
	Replier *record.Summary
	// IsReplySending says that this process is sending Replier's message, or hasn't written the response yet.
	IsReplySending bool
	// Replies are the unfinished Delegations that continue Job.
	Replies []*record.Summary
	// SameMessage are the other Delegations to the same endpoint with the same messageId. SameContext are those of other
	// namespaces with the same contextId.
	SameMessage, SameContext []*record.Summary
	// InContext are the other Delegations of the namespace, to the same endpoint, that share the message's
	// context. That is, their ListContextKeys contain the message's contextId or one of its keys.
	InContext []*record.Summary
	// SameTask are the other Delegations of the namespace with the same task. They are only needed during a deletion.
	SameTask []*record.Summary
	// HasDependents says that an unfinished Delegation refines this finished one, or takes its results.
	HasDependents bool
}

// Body is the message as it would be sent now.
type Body struct {
	// IsMissing says that the caller hasn't built the message. Next returns BuildMessage if it needs the other fields.
	IsMissing bool
	// Released is true if the caller still has the digests, but has dropped the encoded request to free its memory.
	// Next then returns BuildMessage instead of a SendMessage call.
	Released bool
	// Problem is why it can't be built; nil if it can.
	Problem *record.Report
	// Digest is the SHA-256 of the canonical body.
	Digest string
	// Inputs has the digest of each part that comes from a ConfigMap or a result, by the part's index.
	Inputs map[int]string
	// Content is what a found task is compared with. Content.Message is known even if the message can't be built.
	Content wire.Content
}

// Step is what to do next: one of the types below.
type Step interface{ isStep() }

// BuildMessage asks the caller to read the inputs of the message, and to call Next again with State.Body. Next asks as
// late as possible, since a message may take much memory.
type BuildMessage struct {
	// Until is when to stop waiting for a turn to build, and call Next again; zero for no limit.
	Until time.Time
}

// RequestAdmission asks the caller to reserve one of the agent's maxActiveTasks places or to join the queue for them, and to
// call Next again with State.Place.
type RequestAdmission struct{}

// Call asks the caller to call the agent. SendMessage needs a journal write first. The other operations are safe to
// repeat.
type Call struct {
	Operation wire.Operation
	// TaskID is the task that the call is about. For ListTasks it is the task that the message follows, if any.
	TaskID string
	// Query is what ListTasks, SearchTask and ListContext look for.
	Query wire.Query
	// Attempt, Retry, Resolution, Envelope and Timeout are for SendMessage. The caller sets Attempt.Started to the current
	// time and Attempt.Deadline to Timeout after that. It then writes Attempt, Retry and Resolution as the journal.
	// ListContext has the Envelope too.
	Attempt    record.Attempt
	Retry      record.Retry
	Resolution *v1alpha1.ResolutionStatus
	Envelope   record.Envelope
	Timeout    time.Duration
	// NeedsHistory says that the response to SendMessage may be the task of an earlier Delegation. If it has no history,
	// the caller adds the one that GetTask shows.
	NeedsHistory bool
	// NeedsFreeContext says that no other message may enter the context between this call and the journal write.
	NeedsFreeContext bool
	// Until is when to stop waiting for a turn to call, and call Next again; zero for no limit.
	Until time.Time
}

// Key returns the key that the result has in Calls.
func (c Call) Key() CallKey { return CallKey{c.Operation, c.TaskID} }

// Update writes the status once, and then emits the event.
type Update struct {
	Status v1alpha1.DelegationStatus
	// Event is nil if the change needs no Event.
	Event *record.Event
	// Returned is the response that showed a question, a result or the end of the task. Its content is stored before the
	// status is written. It is nil if there is nothing to store.
	Returned *CallResult
	// Journal replaces the journal before the status is written; nil if it stays as it is.
	Journal *record.Journal
	// AddsFinalizer says that the finalizer has to be written first. Otherwise a deletion would leave the task behind.
	AddsFinalizer bool
	// WritesOutcome says that Status has the outcome of the last SendMessage. The caller may forget that result after the
	// write.
	WritesOutcome bool
	// DeletesExpired says that the caller first has to delete the ConfigMaps of the results that the current status marks
	// as expired.
	DeletesExpired bool
}

// UpdateJob is a reply's write to the status of its job, with the job's resourceVersion. It claims a question, or it
// records the agent's response. If two replies claim concurrently, one of the writes conflicts. The write of a poll
// that began before the response was recorded conflicts too.
type UpdateJob struct {
	Job    *v1alpha1.Delegation
	Update Update
}

// BeginRetry replaces the journal by one that has the next retry and no attempt.
type BeginRetry struct{ Journal record.Journal }

// RemoveFinalizer removes the finalizer, so that the API server deletes the Delegation.
type RemoveFinalizer struct{ Event *record.Event }

// ReadObject asks the caller to read the whole Delegation, and to call Next. Only NextFromSummary returns it.
type ReadObject struct{}

// Delete deletes a Delegation whose time to live is over.
type Delete struct{}

// Wait ends the pass. Next has to be called again when something changes, and at Until unless that is zero.
type Wait struct {
	Until time.Time
	// Poll says that the task has to be polled at Until, regardless of its poll interval.
	Poll bool
	// IsQueued says that the job stays in the agent's queue, and needs a pass when it has its place.
	IsQueued bool
}

func (BuildMessage) isStep()     {}
func (RequestAdmission) isStep() {}
func (Call) isStep()             {}
func (Update) isStep()           {}
func (UpdateJob) isStep()        {}
func (BeginRetry) isStep()       {}
func (RemoveFinalizer) isStep()  {}
func (ReadObject) isStep()       {}
func (Delete) isStep()           {}
func (Wait) isStep()             {}
