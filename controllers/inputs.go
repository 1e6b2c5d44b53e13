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
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

// This file reads what the parts of a message take from ConfigMaps, Secrets and the results of other Delegations.

// inputError is a problem that the user reads in a condition. Other errors are temporary.
type inputError outbox.Problem

func (e *inputError) Error() string { return e.Message }

func newInputError(reason, format string, args ...any) error {
	e := &inputError{Reason: reason, Message: fmt.Sprintf(format, args...)}
	if reason == v1alpha1.ReasonInputFailed {
		e.Phase = v1alpha1.PhaseRejected
	}
	return e
}

// buildMessage builds the message as it would be sent now, or notes why it can't be built.
func (r *DelegationReconciler) buildMessage(ctx context.Context, p *pass) error {
	built, err := r.readMessage(ctx, p)
	switch input, isInput := errors.AsType[*inputError](err); {
	case err == nil:
		p.body.Digest, p.request = built.Digest, built.Request
	case isInput:
		p.body.Problem = &outbox.Problem{Reason: input.Reason, Phase: input.Phase, Message: err.Error()}
	case errors.Is(err, message.ErrTooLarge), errors.Is(err, message.ErrInvalid):
		p.body.Problem = &outbox.Problem{Reason: "MessageInvalid", Message: err.Error()}
	default:
		return err
	}
	p.agent.recheck = cmp.Or(p.agent.recheck, r.Agents.recheck(p.body.Problem))
	return nil
}

func (r *DelegationReconciler) readMessage(ctx context.Context, p *pass) (*message.Message, error) {
	d := *p.delegation
	d.Spec.Message.Parts = slices.Clone(d.Spec.Message.Parts)
	reader, entries := results.NewReader(r.Live, d.Namespace), map[v1alpha1.ArtifactReference]v1alpha1.ArtifactStatus{}
	for i := range d.Spec.Message.Parts {
		part := &d.Spec.Message.Parts[i]
		if part.ValueFrom == nil || part.ValueFrom.ArtifactRef == nil {
			continue
		}
		entry, err := r.findResult(ctx, p, reader, part.ValueFrom.ArtifactRef)
		if err != nil {
			return nil, fmt.Errorf("spec.message.parts[%d]: %w", i, err)
		}
		entries[*part.ValueFrom.ArtifactRef] = entry
		part.MediaType, part.Filename = cmp.Or(part.MediaType, entry.MediaType), cmp.Or(part.Filename, entry.Name)
		if entry.URL != "" && !entry.Truncated {
			part.URL, part.ValueFrom = &entry.URL, nil
		}
	}
	to := outbox.Address(&d, p.related, p.agent.NamesContexts)
	return message.Build(&d, to, func(v v1alpha1.ValueSource) ([]byte, error) {
		switch {
		case v.ConfigMapKeyRef != nil:
			return r.readKey(ctx, d.Namespace, auth.KindConfigMap, v.ConfigMapKeyRef)
		case v.SecretKeyRef != nil:
			return r.readKey(ctx, d.Namespace, auth.KindSecret, v.SecretKeyRef)
		}
		content, err := reader.Read(ctx, entries[*v.ArtifactRef])
		return content, explainResult(d.Namespace, v.ArtifactRef, err)
	})
}

// readKey reads one key of a ConfigMap or Secret.
func (r *DelegationReconciler) readKey(
	ctx context.Context, namespace, kind string, ref *v1alpha1.KeyReference,
) ([]byte, error) {
	from := auth.Reference{Kind: kind, Name: ref.Name, Keys: []string{ref.Key}}
	values, err := r.Agents.Credentials.Read(ctx, namespace, from)
	switch {
	case errors.Is(err, auth.ErrUnreadable):
		return nil, newInputError("MessageSourceForbidden",
			"%s %q in namespace %s: the operator is not allowed to read it: %s",
			kind, ref.Name, namespace, r.Agents.Credentials.Grant(auth.SecretReaderRole, namespace))
	case errors.Is(err, auth.ErrNotFound):
		return nil, newInputError("MessageSourceNotFound",
			"%s %q not found in namespace %s: create it, and the message is sent%s",
			kind, ref.Name, namespace, from.Creation(namespace))
	case errors.Is(err, auth.ErrKeyNotFound):
		return nil, newInputError("MessageSourceNotFound",
			"key %q of %s %q not found in namespace %s: add it, and the message is sent%s",
			ref.Key, kind, ref.Name, namespace, from.Correction(namespace))
	case err != nil:
		return nil, err
	}
	return values[0], nil
}

