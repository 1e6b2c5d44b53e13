// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file reads the inputs of a Delegation's message, and builds the message.

// inputError is a problem that the user reads in a condition. Other errors are temporary.
type inputError outbox.Problem

func (e *inputError) Error() string { return e.Message }

func newInputError(reason v1alpha1.Reason, format string, args ...any) error {
	e := &inputError{Reason: reason, Message: fmt.Sprintf(format, args...)}
	if reason.Class() == v1alpha1.ClassFailed {
		e.Phase = v1alpha1.PhaseRejected
	}
	return e
}

// buildMessage builds the message as it would be sent now, or notes why it can't be built.
func (r *DelegationReconciler) buildMessage(ctx context.Context, p *pass) error {
	p.body.Content.Message = message.DigestSpec(p.delegation)
	built, err := r.readMessage(ctx, p)
	switch input, isInput := errors.AsType[*inputError](err); {
	case err == nil:
		p.body.Digest, p.body.Content, p.request = built.Digest, built.Content, built.Request
	case isInput:
		p.body.Problem = &outbox.Problem{Reason: input.Reason, Phase: input.Phase, Message: err.Error()}
	case errors.Is(err, message.ErrTooLarge), errors.Is(err, message.ErrInvalid):
		p.body.Problem = &outbox.Problem{Reason: v1alpha1.ReasonInvalidSpec, Message: err.Error()}
	default:
		return err
	}
	p.agent.recheck = cmp.Or(p.agent.recheck, r.Agents.recheck(p.body.Problem))
	return nil
}

func (r *DelegationReconciler) readMessage(ctx context.Context, p *pass) (*message.Message, error) {
	d, reader := p.delegation, results.NewReader(r.Live, p.delegation.Namespace)
	to := outbox.Address(d, p.related, p.agent.NamesContexts)
	return message.Build(d, to, func(from v1alpha1.ValueSource) (v message.Value, err error) {
		switch {
		case from.ConfigMapKeyRef != nil:
			v.Content, err = r.readKey(ctx, d.Namespace, auth.KindConfigMap, from.ConfigMapKeyRef)
		case from.SecretKeyRef != nil:
			v.Content, err = r.readKey(ctx, d.Namespace, auth.KindSecret, from.SecretKeyRef)
		default:
			return r.readResult(ctx, p, reader, from.ArtifactRef)
		}
		return v, err
	})
}

// readResult reads a result of another Delegation. A link is passed on as it is.
func (r *DelegationReconciler) readResult(
	ctx context.Context, p *pass, reader *results.Reader, ref *v1alpha1.ArtifactReference,
) (message.Value, error) {
	entry, err := r.findResult(ctx, p, ref)
	if err != nil {
		return message.Value{}, err
	}
	v := message.Value{MediaType: entry.MediaType, Filename: entry.Name}
	if entry.URL != "" && !entry.Truncated {
		v.URL = entry.URL
		return v, nil
	}
	v.Content, err = reader.Read(ctx, entry)
	return v, explainResult(p.delegation.Namespace, ref, err)
}

// readKey reads one key of a ConfigMap or Secret.
func (r *DelegationReconciler) readKey(
	ctx context.Context, namespace, kind string, ref *v1alpha1.KeyReference,
) ([]byte, error) {
	from := auth.Reference{Kind: kind, Name: ref.Name, Keys: []string{ref.Key}}
	values, err := r.Agents.Credentials.Read(ctx, namespace, from)
	switch {
	case errors.Is(err, auth.ErrUnreadable):
		return nil, newInputError(v1alpha1.ReasonAccessDenied,
			"%s %q in namespace %s: the operator is not allowed to read it: %s",
			kind, ref.Name, namespace, r.Agents.Credentials.Grant(auth.SecretReaderRole, namespace))
	case errors.Is(err, auth.ErrNotFound):
		return nil, newInputError(v1alpha1.ReasonObjectNotFound,
			"%s %q not found in namespace %s: create it, and the message is sent%s",
			kind, ref.Name, namespace, from.Creation(namespace))
	case errors.Is(err, auth.ErrKeyNotFound):
		return nil, newInputError(v1alpha1.ReasonObjectNotFound,
			"key %q of %s %q not found in namespace %s: add it, and the message is sent%s",
			ref.Key, kind, ref.Name, namespace, from.Correction(namespace))
	case err != nil:
		return nil, err
	}
	return values[0], nil
}

// findResult returns the entry of a result.
func (r *DelegationReconciler) findResult(
	ctx context.Context, p *pass, ref *v1alpha1.ArtifactReference,
) (entry v1alpha1.ArtifactStatus, _ error) {
	source, err := r.findCompletedSource(ctx, p.delegation, ref.Delegation)
	if err != nil {
		return entry, err
	}
	if source, err = getUncached(ctx, r.Live, source); err != nil {
		return entry, err
	}
	entries := source.Status.Artifacts
	i := slices.IndexFunc(entries, func(e v1alpha1.ArtifactStatus) bool { return e.Name == ref.Name })
	if i < 0 {
		return entry, newInputError(v1alpha1.ReasonInvalidReference,
			"Delegation %s has no result %q. Create this one again with a name from: kubectl delegation artifacts -n %s %[1]s",
			source.Name, ref.Name, source.Namespace)
	}
	return entries[i], nil
}

// findCompletedSource returns the Delegation whose results d takes. Unless it is Completed, the error says what d waits
// for, or why d is rejected.
func (r *DelegationReconciler) findCompletedSource(
	ctx context.Context, d *v1alpha1.Delegation, name string,
) (*v1alpha1.Delegation, error) {
	switch source, err := findDelegation(ctx, r.Client, d.Namespace, name); {
	case err != nil:
		return nil, err
	case source == nil:
		return nil, newInputError(v1alpha1.ReasonObjectNotFound,
			"Delegation %q not found in namespace %s: create it, and the message is sent when it completes", name, d.Namespace)
	case source.UID == d.UID:
		return nil, newInputError(v1alpha1.ReasonInvalidReference, "it takes its own result: name another Delegation")
	case !outbox.IsOver(source):
		return nil, newInputError(v1alpha1.ReasonWaitingForDelegation,
			"the message is sent when Delegation %s completes", name)
	case outbox.CanRetry(source):
		return nil, (*inputError)(outbox.ExplainFailedDependency(source))
	case source.Status.Phase != v1alpha1.PhaseCompleted:
		return nil, newInputError(v1alpha1.ReasonInvalidReference,
			"Delegation %s ended as %s and can't be retried, so it has no results", name, source.Status.Phase)
	default:
		return source, nil
	}
}

// explainResult makes an inputError of a lasting failure to read a result.
func explainResult(namespace string, ref *v1alpha1.ArtifactReference, err error) error {
	if errors.Is(err, results.ErrTruncated) || errors.Is(err, results.ErrChanged) || errors.Is(err, results.ErrLink) ||
		apierrors.IsNotFound(err) {
		return newInputError(v1alpha1.ReasonInvalidReference,
			"result %q of Delegation %s: %v. To do that work a second time: kubectl delegation create -n %s --from %[2]s",
			ref.Name, ref.Delegation, err, namespace)
	}
	return err
}
