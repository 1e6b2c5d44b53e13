// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file reads all that a decision about a Delegation needs: its agent, related Delegations, and its message.

// scope is what a pass knows.
type scope struct {
	// loaded is when this was read.
	loaded     time.Time
	delegation *v1alpha1.Delegation
	// isStripped says that delegation is the cache's stripped copy. It may be patched, but not updated.
	isStripped bool
	agent      agentView
	related    outbox.Related
	// body and request are the message as it would be sent now. They aren't needed for an accepted message.
	body    outbox.Body
	request *a2a.SendMessageRequest
	memory  *memory
}

// load replaces the scope of a pass. If the Delegation doesn't exist, the scope is empty and the error is NotFound.
func (r *DelegationReconciler) load(ctx context.Context, p *pass) error {
	d, loaded := &v1alpha1.Delegation{}, r.Clock.Now()
	if err := r.Client.Get(ctx, p.name, d); err != nil {
		if apierrors.IsNotFound(err) {
			r.forget(p.name)
			p.scope = scope{}
		}
		return err
	}
	p.scope = scope{loaded: loaded, delegation: d, isStripped: needsNoAgent(d), memory: r.remember(p.name, d.UID)}
	p.memory.forgetEarlierRetry(d)
	if d.DeletionTimestamp != nil && p.memory.deletionSeen.IsZero() {
		p.memory.deletionSeen = loaded
	}
	if err := r.loadSurroundings(ctx, p); err != nil || p.isStripped || d.Status.TaskID != "" {
		return err
	}
	return r.buildMessage(ctx, p)
}

// loadSurroundings reads the agent and the related Delegations.
func (r *DelegationReconciler) loadSurroundings(ctx context.Context, p *pass) (err error) {
	d := p.delegation
	if !needsNoAgent(d) {
		if p.agent, err = r.Agents.view(ctx, d); err != nil {
			return err
		}
		if p.related, err = r.relate(ctx, d, p.agent.Endpoint); err != nil {
			return err
		}
	}
	if d.Spec.TTLSecondsAfterFinished != nil {
		p.related.HasDependents, err = hasDependents(ctx, r.Client, d)
	}
	return err
}

// hasDependents reports whether an unfinished Delegation refines d, or takes its results.
func hasDependents(ctx context.Context, c client.Reader, d *v1alpha1.Delegation) (bool, error) {
	refining, err := listCached(ctx, c, d.Namespace, byRefines, d.Name)
	if err != nil {
		return false, err
	}
	reading, err := listCached(ctx, c, d.Namespace, bySource, "Delegation/"+d.Name)
	return len(refining)+len(reading) > 0, err
}

// relate reads the Delegations that d depends on.
func (r *DelegationReconciler) relate(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) (out outbox.Related, err error) {
	job := d
	if d.Spec.Continues != nil {
		if job, err = findDelegation(ctx, r.Client, d.Namespace, d.Spec.Continues.Name); err != nil {
			return out, err
		}
		out.Job = job
		if out.Replies, err = listReplies(ctx, r.Client, d.Namespace, d.Spec.Continues.Name); err != nil {
			return out, err
		}
	}
	if out.Replier, err = findReplier(ctx, r.Client, job); err != nil {
		return out, err
	}
	if d.Status.TaskID != "" {
		if d.DeletionTimestamp != nil {
			out.SameTask, err = r.findSameTask(ctx, d, endpoint)
		}
		return out, err
	}
	out.Refined = make([]*v1alpha1.Delegation, len(d.Spec.Refines))
	for i, ref := range d.Spec.Refines {
		if out.Refined[i], err = findDelegation(ctx, r.Client, d.Namespace, ref.Name); err != nil {
			return out, err
		}
	}
	if endpoint == "" {
		return out, nil
	}
	if out.SameMessage, err = r.findSameMessage(ctx, d, endpoint); err != nil {
		return out, err
	}
	if d.Spec.ContextID != "" && !d.UsesForeignAgent() { // all other contextIds derive from the namespace
		out.SameContext, err = r.findSameContext(ctx, d, endpoint)
	}
	return out, err
}

// findReplier returns the reply that has the latest claim on a question of the job; nil if there is none, or if the
// agent has accepted it.
func findReplier(ctx context.Context, c client.Reader, job *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	if job == nil {
		return nil, nil
	}
	claim := outbox.FindClaim(job)
	if claim == nil || claim.Time != nil {
		return nil, nil
	}
	replier, err := findDelegation(ctx, c, job.Namespace, claim.Name)
	if replier == nil || replier.UID != claim.UID {
		return nil, err
	}
	return replier, nil
}

// listReplies lists the unfinished replies to a job.
func listReplies(ctx context.Context, c client.Reader, namespace, job string) ([]*v1alpha1.Delegation, error) {
	listed, err := listCached(ctx, c, namespace, byContinues, job)
	replies := make([]*v1alpha1.Delegation, len(listed))
	for i := range listed {
		replies[i] = &listed[i]
	}
	return replies, err
}

// findSameTask lists the other Delegations of the namespace that have the task of a deleted one.
func (r *DelegationReconciler) findSameTask(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	return r.findAtEndpoint(ctx, endpoint, byTask, d.Status.TaskID, func(other *v1alpha1.Delegation) bool {
		return other.UID != d.UID && other.Namespace == d.Namespace && other.Status.TaskID == d.Status.TaskID
	})
}

// findSameMessage lists the other Delegations to an endpoint whose messageId is that of d, or will be.
func (r *DelegationReconciler) findSameMessage(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	id := outbox.MessageID(d)
	return r.findAtEndpoint(ctx, endpoint, byMessageID, id, func(other *v1alpha1.Delegation) bool {
		return other.UID != d.UID && outbox.MessageID(other) == id
	})
}

// findSameContext lists the Delegations of other namespaces that send d's spec.contextId to an endpoint.
func (r *DelegationReconciler) findSameContext(
	ctx context.Context, d *v1alpha1.Delegation, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	return r.findAtEndpoint(ctx, endpoint, byContextID, d.Spec.ContextID, func(other *v1alpha1.Delegation) bool {
		return other.Namespace != d.Namespace && !other.UsesForeignAgent() && other.Spec.ContextID == d.Spec.ContextID
	})
}

// findAtEndpoint lists the matching Delegations to an endpoint under a key of an index. The list doesn't wait for this
// process's writes, or every new Delegation would wait for all of them. So it reads each match again, which does wait.
func (r *DelegationReconciler) findAtEndpoint(
	ctx context.Context, endpoint, index, key string, matches func(*v1alpha1.Delegation) bool,
) ([]*v1alpha1.Delegation, error) {
	listed, err := listCached(ctx, r.Client, metav1.NamespaceAll, index, key)
	if err != nil {
		return nil, err
	}
	var out []*v1alpha1.Delegation
	for i := range listed {
		if !matches(&listed[i]) {
			continue
		}
		if leadsThere, err := r.Agents.leadsTo(ctx, &listed[i], endpoint); err != nil {
			return nil, err
		} else if !leadsThere {
			continue
		}
		other, err := findDelegation(ctx, r.Client, listed[i].Namespace, listed[i].Name)
		if err != nil {
			return nil, err
		}
		if other != nil && matches(other) {
			out = append(out, other)
		}
	}
	return out, nil
}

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
