// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// ErrNotInJournal says that an attempt isn't in the journal that the API server returned, so that it must not be made.
var ErrNotInJournal = errors.New("the attempt is not in the journal that the API server returned")

// LatestEncoding is the version of the rules that turn a Delegation into the bytes of a new message. Agents compare
// copies of a message, so any change of these bytes needs a new version, and the rules of older ones have to stay.
const LatestEncoding = 1

// Journal is what the operator records before it acts. It is an annotation, since backups commonly drop the status.
type Journal struct {
	// Attempt is the latest attempt of the latest retry; nil before its first one.
	Attempt *Attempt
	// Retry is the latest retry; zero before the first one.
	Retry Retry
	// Resolution is the last spec.resolution that the operator carried out; nil if there was none.
	Resolution *v1alpha1.ResolutionStatus
	// End says how the latest retry has ended, if it ended without a task of its own; nil otherwise.
	End *End
	// FoundAt is the digest of the endpoint at which a lookup found the task, if no attempt went to that endpoint. It also
	// proves that the work has begun, so that a restore without the status doesn't send the message.
	FoundAt string
}

// journalJSON is the form of a Journal in its annotation.
type journalJSON struct {
	*Attempt
	Retry      Retry                      `json:"retry,omitzero"`
	Resolution *v1alpha1.ResolutionStatus `json:"resolution,omitempty"`
	End        *End                       `json:"end,omitempty"`
	FoundAt    string                     `json:"foundAt,omitempty"`
}

// End is the journal's record of a Delegation that has finished without a task of its own. Without this record, a
// restore that drops the status would send the message. It isn't an attempt.
type End struct {
	Phase v1alpha1.Phase `json:"phase"`
	Time  time.Time      `json:"time"`
	// Reason and Message are those of the condition Ready, without the remedy.
	Reason  v1alpha1.Reason `json:"reason"`
	Message string          `json:"message,omitempty"`
	// Delivery and Code are status.delivery.state and the code of its last error.
	Delivery v1alpha1.DeliveryState `json:"delivery,omitempty"`
	Code     wire.Code              `json:"code,omitempty"`
	// Task is the task that has accepted a reply. The job may have another one by the time of a restore.
	Task string `json:"task,omitempty"`
}

// isValid reports whether the operator could have written e. done is the resolution in the same journal, or nil.
func (e *End) isValid(done *v1alpha1.ResolutionStatus) bool {
	ended := v1alpha1.DelegationStatus{Phase: e.Phase, Delivery: v1alpha1.DeliveryStatus{Resolution: done}}
	class := e.Reason.Class()
	states := []v1alpha1.DeliveryState{"", v1alpha1.DeliveryOpen, v1alpha1.DeliveryNotAccepted, v1alpha1.DeliveryAccepted}
	return ended.IsFinished() && slices.Contains(states, e.Delivery) &&
		(class == v1alpha1.ClassReady || class == v1alpha1.ClassFailed)
}

// Retry is the journal's record of the latest retry of a job.
type Retry struct {
	// Number counts the retries from 1.
	Number int32 `json:"number"`
	// EarlierTasks and EarlierAttempts count the job's tasks and attempts before this retry.
	EarlierTasks    int32 `json:"earlierTasks,omitempty"`
	EarlierAttempts int32 `json:"earlierAttempts,omitempty"`
	// Started is when the retry began. Its delivery deadline counts from then.
	Started time.Time `json:"started"`
	// IsRequested says that a person requested this retry, and not spec.retry.
	IsRequested bool `json:"requested,omitempty"`
	// Request and Author are those of the last spec.retryRequest that the operator carried out.
	Request int32  `json:"request,omitempty"`
	Author  string `json:"author,omitempty"`
}

func (r Retry) isAutomatic() bool { return r.Number > 0 && !r.IsRequested }

