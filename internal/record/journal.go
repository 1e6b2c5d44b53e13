// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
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
	// End says how the latest retry has ended, if the agent can't show that end; nil otherwise.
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

// End is the journal's record of an end that the agent can't show: the Delegation has no task of its own, or it has
// ended without the agent's report. Without this record, a restore that drops the status would send the message, or
// follow the task again. It isn't an attempt.
type End struct {
	Phase v1alpha1.Phase `json:"phase"`
	Time  time.Time      `json:"time"`
	// Reason and Message are those of the condition Ready, without the remedy.
	Reason  v1alpha1.Reason `json:"reason"`
	Message string          `json:"message,omitempty"`
	// WaitsFor is status.delivery.waitsFor.
	WaitsFor v1alpha1.WaitsFor `json:"waitsFor,omitempty"`
	// Delivery and Code are status.delivery.state and the code of its last error.
	Delivery v1alpha1.DeliveryState `json:"delivery,omitempty"`
	Code     wire.Code              `json:"code,omitempty"`
	// Task is status.taskId. The job of a reply may have another task by the time of a restore.
	Task string `json:"task,omitempty"`
}

// isValid reports whether the operator could have written e.
func (e *End) isValid() bool {
	class := e.Reason.Class()
	states := []v1alpha1.DeliveryState{"", v1alpha1.DeliveryOpen, v1alpha1.DeliveryNotAccepted, v1alpha1.DeliveryAccepted}
	return e.Phase.Finished() && slices.Contains(states, e.Delivery) &&
		(e.WaitsFor == "" || e.WaitsFor == v1alpha1.WaitsForForce) &&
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

// IsAutomatic reports whether spec.retry has caused the retry.
func (r Retry) IsAutomatic() bool { return r.Number > 0 && !r.IsRequested }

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
	// Inputs are the digests of the parts that come from ConfigMaps and results.
	// They are nil if an earlier open attempt may have sent other inputs.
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
	// QuestionTime is the agent's timestamp of the question that the message replies to. If the task still has that
	// timestamp, the reply may not have arrived.
	QuestionTime *time.Time `json:"questionTime,omitempty"`
}

// Contract is what an agent has promised about an attempt. A later promise says nothing about that attempt.
type Contract struct {
	// Since is when the attempt began.
	Since time.Time `json:"since"`
	// Caller is the digest of the references to the credentials.
	// An agent deduplicates and lists tasks for each caller separately.
	Caller string `json:"caller,omitempty"`
	// DeduplicatedUntil is when the agent forgets the messageId; zero if it doesn't deduplicate.
	DeduplicatedUntil time.Time `json:"deduplicatedUntil,omitzero"`
	// ListedUntil is when the agent may stop listing the task; zero if its list of tasks proves nothing.
	ListedUntil time.Time `json:"listedUntil,omitzero"`
}

// WriteJournal replaces the journal of d.
func WriteJournal(d *v1alpha1.Delegation, j Journal) error {
	text, err := json.Marshal(journalJSON{j.Attempt, j.Retry, j.Resolution, j.End, j.FoundAt})
	if err != nil {
		return fmt.Errorf("journal of %s/%s: %w", d.Namespace, d.Name, err)
	}
	metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.AttemptAnnotation, string(text))
	return nil
}

// parseJournal returns the journal of d; the zero Journal if there is none. An error means that the annotation can't be
// read, and that the message may have been sent.
func parseJournal(d *v1alpha1.Delegation) (Journal, error) {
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
	case j.End != nil && !j.End.isValid():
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
			v1alpha1.ResolutionAdopt, v1alpha1.ResolutionResend, v1alpha1.ResolutionDone, v1alpha1.ResolutionAbandon,
		}
		if !slices.Contains(actions, done.Action) || done.Attempt < 0 || done.Time.IsZero() ||
			len(done.TaskID) > maxID || len(done.Author) > maxAuthor {
			return false
		}
		times = append(times, done.Time.Time)
	}
	return !slices.ContainsFunc(times, hasWrongYear) &&
		min(r.EarlierAttempts, r.EarlierTasks) >= 0 && max(a.Number, r.EarlierAttempts) <= maxAttempts &&
		max(len(a.Task), len(*cmp.Or(a.Context, new("")))) <= maxID
}

// Token is the right to send one attempt. Only Fence makes one that is valid, and the A2A client requires
// this type. So the manager can send nothing that isn't in etcd.
type Token struct {
	attempt Attempt
}

// ConfirmWrite returns the token for an attempt. written has to be the API server's response to the journal write, and before
// is the resourceVersion that this write replaced. The error is ErrNotInJournal, or says why the journal is unreadable.
func ConfirmWrite(written *v1alpha1.Delegation, before string, a Attempt) (Token, error) {
	journal, err := parseJournal(written)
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
