// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file completes a reply with what only its job has: the form of the question, and the request metadata.
// spec.continues.digest covers that form, and the metadata is immutable, so every attempt gets the same body for as
// long as the job has the question.

// outgoing is the spec from which a message is built, with what only a reply's question reveals about it.
type outgoing struct {
	v1alpha1.JobSpec

	// cancelsTask is true if the reply rejects an untyped question, and must not be sent.
	cancelsTask bool
	// sendsFalse is true if the reply answers an untyped question with false.
	sendsFalse bool
}

// setIntent records in a body what a reply means. written is the message before it was encoded.
func (o outgoing) setIntent(body *outbox.Body, written v1alpha1.MessageTemplate) {
	body.CancelsTask = o.cancelsTask
	body.Rejection = o.sendsFalse || frameworks.IsRejection(written) || frameworks.IsRejection(o.Message)
	body.LacksConsent = !body.Rejection && !frameworks.ReadMessage(o.Message).Consents()
}

// specToSend returns the spec from which the message is built. With an error, it returns as much of it as is known.
func (in *inputReader) specToSend(
	ctx context.Context, agentLookup v1alpha1.LookupMode, envelope record.Envelope,
) (outgoing, error) {
	spec := outgoing{JobSpec: in.delegation.Spec.JobSpec}
	if in.delegation.Spec.Continues != nil {
		return in.completeReply(ctx, agentLookup, envelope)
	}

	if frameworks.HasAnswer(spec.Message) {
		return spec, newInputError(v1alpha1.ReasonRejected, "a job can't answer a form",
			"nothing was sent: spec.message has the answer to an agent's form, which only a reply may send. "+
				"Create a Delegation with spec.continues while the question is open")
	}
	return spec, nil
}

// completeReply gives a reply its job's request metadata unless it has its own, and encodes its words for the form.
func (in *inputReader) completeReply(
	ctx context.Context, agentLookup v1alpha1.LookupMode, envelope record.Envelope,
) (outgoing, error) {
	spec := outgoing{JobSpec: in.delegation.Spec.JobSpec}
	ref := in.delegation.Spec.Continues

	job, err := in.readJob(ctx, ref)
	if err != nil {
		return spec, err
	}
	spec.RequestMetadata = cmp.Or(spec.RequestMetadata, job.Spec.RequestMetadata)

	// The question needn't be open any longer. A job that lacks it may be another one with the same name.
	index := slices.IndexFunc(job.Status.Questions, func(q v1alpha1.Question) bool { return q.Digest == ref.Digest })
	if index < 0 {
		return spec, newQuestionGoneError(ref)
	}

	question := &job.Status.Questions[index]
	if !frameworks.HasPayload(spec.Message) || forms.RejectsInWords(spec.Message) {
		content, err := in.readForm(ctx, ref.Name, question)
		if err != nil {
			return spec, err
		}

		spec, err = in.encodeReply(ctx, spec, frameworks.ReadQuestion(question, job.Status.State, content), envelope)
		if err != nil {
			return spec, err
		}
	}

	// A handwritten reply can approve the newest call even if the question's form has a way to name it.
	mayMissItsCall := question.RejectOnly || !outbox.IsAloneInContext(record.Read(job), agentLookup)
	if mayMissItsCall && frameworks.ReadMessage(spec.Message).ApprovesNewestCall {
		return spec, newMisfitError(forms.ErrRejectOnly)
	}
	return spec, nil
}

// encodeReply returns the spec with its message in the form of the question. With an error, it returns it as written.
func (in *inputReader) encodeReply(
	ctx context.Context, spec outgoing, request forms.Request, envelope record.Envelope,
) (outgoing, error) {
	spec.sendsFalse = request.SendsFalse(spec.Message)

	if request.Untyped() {
		earlier := spec
		earlier.Message = request.EncodeWordsAsInFormat3(spec.Message)
		if in.repeatsAttemptInDoubt(ctx, earlier.JobSpec, envelope) {
			return earlier, nil
		}
	}

	// It is too late to withhold a rejection that may have been sent.
	spec.cancelsTask = request.CancelsTask(spec.Message) && record.Read(in.delegation).IsUnsent()
	if spec.cancelsTask || frameworks.HasPayload(spec.Message) {
		return spec, nil
	}

	encoded, err := request.EncodeWords(spec.Message, in.delegation.Spec.Author)
	if err != nil {
		return spec, newMisfitError(err)
	}

	spec.Message = encoded
	return spec, nil
}

// repeatsAttemptInDoubt reports whether a spec yields the body of an attempt that may have arrived.
func (in *inputReader) repeatsAttemptInDoubt(ctx context.Context, spec v1alpha1.JobSpec, to record.Envelope) bool {
	if record.Read(in.delegation).IsUnsent() {
		return false
	}

	built, err := message.BuildAs(in.delegation, spec, to, func(from v1alpha1.ValueSource) (message.Value, error) {
		return in.read(ctx, from)
	})
	return err == nil && wasAttempted(in.delegation, built.Digest)
}

func newMisfitError(cause error) error {
	return newInputError(v1alpha1.ReasonRejected, "the reply doesn't fit the question",
		"nothing was sent, and the question stays open for a new reply: %v", cause)
}

// readJob returns the whole job of a reply.
func (in *inputReader) readJob(ctx context.Context, ref *v1alpha1.QuestionReference) (*v1alpha1.Delegation, error) {
	job, err := cache.GetDelegation(ctx, in.client, in.delegation.Namespace, ref.Name)
	if err != nil {
		return nil, err
	}
	if job == nil {
		return nil, newQuestionGoneError(ref)
	}

	return cache.GetFull(ctx, in.apiReader, job)
}

func newQuestionGoneError(ref *v1alpha1.QuestionReference) error {
	return newInputError(v1alpha1.ReasonRejected, "the question is gone",
		"nothing was sent: job %s has no question with the digest %s", ref.Name, ref.Digest)
}

// readForm returns the stored request of a question's form. It returns nil if there is none, or if its content is lost.
func (in *inputReader) readForm(ctx context.Context, job string, question *v1alpha1.Question) ([]byte, error) {
	entry := frameworks.StoredRequest(question)
	if entry == nil {
		return nil, nil
	}

	content, err := in.results.Read(ctx, *entry)
	switch {
	case err == nil:
		return content, nil
	case errors.Is(err, results.ErrTruncated), errors.Is(err, results.ErrExpired), errors.Is(err, results.ErrChanged),
		errors.Is(err, results.ErrLink), apierrors.IsNotFound(err):
		return nil, nil
	default:
		return nil, explainResultError(&v1alpha1.ArtifactReference{Delegation: job, Name: entry.Name}, err)
	}
}
