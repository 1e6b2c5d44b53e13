// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Errors returned by Question.Check.
var (
	// ErrEnded means that the task is finished or being canceled.
	ErrEnded = errors.New("its task takes no more messages")
	// ErrNotAsked means that the task doesn't wait for a reply.
	ErrNotAsked = errors.New("its task has no open question")
	// ErrChanged means that the task asks something other than what the user read.
	ErrChanged = errors.New("the question has changed")
	// ErrReplied means that another reply came first. Question.Reply is that reply.
	ErrReplied = errors.New("the question has a reply")
)

// Question is what a task asks now. If it asks nothing, only Delegation is set.
type Question struct {
	// Delegation is the job.
	Delegation *v1alpha1.Delegation
	// Number is the question's position in its task, from 1.
	Number int32
	// Digest identifies the question.
	Digest string
	// Repeated is true if the task still asks a question that has had a reply.
	Repeated bool
	// FromHistory is true if the agent sent no question, so that Text holds its latest messages instead.
	FromHistory bool
	// Text is the question's complete text. It is the status's preview if no text part is readable.
	Text string
	// Parts are those of the question, and what the task has produced so far.
	Parts []Part
	// Warnings name what is unreadable, changed or truncated. The user has to confirm them before a reply is created.
	Warnings []string
	// Request specifies what a reply consists of.
	forms.Request
	// WindowClosed is true if the job's window has ended, so that the operator sends only a rejection.
	WindowClosed bool
	// Reply is the reply that the agent has or may still get; nil if there is none.
	Reply *v1alpha1.Delegation

	// freeName is the name of a new reply.
	freeName string
}

// Part is a part of a question.
type Part struct {
	v1alpha1.ArtifactStatus
	// Content matches the part's digest. It is nil for a link, and if Err is set.
	Content []byte
	// Err is the reason that the content is missing.
	Err error
	// InQuestion is true if the question's Text has the content, so that it needn't be shown again. A Request has only
	// some members of its part.
	InQuestion bool
}

// IsInternal reports whether a part is for programs: the metadata, or the stored request of a form.
func (p Part) IsInternal() bool {
	formRequest := p.ArtifactID == "" && frameworks.FormByFilename(p.Name) != nil
	return formRequest || p.IsMetadata()
}

// ReadQuestion returns the question of a job's task. The name may also be that of a reply to the job.
func ReadQuestion(
	ctx context.Context, c client.Reader, bucket *results.Bucket, namespace, name string,
) (*Question, error) {
	d := &v1alpha1.Delegation{}
	if err := c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, d); err != nil {
		return nil, err
	}
	if to := d.Spec.Continues; to != nil {
		d = &v1alpha1.Delegation{}
		if err := c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: to.Name}, d); err != nil {
			return nil, fmt.Errorf("spec.continues of %s: %w", name, err)
		}
	}

	stored := d.Status.LatestQuestion()
	if stored == nil || !state.IsAsking(d) {
		return &Question{Delegation: d}, nil
	}

	q := &Question{Delegation: d, Number: stored.Number, Digest: stored.Digest, Repeated: stored.Repeated}
	q.FromHistory = stored.Internal.Fingerprint.History != ""
	q.WindowClosed = state.IsWindowClosed(d, time.Now())
	q.readParts(ctx, results.NewReader(c, bucket, namespace), stored)
	q.readRequest(stored)
	q.readText()
	return q, q.findReply(ctx, c)
}

// readParts reads each part and checks it against its digest in the status.
func (q *Question) readParts(ctx context.Context, reader *results.Reader, stored *v1alpha1.Question) {
	for _, entry := range results.List(stored.Results) {
		part := Part{ArtifactStatus: entry}
		if entry.URL == "" {
			part.Content, part.Err = reader.Read(ctx, entry)
		}

		switch {
		case errors.Is(part.Err, results.ErrTruncated):
			q.warn("%s is truncated: %v", entry.Name, part.Err)
		case errors.Is(part.Err, results.ErrChanged):
			q.warn("%s was changed after the agent sent it", entry.Name)
		case part.Err != nil:
			q.warn("%s can't be read: %v", entry.Name, part.Err)
		}
		q.Parts = append(q.Parts, part)
	}

	if omitted := stored.OmittedArtifacts; omitted != nil && omitted.Unlisted > 0 {
		q.warn("parts are missing: %s", omitted.Message)
	}
}