// Attempt is the journal's record of the latest attempt to deliver a message.
type Attempt struct {
	// Number counts from 1, and doesn't start again with a retry.
	Number int32 `json:"number"`
	// Holder names the process that made the attempt. Every start of a process has its own name.
	Holder string `json:"holder"`
	// Object is the UID of the Delegation that made the first attempt of this retry. A restored Delegation has another.
	Object types.UID `json:"object,omitempty"`
	// First is when the first attempt of this retry was journalled, and Started when this one was.
	First   time.Time `json:"first"`
	Started time.Time `json:"started"`
	// Deadline is when this attempt ends. No byte of the message is sent after it.
	Deadline time.Time `json:"deadline"`
	// Endpoint is the digest of the endpoint that the message goes to, and Version the protocol version.
	Endpoint string `json:"endpoint"`
	Version  string `json:"version,omitempty"`
	// Elsewhere says that an earlier open attempt went to another endpoint or task, so a lookup can't find that attempt.
	Elsewhere bool `json:"elsewhere,omitempty"`
	// Contract is what the agent had promised when the first attempt that may have arrived began.
	Contract Contract `json:"contract,omitzero"`
	// Body is the digest of the message. It is fixed once an attempt may have arrived.
	Body string `json:"body"`
	// Inputs are the Body.Inputs of the message. They are nil if an earlier open attempt may have sent other inputs.
	Inputs map[int]string `json:"inputs,omitempty"`
	// Encoding is the LatestEncoding of the manager that made the first attempt. Zero counts as 1.
	Encoding int32 `json:"encoding,omitempty"`
	// Credentials is the version of the credentials; empty without any.
	Credentials string `json:"credentials,omitempty"`
	// Context is the contextId of the message, which may be empty. If it is nil, the contextId comes from the spec.
	Context *string `json:"context,omitempty"`
	// Session is the value of the agent's session header; empty if it has none.
	Session string `json:"session,omitempty"`
	// Task is the task that the message continues, and References are those that it refines.
	Task       string   `json:"task,omitempty"`
	References []string `json:"references,omitempty"`
	// Before is the agent's timestamp of the question that the message replies to. If the task still has that timestamp,
	// the reply may not have arrived.
	Before *time.Time `json:"before,omitempty"`
}

// Contract is what an agent has promised about an attempt. A later promise says nothing about that attempt.
type Contract struct {
	// Since is when the attempt began.
	Since time.Time `json:"since"`
	// Caller is the Agent.Caller of the attempt. An agent deduplicates and lists tasks for each caller separately.
	Caller string `json:"caller,omitempty"`
	// DeduplicatedUntil is when the agent forgets the messageId; zero if it doesn't deduplicate.
	DeduplicatedUntil time.Time `json:"deduplicatedUntil,omitzero"`
	// ListedUntil is when the agent may stop listing the task; zero if its list of tasks proves nothing.
	ListedUntil time.Time `json:"listedUntil,omitzero"`
}

// isRestoredIn reports whether the attempt was made before d was created from a backup.
func (a *Attempt) isRestoredIn(d *v1alpha1.Delegation) bool {
	return a.Object != "" && a.Object != d.UID
}

// WriteJournal replaces the journal of d.
func WriteJournal(d *v1alpha1.Delegation, j Journal) error {
	text, err := json.Marshal(journalJSON{j.Attempt, j.Retry, j.Resolution, j.End, j.FoundAt})
	if err != nil {
		return fmt.Errorf("journal of %s/%s: %w", d.Namespace, d.Name, err)
	}
	if d.Annotations == nil {
		d.Annotations = map[string]string{}
	}
	d.Annotations[v1alpha1.AttemptAnnotation] = string(text)
	return nil
}

// ReadJournal returns the journal of d; the zero Journal if there is none. An error means that the annotation can't be
// read, and that the message may have been sent.
func ReadJournal(d *v1alpha1.Delegation) (Journal, error) {
	text, ok := d.Annotations[v1alpha1.AttemptAnnotation]
	if !ok {
		return Journal{}, nil
	}
	var j journalJSON
	err := json.Unmarshal([]byte(text), &j)
	switch a := j.Attempt; {
	case err != nil:
	case reflect.ValueOf(j).IsZero(), a != nil && (a.Number < 1 || a.Deadline.IsZero()):
		err = errors.New("number or deadline is missing")
	case j.End != nil && !j.End.isValid(j.Resolution):
		err = errors.New("the end has no final phase and reason")
	case j.Retry != Retry{} && (j.Retry.Number < 1 || d.Spec.Continues != nil),
		a != nil && a.Number <= j.Retry.EarlierAttempts:
		err = errors.New("the retry doesn't fit this Delegation")
	case !j.fitsStatus():
		err = errors.New("a number or time is out of range, or an id is too long")
	}
	if err != nil {
		return Journal{}, fmt.Errorf("annotation %s: %w", v1alpha1.AttemptAnnotation, err)
	}
	return Journal{j.Attempt, j.Retry, j.Resolution, j.End, j.FoundAt}, nil
}

// HasBegun reports whether the journal of d records an attempt, a retry or a found task. An unreadable journal counts
// too, since it may have recorded any of them.
func HasBegun(d *v1alpha1.Delegation) bool {
	j, err := ReadJournal(d)
	return err != nil || j.Attempt != nil || j.Retry.Number > 0 || j.FoundAt != ""
}

