// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// This file reads the inputs of a Delegation's message, and builds the message.

// builtMessage is a message that is ready to be sent. It is kept for one reconcile.
type builtMessage struct {
	// uid and envelope identify the Delegation and the ids for which the message was built.
	uid      types.UID
	envelope record.Envelope
	body     outbox.Body
	// request is nil if the message can't be built, and after its memory was released.
	request *a2a.SendMessageRequest
	bytes   int
}

// findMessage returns the message that this reconcile has built. It returns nil if there is none, or if the message's
// ids have changed since it was built.
func (rc *reconciliation) findMessage() *builtMessage {
	m := rc.message
	if m == nil || m.uid != rc.delegation.UID ||
		!reflect.DeepEqual(m.envelope, rc.address()) {
		return nil
	}
	return m
}

// address returns the envelope of the message.
func (rc *reconciliation) address() record.Envelope {
	return record.Read(rc.delegation).Address(rc.related.Targets, rc.agent.ChoosesContextIDs)
}

// describeBody returns what outbox.Next needs to know about the message.
func (rc *reconciliation) describeBody() outbox.Body {
	switch m := rc.findMessage(); {
	case m != nil:
		return m.body
	case rc.memory.findUnwrittenResponse() != nil:
		return *rc.memory.sentBody
	}
	return outbox.Body{IsMissing: true}
}

// buildBeforeSending replaces a SendMessage step by BuildMessage if the reconcile has only the message's digests, and
// no request to send. It returns any other step unchanged.
func (rc *reconciliation) buildBeforeSending(step outbox.Step) outbox.Step {
	if c, ok := step.(outbox.Call); ok && c.Operation == wire.SendMessage {
		if m := rc.findMessage(); m == nil || m.request == nil {
			return outbox.BuildMessage{Until: c.Until}
		}
	}
	return step
}

// releaseSlot releases the slot at the agent. It also drops a large request, whose memory was reserved with the slot.
func (r *Reconciler) releaseSlot(rc *reconciliation) {
	r.Agents.ReleaseSlot(rc.name)
	if rc.message != nil && rc.message.bytes > agentpool.FreeMessageBytes {
		rc.message.request = nil
	}
}

// estimateMessageBytes returns an upper limit for the memory that a message takes, without reading its inputs.
func (r *Reconciler) estimateMessageBytes(d *v1alpha1.Delegation) int {
	const objectBytes = 1 << 20
	inputs, resultBytes := 0, 4<<20
	if r.Bucket != nil {
		resultBytes = message.MaxBytes
	}
	for _, part := range d.Spec.Message.Parts {
		switch {
		case part.ValueFrom == nil:
		case part.ValueFrom.ArtifactRef != nil:
			inputs += resultBytes
		default:
			inputs += objectBytes
		}
	}
	return cache.DroppedBytes(d) + cache.InlineBytes(&d.Spec.Message) + min(inputs, message.MaxBytes)
}

// inputError is a problem with an input that is reported to the user in a condition. Any other error from reading an
// input is temporary, and fails the reconcile.
type inputError record.Report

func (e *inputError) Error() string { return e.Message }

func newInputError(reason v1alpha1.Reason, format string, args ...any) error {
	e := &inputError{Reason: reason, Message: fmt.Sprintf(format, args...)}
	if reason.Class() == v1alpha1.ClassFailed {
		e.Phase = v1alpha1.PhaseRejected
	}
	return e
}

// buildMessage builds the message from its current inputs, or records in the message's body why it can't be built. The
// caller must hold a slot for estimateMessageBytes. buildMessage releases the bytes that the message doesn't need.
func (r *Reconciler) buildMessage(ctx context.Context, rc *reconciliation) error {
	d, err := cache.GetComplete(ctx, r.APIReader, rc.delegation)
	if err != nil {
		return err
	}
	rc.delegation, rc.message = d, nil
	m := &builtMessage{uid: d.UID, envelope: rc.address()}
	m.body.Content.Message = message.DigestSpec(d)
	inputs := inputReader{
		r: r, d: d, results: results.NewReader(r.APIReader, r.Bucket, d.Namespace),
		keys: map[string]auth.Object{}, sources: map[string]*v1alpha1.DelegationStatus{},
	}
	built, err := message.Build(d, m.envelope, func(from v1alpha1.ValueSource) (message.Value, error) {
		return inputs.read(ctx, from)
	})
	if err == nil && r.Bucket == nil && rc.isConfidential() {
		err = newInputError(v1alpha1.ReasonInvalidSpec, "spec.output.store is Bucket, but %v. Then the message is sent",
			results.ErrNoBucket)
	}
	switch input, isInput := errors.AsType[*inputError](err); {
	case err == nil:
		m.body.Digest, m.body.Content, m.request = built.Digest, built.Content, built.Request
		m.body.Inputs = built.Inputs
		m.bytes = cache.InlineBytes(&d.Spec.Message) + built.InputBytes
	case isInput:
		m.body.Problem = &record.Report{Reason: input.Reason, Phase: input.Phase, Message: err.Error()}
	case errors.Is(err, message.ErrTooLarge), errors.Is(err, message.ErrInvalid):
		m.body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec, Message: err.Error()}
	default:
		return err
	}
	r.Agents.ShrinkSlot(rc.name, m.bytes)
	rc.message = m
	return nil
}