func (q *Question) warn(format string, args ...any) {
	q.Warnings = append(q.Warnings, fmt.Sprintf(format, args...))
}

// readText joins the texts of the agent's message.
func (q *Question) readText() {
	var texts []string
	for i, p := range q.Parts {
		if q.belongsToText(p) {
			texts = append(texts, string(p.Content))
			q.Parts[i].InQuestion = true
		}
	}

	q.Text = q.TextWithNotes(strings.Join(texts, "\n\n"))
	if q.Approval && len(q.Calls) > 0 {
		q.Text = cmp.Or(q.Text, "Do you approve?") // the preview would repeat the calls
	}
	q.Text = cmp.Or(q.Text, q.Delegation.Status.Question)
}

// belongsToText reports whether a part is displayed as the question's text rather than as an attachment.
func (q *Question) belongsToText(p Part) bool {
	if p.ArtifactID != "" || len(p.Content) == 0 || p.IsInternal() {
		return false
	}

	// Data in the history may be a pending tool call, whose ID the user needs for the reply.
	if q.FromHistory && p.MediaType == "application/json" {
		return true
	}

	// Texts that aren't files are stored as message.txt, message-2.txt and so on.
	isProse := strings.HasPrefix(p.MediaType, "text/plain") || strings.HasPrefix(p.MediaType, "text/markdown")
	return isProse && strings.HasPrefix(p.Name, "message")
}

// readRequest reads what the question asks for. The request of a form is one of its parts.
func (q *Question) readRequest(stored *v1alpha1.Question) {
	var content []byte
	entry := frameworks.StoredRequest(stored)
	for _, p := range q.Parts {
		if entry != nil && p.Name == entry.Name {
			content = p.Content
		}
	}

	q.Request = frameworks.ReadQuestion(stored, q.Delegation.Status.State, content)
	q.Fields = q.FieldsInAgentOrder()
}

// findReply sets Reply, or else freeName. All clients try the same names in the same order, so the API server accepts
// only one of two concurrent replies. A reply that failed or was for another question keeps its name.
func (q *Question) findReply(ctx context.Context, c client.Reader) error {
	if claim := state.Claim(q.Delegation); claim != nil {
		holder, err := Find(ctx, c, q.Delegation.Namespace, claim.Name)
		if err != nil || state.HasClaim(holder, claim) {
			q.Reply = holder
			return err
		}
	}

	for n := 1; ; n++ {
		q.freeName = replyName(q.Delegation.Name, q.Number, n)
		d, err := Find(ctx, c, q.Delegation.Namespace, q.freeName)
		if d == nil || state.IsReplyTo(d, q.Delegation) {
			q.Reply = d
			return err
		}
	}
}

// HasReply reports whether a job's question with the digest has a reply with the messageID, whatever became of it.
func HasReply(ctx context.Context, c client.Reader, job *v1alpha1.Delegation, digest, messageID string) bool {
	question := state.FindQuestion(job, digest)
	if question == nil {
		return false
	}

	for n := 1; ; n++ {
		d, _ := Find(ctx, c, job.Namespace, replyName(job.Name, question.Number, n)) // nil after an error
		if d == nil || d.Spec.MessageID == messageID {
			return d != nil
		}
	}
}

// shortenName leaves room for a suffix.
func shortenName(name string) string {
	if len(name) <= 220 {
		return name
	}

	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s-%x", strings.TrimRight(name[:200], ".-"), sum[:6])
}

// replyName returns NAME-reply-N if n is 1, then NAME-reply-N-2 and so on. It shortens a long name.
func replyName(name string, number int32, n int) string {
	name = shortenName(name)
	if n == 1 {
		return fmt.Sprintf("%s-reply-%d", name, number)
	}
	return fmt.Sprintf("%s-reply-%d-%d", name, number, n)
}