// fitsStatus reports whether the values that the operator copies into the status are within the bounds of the API. Only
// a journal that a person has edited can fail this check. maxAttempts is low enough that further attempts can't
// overflow the number.
func (j journalJSON) fitsStatus() bool {
	const maxAttempts, maxID, maxAuthor = 1_000_000_000, 1024, 512
	a, r := cmp.Or(j.Attempt, &Attempt{}), j.Retry
	hasWrongYear := func(t time.Time) bool { return t.UTC().Year() < 1 || t.UTC().Year() > 9000 }
	times := []time.Time{a.First, a.Started, a.Deadline, a.Contract.Since, r.Started}
	if end := j.End; end != nil {
		times = append(times, end.Time)
	}
	if done := j.Resolution; done != nil {
		actions := []v1alpha1.ResolutionAction{
			v1alpha1.ResolutionAdopt, v1alpha1.ResolutionResend, v1alpha1.ResolutionAbandon,
		}
		if !slices.Contains(actions, done.Action) || done.Attempt < 1 || done.Time.IsZero() ||
			len(done.TaskID) > maxID || len(done.Author) > maxAuthor {
			return false
		}
		times = append(times, done.Time.Time)
	}
	return !slices.ContainsFunc(times, hasWrongYear) &&
		min(r.EarlierAttempts, r.EarlierTasks) >= 0 && max(a.Number, r.EarlierAttempts) <= maxAttempts &&
		max(len(a.Task), len(*cmp.Or(a.Context, new("")))) <= maxID
}

// readRetry returns the latest retry of d, from the journal or else from the status.
func readRetry(d *v1alpha1.Delegation) Retry {
	journal, _ := ReadJournal(d)
	return restoreRetry(d, journal.Retry)
}

// restoreRetry returns journalled, unless the status shows a later retry. Then the journal was lost, and restoreRetry
// rebuilds the retry from the status and the spec.
func restoreRetry(d *v1alpha1.Delegation, journalled Retry) Retry {
	s := &d.Status
	if journalled.Number >= s.Delivery.Retry {
		return journalled
	}
	retry := Retry{Number: s.Delivery.Retry}
	_, retry.EarlierTasks = SplitMessageID(s.Delivery.MessageID)
	if n := len(s.RetryHistory); n > 0 {
		retry.Started = s.RetryHistory[n-1].Time.Time
	}
	if request := d.Spec.RetryRequest; request != nil {
		retry.Author = request.Author
		// The request counts as carried out, because it may have started this retry. The exception is a request that was made
		// after the job ended, which a generation above observedGeneration shows. A restore resets the generation.
		if !s.Phase.Finished() || s.ObservedGeneration >= d.Generation {
			retry.Request = request.Number
		}
	}
	return retry
}

// wasAttempted reports whether an object without a readable journal shows that the message may have been sent. These
// fields are written together with the journal, so a restore or an edit that drops the annotation doesn't make the
// message new.
func wasAttempted(d *v1alpha1.Delegation) bool {
	return d.Spec.Attempted || slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) || d.Status.Attempts > 0
}

// restoreAttempt rebuilds the latest attempt from the status after the journal was lost. The deadline of that attempt
// is in the past, since no process is assumed to be still sending it.
func restoreAttempt(d *v1alpha1.Delegation, to Envelope) *Attempt {
	status := &d.Status
	a := &Attempt{
		Number: max(status.Attempts, 1), First: d.CreationTimestamp.Time,
		Context: &to.ContextID, Task: to.TaskID, References: to.References,
	}
	if status.Delivery.FirstAttemptTime != nil {
		a.First = status.Delivery.FirstAttemptTime.Time
	}
	a.Started = a.First
	if status.Delivery.LastAttemptTime != nil {
		a.Started = status.Delivery.LastAttemptTime.Time
	}
	a.Deadline = a.Started
	if d := status.Delivery; d.State == v1alpha1.DeliveryNotAccepted && d.LastError.Code != wire.CodeMessageNotFound {
		a.Number++ // the status has the outcome of all its attempts, but the journal may have had one more
	}
	return a
}