// inputReader reads the inputs of one message. It reads each object once.
type inputReader struct {
	r       *Reconciler
	d       *v1alpha1.Delegation
	results *results.Reader
	// resultBytes is the total size of the results that have been read.
	resultBytes int64
	// keys has the values that the message takes from the ConfigMaps and Secrets that were read, by kind/name.
	keys map[string]auth.Object
	// sources has the results of the Delegations that were read, by name.
	sources map[string]*v1alpha1.DelegationStatus
}

func (in *inputReader) read(ctx context.Context, from v1alpha1.ValueSource) (message.Value, error) {
	switch {
	case from.ConfigMapKeyRef != nil:
		return in.readKey(ctx, auth.KindConfigMap, from.ConfigMapKeyRef)
	case from.SecretKeyRef != nil:
		return in.readKey(ctx, auth.KindSecret, from.SecretKeyRef)
	}
	return in.readResult(ctx, from.ArtifactRef)
}

// readResult reads a result of another Delegation. A link is passed on as it is.
func (in *inputReader) readResult(ctx context.Context, ref *v1alpha1.ArtifactReference) (message.Value, error) {
	entry, err := in.findResult(ctx, ref)
	if err != nil {
		return message.Value{}, err
	}
	if entry.Truncated { // doing the work again wouldn't help: the next result is as large
		return message.Value{}, newInputError(v1alpha1.ReasonRejected,
			"%s of Delegation %s: %v. Put it into object storage, and create this Delegation again with a url part. "+
				"To see the cause, and how to get the result: kubectl delegation artifacts -n %s %[2]s",
			nameResult(ref), ref.Delegation, results.ErrTruncated, in.d.Namespace)
	}
	v := message.Value{MediaType: entry.MediaType, Filename: ref.Name}
	if entry.URL != "" {
		v.URL = entry.URL
		return v, nil
	}
	if in.resultBytes += max(entry.Size, 0); entry.Location != "" && in.resultBytes > message.MaxBytes {
		return v, fmt.Errorf("%w: the %s of Delegation %s has %d bytes, and a message may have %d in all; "+
			"send a url part with a link to %s instead", message.ErrTooLarge, nameResult(ref), ref.Delegation, entry.Size,
			message.MaxBytes, entry.Location)
	}
	v.Content, err = in.results.Read(ctx, entry)
	return v, explainReadError(in.d.Namespace, ref, err)
}

// readKey returns one key of a ConfigMap or Secret.
func (in *inputReader) readKey(ctx context.Context, kind string, ref *v1alpha1.KeyReference) (message.Value, error) {
	namespace, keeper := in.d.Namespace, in.r.Agents.Credentials
	from := auth.Reference{Kind: kind, Name: ref.Name, Keys: []string{ref.Key}}
	object, err := in.readObject(ctx, kind, ref.Name)
	content, hasKey := object.Values[ref.Key]
	switch {
	case errors.Is(err, auth.ErrUnreadable):
		err = newInputError(v1alpha1.ReasonAccessDenied,
			"%s %q in namespace %s: the operator is not allowed to read it: %s",
			kind, ref.Name, namespace, keeper.Grant(auth.SecretReaderRole, namespace))
	case errors.Is(err, auth.ErrNotFound):
		err = newInputError(v1alpha1.ReasonObjectNotFound,
			"%s %q not found in namespace %s: create it, and the message is sent%s",
			kind, ref.Name, namespace, from.Creation(namespace))
	case err == nil && kind == auth.KindSecret && object.HasServiceAccountToken(ref.Key):
		err = newInputError(v1alpha1.ReasonRejected,
			"Secret %q in namespace %s: %v. Create the Delegation again with another Secret in valueFrom.secretKeyRef",
			ref.Name, namespace, auth.ErrServiceAccountToken)
	case err == nil && !hasKey:
		err = newInputError(v1alpha1.ReasonObjectNotFound,
			"key %q of %s %q not found in namespace %s: add it, and the message is sent%s",
			ref.Key, kind, ref.Name, namespace, from.Correction(namespace))
	}
	return message.Value{Content: content, DigestKey: []byte(object.SecretUID)}, err
}