// findResult returns the entry of a result, and notes for the journal which try it is from.
func (r *DelegationReconciler) findResult(
	ctx context.Context, p *pass, reader *results.Reader, ref *v1alpha1.ArtifactReference,
) (entry v1alpha1.ArtifactStatus, _ error) {
	try, err := r.findCompletedTry(ctx, p.delegation, ref.Delegation)
	if err != nil {
		return entry, err
	}
	if try, err = r.getUncached(ctx, try); err != nil {
		return entry, err
	}
	entries, err := reader.List(ctx, try.Status.Results)
	if err != nil {
		return entry, explainResult(try.Namespace, ref, err)
	}
	i := slices.IndexFunc(entries, func(e v1alpha1.ArtifactStatus) bool { return e.Name == ref.Name })
	if i < 0 {
		return entry, newInputError(v1alpha1.ReasonInputFailed,
			"Delegation %s has no result %q. Create this one again with a name from: kubectl delegation artifacts -n %s %[1]s",
			try.Name, ref.Name, try.Namespace)
	}
	if p.body.Inputs == nil {
		p.body.Inputs = map[string]string{}
	}
	p.body.Inputs[ref.Delegation] = try.Name
	return entries[i], nil
}

// findCompletedTry returns the try of a source that d's first attempt used, or else the latest one.
func (r *DelegationReconciler) findCompletedTry(
	ctx context.Context, d *v1alpha1.Delegation, source string,
) (*v1alpha1.Delegation, error) {
	original, err := r.find(ctx, d.Namespace, source)
	if err != nil {
		return nil, err
	}
	name, isFixed := source, false
	if attempt, _ := outbox.ReadJournal(d); attempt != nil && attempt.Inputs[source] != "" {
		name, isFixed = attempt.Inputs[source], true
	} else if original != nil {
		name = retry.NameTry(source, original.Status.Retries)
	}
	try, err := r.find(ctx, d.Namespace, name)
	switch {
	case err != nil:
		return nil, err
	case try != nil && try.UID == d.UID:
		return nil, newInputError(v1alpha1.ReasonInputFailed, "it takes its own result: name another Delegation")
	case !isFixed && original != nil && retry.IsPending(original, try), try != nil && !outbox.IsOver(&try.Status):
		return nil, newInputError(v1alpha1.ReasonInputNotReady, "the message is sent when Delegation %s completes", source)
	case try == nil && name != source && !isFixed:
		return nil, newInputError(v1alpha1.ReasonInputFailed, "Delegation %s was deleted. "+retryBoth,
			name, d.Namespace, source)
	case try == nil:
		return nil, newInputError("MessageSourceNotFound",
			"Delegation %q not found in namespace %s: create it, and the message is sent when it completes", name, d.Namespace)
	case try.Status.Phase != v1alpha1.PhaseCompleted:
		return nil, newInputError(v1alpha1.ReasonInputFailed, "Delegation %s ended as %s. "+retryBoth,
			name, try.Status.Phase, d.Namespace, source)
	}
	return try, nil
}

const retryBoth = "To run both again: kubectl delegation retry -n %s %s --with-dependents"

// explainResult makes an inputError of a lasting failure to read a result.
func explainResult(namespace string, ref *v1alpha1.ArtifactReference, err error) error {
	if errors.Is(err, results.ErrTruncated) || errors.Is(err, results.ErrChanged) || errors.Is(err, results.ErrLink) ||
		apierrors.IsNotFound(err) {
		return newInputError(v1alpha1.ReasonInputFailed, "result %q of Delegation %s: %v. "+retryBoth,
			ref.Name, ref.Delegation, err, namespace, ref.Delegation)
	}
	return err
}