// planJournal returns the journal that has to be written before the status s; nil if the journal needn't change. The
// journal must keep what a restore without the status needs: the resolution, an end without a task, and the endpoint of
// a found task.
func (dec *decision) planJournal(s *statusDraft) *Journal {
	j, hasChanged := dec.journal, false
	if done := s.Delivery.Resolution; !isSameResolution(done, j.Resolution) &&
		!isSameResolution(done, dec.status.Delivery.Resolution) {
		j.Resolution, hasChanged = done, true
	}
	hasOwnTask, sent := s.TaskID != "" && dec.spec.Continues == nil, dec.Calls[CallKey{Operation: SendMessage}]
	switch {
	case dec.status.IsFinished() || dec.Delegation.DeletionTimestamp != nil:
		// A Delegation that was already finished, or is being deleted, needs no further record.
	case s.CompletionTime != nil && !hasOwnTask && (j.End == nil || j.End.Phase != s.Phase):
		j.End, hasChanged = &End{
			Phase: s.Phase, Time: s.CompletionTime.UTC(), Reason: s.reported.Reason, Message: s.reported.Message,
			Delivery: s.Delivery.State, Code: s.Delivery.LastError.Code, Task: s.TaskID,
		}, true
	case s.IsFinished() && hasOwnTask && !s.State.Terminal() && j.Attempt != nil && !j.Attempt.Contract.Since.IsZero():
		attempt := *j.Attempt
		attempt.Contract = Contract{} // the agent may have lost the task, and its promises with it
		j.Attempt, hasChanged = &attempt, true
	case !hasOwnTask || dec.status.TaskID != "" || (s.State.Terminal() && dec.attempt != nil):
		// The remaining cases only apply to the write that binds a task. They don't apply if that task has ended and the
		// journal has an attempt.
	case sent != nil && sent.Task != nil: // the task is at the attempt's endpoint, whatever the RemoteAgent names by now
	case dec.taskEndpoint() != dec.Agent.Endpoint:
		j.FoundAt, hasChanged = dec.Agent.Endpoint, true
	}
	if !hasChanged {
		return nil
	}
	return &j
}

func isSameResolution(a, b *v1alpha1.ResolutionStatus) bool { return equality.Semantic.DeepEqual(a, b) }

// taskEndpoint returns the digest of the endpoint that has the task; empty if the journal doesn't say.
func (dec *decision) taskEndpoint() string {
	if dec.journal.FoundAt != "" || dec.attempt == nil {
		return dec.journal.FoundAt
	}
	return dec.attempt.Endpoint
}

// hasEndOnlyInJournal reports whether the journal records an end that the status lacks. It is false for a job that
// completed with a direct response instead of a task. The operator recovers that job first, since a copy may return the
// response again.
func (dec *decision) hasEndOnlyInJournal() bool {
	end := dec.journal.End
	return end != nil && dec.status.TaskID == "" &&
		(end.Phase != v1alpha1.PhaseCompleted || dec.spec.Continues != nil || dec.attempt == nil)
}

// restoreEnd writes the status that the journal's end describes, after a crash between the two writes or a restore.
func (dec *decision) restoreEnd() Step {
	s, end := dec.newDraft(), dec.journal.End
	dec.recordAttempt(s)
	s.Delivery.State, s.Delivery.LastError = end.Delivery, v1alpha1.DeliveryError{Code: shorten(end.Code)}
	s.CompletionTime = stampTime(end.Time)
	if job := dec.Related.Job; job != nil && end.Phase == v1alpha1.PhaseCompleted && HasTask(job, end.Task) {
		s.TaskID = end.Task
	}
	if end.Phase == v1alpha1.PhaseCompleted && dec.spec.Continues == nil {
		s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{
			Message: "the agent responded without a task, and its response was lost with the status",
		}
	}
	s.report(&Problem{Phase: end.Phase, Reason: end.Reason, Message: end.Message})
	return cmp.Or[Step](dec.updateWithOutcome(s), Wait{})
}

// Token is the right to send one attempt. Only Fence makes one, so that nothing can be sent that isn't in etcd.
type Token struct {
	attempt Attempt
}

// Fence returns the token for an attempt. written has to be the API server's response to the journal write, and before
// is the resourceVersion that this write replaced. The error is ErrNotInJournal, or an error of ReadJournal.
func Fence(written *v1alpha1.Delegation, before string, a Attempt) (Token, error) {
	journal, err := ReadJournal(written)
	if err != nil {
		return Token{}, err
	}
	got := journal.Attempt
	isWritten := written.ResourceVersion != "" && written.ResourceVersion != before
	if !isWritten || got == nil || got.Number != a.Number || got.Holder != a.Holder || got.Body != a.Body {
		return Token{}, ErrNotInJournal
	}
	return Token{attempt: *got}, nil
}

// Deadline returns the time after which no byte of the attempt may be sent; zero for a zero Token.
func (t Token) Deadline() time.Time { return t.attempt.Deadline }