// readObject returns the keys of a ConfigMap or Secret that any part names. It drops the others, which may be large.
func (in *inputReader) readObject(ctx context.Context, kind, name string) (auth.Object, error) {
	if object, isRead := in.keys[kind+"/"+name]; isRead {
		return object, nil
	}
	object, err := in.r.Agents.Credentials.ReadAll(ctx, in.d.Namespace, kind, name)
	if err != nil {
		return object, err
	}
	maps.DeleteFunc(object.Values, func(key string, _ []byte) bool {
		return !slices.ContainsFunc(in.d.Spec.Message.Parts, func(part v1alpha1.Part) bool {
			from := ptr.Deref(part.ValueFrom, v1alpha1.ValueSource{})
			return ptr.Equal(cmp.Or(from.ConfigMapKeyRef, from.SecretKeyRef), &v1alpha1.KeyReference{Name: name, Key: key})
		})
	})
	object.Values = maps.Collect(maps.All(object.Values)) // the old map keeps room for all keys
	in.keys[kind+"/"+name] = object
	return object, nil
}

// findResult returns the status entry of the result that ref names.
func (in *inputReader) findResult(
	ctx context.Context, ref *v1alpha1.ArtifactReference,
) (entry v1alpha1.ArtifactStatus, _ error) {
	if in.sources[ref.Delegation] == nil {
		source, err := in.r.findCompletedSource(ctx, in.d, ref.Delegation)
		if err == nil {
			source, err = cache.GetComplete(ctx, in.r.APIReader, source)
		}
		if err != nil {
			return entry, err
		}
		in.sources[ref.Delegation] = &v1alpha1.DelegationStatus{Result: source.Status.Result, Results: source.Status.Results}
	}
	source := in.sources[ref.Delegation]
	if found := source.FindArtifact(ref.Name); found != nil {
		return *found, nil
	}
	if omitted := source.OmittedArtifacts; omitted != nil && len(source.Artifacts) == 0 {
		return entry, explainMissingResult(in.d.Namespace, ref, omitted.Message)
	}
	return entry, newInputError(v1alpha1.ReasonRejected,
		"Delegation %s has no %s. Create this one again with a name from: kubectl delegation artifacts -n %s %[1]s",
		ref.Delegation, nameResult(ref), in.d.Namespace)
}

func nameResult(ref *v1alpha1.ArtifactReference) string {
	if ref.Name == "" {
		return "main result"
	}
	return fmt.Sprintf("result %q", ref.Name)
}

// findCompletedSource returns the Delegation whose results d takes. Unless it is Completed, the error says what d waits
// for, or why d is rejected.
func (r *Reconciler) findCompletedSource(
	ctx context.Context, d *v1alpha1.Delegation, name string,
) (*v1alpha1.Delegation, error) {
	switch source, err := cache.GetDelegation(ctx, r.Client, d.Namespace, name); {
	case err != nil:
		return nil, err
	case source == nil, source.DeletionTimestamp != nil:
		return nil, newInputError(v1alpha1.ReasonObjectNotFound,
			"Delegation %q not found in namespace %s: create it, and the message is sent when it completes", name, d.Namespace)
	case source.UID == d.UID:
		return nil, newInputError(v1alpha1.ReasonRejected, "it takes its own result: name another Delegation")
	case !record.IsFinished(source):
		return nil, newInputError(v1alpha1.ReasonWaitingForDelegation,
			"the message is sent when Delegation %s completes", name)
	case record.CanRetry(source):
		return nil, (*inputError)(outbox.ExplainFailedDependency(record.Summarize(source)))
	case source.Status.Phase != v1alpha1.PhaseCompleted:
		return nil, newInputError(v1alpha1.ReasonRejected,
			"Delegation %s ended as %s and can't be retried, so it has no results", name, source.Status.Phase)
	default:
		return source, nil
	}
}

// bucketRecheckInterval returns how soon to build a message again that waits for the bucket, and zero for any other
// message. No watch event announces that the bucket is available again.
func bucketRecheckInterval(problem *record.Report) time.Duration {
	if problem == nil || problem.Reason != v1alpha1.ReasonResultsNotStored {
		return 0
	}
	return 10 * time.Second
}

// explainReadError converts an error from reading a result into an inputError, unless it is a temporary error of the
// API server.
func explainReadError(namespace string, ref *v1alpha1.ArtifactReference, err error) error {
	if errors.Is(err, results.ErrBucket) || errors.Is(err, results.ErrNoBucket) {
		return newInputError(v1alpha1.ReasonResultsNotStored,
			"%s of Delegation %s can't be read: %v. When that is corrected, the message is sent",
			nameResult(ref), ref.Delegation, err)
	}
	if apierrors.IsNotFound(err) { // a restore may bring the ConfigMap later
		return newInputError(v1alpha1.ReasonObjectNotFound,
			"%s of Delegation %s: %v. Restore it, and the message is sent", nameResult(ref), ref.Delegation, err)
	}
	if errors.Is(err, results.ErrChanged) || errors.Is(err, results.ErrExpired) {
		return explainMissingResult(namespace, ref, err.Error())
	}
	return err
}

// explainMissingResult rejects a message whose input is gone for good.
func explainMissingResult(namespace string, ref *v1alpha1.ArtifactReference, why string) error {
	return newInputError(v1alpha1.ReasonRejected,
		"%s of Delegation %s: %s. To do that work a second time: kubectl delegation create -n %s NAME --from %[2]s",
		nameResult(ref), ref.Delegation, why, namespace)
}
