// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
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
}

// journalJSON is the form of a Journal in its annotation.
type journalJSON struct {
	*Attempt
	Retry Retry `json:"retry,omitzero"`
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

// lacksAuthor reports whether the last request didn't say who made it.
func (r Retry) lacksAuthor() bool { return r.Request > 0 && r.Author == "" }

// Attempt is the journal's record of the latest attempt to deliver a message.
type Attempt struct {
	// Number counts from 1, and goes on across retries.
	Number int32 `json:"number"`
	// Holder names the process that made the attempt. Every start of a process has its own name.
	Holder string `json:"holder"`
	// First is when the first attempt of this retry was journalled, and Started when this one was.
	First   time.Time `json:"first"`
	Started time.Time `json:"started"`
	// Deadline is when this attempt ends. No byte of the message is sent after it.
	Deadline time.Time `json:"deadline"`
	// Endpoint is the digest of the endpoint that the message goes to, and Version the protocol version.
	Endpoint string `json:"endpoint"`
	Version  string `json:"version,omitempty"`
	// Elsewhere says that an earlier open attempt went to another endpoint or task, where no lookup finds it.
	Elsewhere bool `json:"elsewhere,omitempty"`
	// Body is the digest of the message. It is the same for all attempts of a retry.
	Body string `json:"body"`
	// Encoding is the LatestEncoding of the manager that made the first attempt. Zero counts as 1.
	Encoding int32 `json:"encoding,omitempty"`
	// Credentials is the version of the credentials; empty without any.
	Credentials string `json:"credentials,omitempty"`
	// Context is the contextId of the message, which may be empty. It is nil if the journal leaves it to the spec.
	Context *string `json:"context,omitempty"`
	// Task is the task that the message continues, and References are those that it refines.
	Task       string   `json:"task,omitempty"`
	References []string `json:"references,omitempty"`
	// Before is the agent's time of the question that the message replies to. If the task still shows it, the message may
	// not have arrived.
	Before *time.Time `json:"before,omitempty"`
	// Question is the digest of that question's message. It recognizes the question if the job has lost its status.
	Question string `json:"question,omitempty"`
}

// WriteJournal replaces the journal of d.
func WriteJournal(d *v1alpha1.Delegation, j Journal) error {
	text, err := json.Marshal(journalJSON{j.Attempt, j.Retry})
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
	case a == nil && j.Retry.Number == 0, a != nil && (a.Number < 1 || a.Body == "" || a.Deadline.IsZero()):
		err = errors.New("number, body or deadline is missing")
	case j.Retry != Retry{} && (j.Retry.Number < 1 || d.Spec.Continues != nil),
		a != nil && a.Number <= j.Retry.EarlierAttempts:
		err = errors.New("the retry doesn't fit this Delegation")
	case !j.fitsStatus():
		err = errors.New("a number or time is out of range, or an id is too long")
	}
	if err != nil {
		return Journal{}, fmt.Errorf("annotation %s: %w", v1alpha1.AttemptAnnotation, err)
	}
	return Journal{j.Attempt, j.Retry}, nil
}

// fitsStatus reports whether the values that the operator copies into the status are within the bounds of the API. Only
// an edited journal has other values. The limit of the attempts leaves room to count on.
func (j journalJSON) fitsStatus() bool {
	const maxAttempts, maxID = 1_000_000_000, 1024
	a, r := cmp.Or(j.Attempt, &Attempt{}), j.Retry
	hasWrongYear := func(t time.Time) bool { return t.UTC().Year() < 1 || t.UTC().Year() > 9000 }
	return !slices.ContainsFunc([]time.Time{a.First, a.Started, a.Deadline, r.Started}, hasWrongYear) &&
		min(r.EarlierAttempts, r.EarlierTasks) >= 0 && max(a.Number, r.EarlierAttempts) <= maxAttempts &&
		max(len(a.Task), len(*cmp.Or(a.Context, new("")))) <= maxID
}

// readRetry returns the latest retry of d. If the journal was lost, the status shows what is left of that retry.
func readRetry(d *v1alpha1.Delegation) Retry {
	journal, _ := ReadJournal(d)
	return restoreRetry(d, journal.Retry)
}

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
		// Only a request that is newer than the job's end is known to be open. Any other may have begun this retry.
		if !s.Phase.Finished() || s.ObservedGeneration == d.Generation {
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

// restoreAttempt returns what the status tells of an attempt whose journal was lost. Its deadline has passed: a person
// who removes a journal isn't sending.
func restoreAttempt(d *v1alpha1.Delegation, task string) *Attempt {
	status := &d.Status
	a := &Attempt{Number: max(status.Attempts, 1), First: d.CreationTimestamp.Time, Task: task}
	if status.Delivery.FirstAttemptTime != nil {
		a.First = status.Delivery.FirstAttemptTime.Time
	}
	a.Started = a.First
	if status.Delivery.LastAttemptTime != nil {
		a.Started = status.Delivery.LastAttemptTime.Time
	}
	a.Deadline = a.Started
	if d := status.Delivery; d.State == v1alpha1.DeliveryNotAccepted && d.LastError.Code != CodeMessageNotFound {
		a.Number++ // the status has the outcome of all its attempts, but the journal may have had one more
	}
	return a
}

// Token is the right to send one attempt. Only Fence makes one, so that nothing can be sent that isn't in etcd.
type Token struct {
	attempt Attempt
}

// Fence returns the token for an attempt. The object has to be the API server's response to the write that journalled
// it, and before the resourceVersion that the write replaced. The error is ErrNotInJournal, or that of ReadJournal.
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

// Attempt returns the attempt that the token permits; the zero Attempt for a zero Token.
func (t Token) Attempt() Attempt { return t.attempt }