// Check returns nil if the question is open and is the one that the user read. An empty digest matches any
// question. The error wraps ErrEnded, ErrNotAsked, ErrChanged or ErrReplied, the first that applies.
func (q *Question) Check(digest string) error {
	d := q.Delegation
	phase := state.Phase(d)

	switch {
	case record.IsFinished(d):
		return fmt.Errorf("%s is %s, and %w", d.Name, phase, ErrEnded)
	case d.Spec.Cancel, d.DeletionTimestamp != nil, record.IsCanceledByRejection(&d.Status):
		return fmt.Errorf("%s is being canceled, and %w", d.Name, ErrEnded)
	case q.Number == 0:
		return fmt.Errorf("%s is %s, and %w", d.Name, phase, ErrNotAsked)
	case digest != "" && digest != q.Digest:
		return fmt.Errorf("%w: %s has no open question with the digest %s", ErrChanged, d.Name, digest)
	case q.Reply != nil:
		return q.repliedError()
	case hasQuestionExpired(d):
		return fmt.Errorf("the question of %s has expired, and %w", d.Name, ErrEnded)
	}
	return nil
}

// hasQuestionExpired doesn't wait for the status to show that, because no manager may be running.
func hasQuestionExpired(job *v1alpha1.Delegation) bool {
	expiry := state.QuestionExpiry(job)
	return !expiry.IsZero() && !time.Now().Before(expiry)
}

func (q *Question) repliedError() error {
	if author := q.Reply.Spec.Author; author != "" {
		return fmt.Errorf("%w: %s by %s", ErrReplied, q.Reply.Name, author)
	}
	return fmt.Errorf("%w: %s", ErrReplied, q.Reply.Name)
}

// ApprovalRefusal explains why the question can't be approved. It is empty if it can.
func (q *Question) ApprovalRefusal() string {
	if q.FromHistory {
		return "these are the agent's latest messages, which don't specify how to approve"
	}
	if q.Empty {
		return "the question is empty, so there is nothing to approve"
	}
	if q.DataOnly {
		return "the question is data of an unknown form, which can be approved in words only if the agent adds a text"
	}
	return ""
}

// RejectOnlyNote explains why the question can only be rejected. It is empty for any other question.
func (q *Question) RejectOnlyNote() string {
	if !q.RejectOnly {
		return ""
	}
	return forms.ErrRejectOnly.Error()
}

// RequestMetadata returns the job's spec.requestMetadata for display. A reply is sent with it, so it may determine for
// whom an approved tool runs.
func (q *Question) RequestMetadata() []forms.Argument {
	metadata := q.Delegation.Spec.RequestMetadata
	if metadata == nil {
		return nil
	}
	return forms.ListMembers(metadata.Raw)
}

// ReplyName returns the name that Build gives the reply.
func (q *Question) ReplyName() string { return q.freeName }

// Build returns the reply's manifest. d has the rest of its spec, and labels that are added to the job's.
func (q *Question) Build(a forms.Answer, d v1alpha1.Delegation) (_ *v1alpha1.Delegation, err error) {
	if refusal := q.ApprovalRefusal(); refusal != "" && a.Decision == forms.Approve {
		return nil, errors.New(refusal + "; reply with the text or data that the agent expects")
	}

	d.Spec.Message, err = q.Encode(a)
	if err != nil {
		return nil, err
	}

	if q.WindowClosed && !frameworks.IsRejection(d.Spec.Message) {
		return nil, errors.New("nothing was sent: " + state.WindowNote(q.Delegation, time.Now()))
	}

	d.Name = q.freeName
	d.Spec.AgentRef = q.Delegation.Spec.AgentRef
	d.Spec.Author = a.Author
	d.Labels = inherit.Labels(q.Delegation.Labels, d.Labels)
	d.Spec.Continues = &v1alpha1.QuestionReference{Name: q.Delegation.Name, Digest: q.Digest}
	return Complete(d, q.Delegation.Namespace)
}

// Create creates the reply that Build returned. If another reply came first, it sets q.Reply and the error wraps
// ErrReplied.
func (q *Question) Create(ctx context.Context, c client.Client, d *v1alpha1.Delegation) error {
	for q.Reply == nil {
		if err := c.Create(ctx, d); !apierrors.IsAlreadyExists(err) {
			return err
		}
		if err := q.findReply(ctx, c); err != nil {
			return err
		}
		d.Name = q.freeName
	}
	return q.repliedError()
}
