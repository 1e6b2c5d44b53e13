// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"reflect"
	"slices"
	"strconv"
	"unique"

	"github.com/google/uuid"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file defines what the cache drops from objects to save memory. Finished Delegations accumulate, because a GitOps
// tool would send the message again if its Delegation were deleted. Also, a tenant can make any object large.
//
// A finished Delegation is stripped as soon as it is record.Done. Only its record.Summary may be read then, and a test
// checks that stripping doesn't change the summary.

// trimObject is the cache's default transform. It drops the metadata that the controllers don't read. No write erases
// that metadata, because a status update ignores metadata and optimistic.Patch sends only differences.
//
// A transform may be called again with an object that is already cached, and that workers are reading. So the
// transforms never modify an object that is already trimmed.
func trimObject(in any) (any, error) {
	o, ok := in.(client.Object)
	if !ok {
		return in, nil
	}
	if o.GetManagedFields() != nil {
		o.SetManagedFields(nil)
	}
	dropUnusedAnnotations(o)
	// Two kinds keep their labels. Those of a Namespace decide which agents it may use, and those of a schedule are
	// copied to its runs.
	if _, isSchedule := o.(*v1alpha1.DelegationSchedule); o.GetNamespace() != "" && !isSchedule {
		dropUnusedLabels(o)
	}
	switch o := o.(type) {
	case *v1alpha1.DelegationSchedule:
		dropLargeTemplate(o)
	case *metav1.PartialObjectMetadata:
		keepVersionAndOwner(o)
	}
	return in, nil
}

// droppedBytesAnnotation exists only in the cache. It marks an object whose large content was dropped. Its value is the
// approximate size of that content in memory.
const droppedBytesAnnotation = "a2a.delegation.dev/dropped-bytes"

// MaxContentBytes is the size above which an object's inline content, or its unused metadata, counts as large.
const MaxContentBytes = 8 << 10

var cachedAnnotations = []string{
	v1alpha1.AttemptAnnotation, v1alpha1.HintAnnotation, v1alpha1.TraceparentAnnotation,
	v1alpha1.ScheduledTimeAnnotation, droppedBytesAnnotation,
}

func dropUnusedAnnotations(o client.Object) int {
	if kept, bytes := keepKeys(o.GetAnnotations(), cachedAnnotations...); bytes > 0 {
		o.SetAnnotations(kept)
		return bytes
	}
	return 0
}

func dropUnusedLabels(o client.Object) int {
	if kept, bytes := keepKeys(o.GetLabels(), v1alpha1.ScheduleLabel); bytes > 0 {
		o.SetLabels(kept)
		return bytes
	}
	return 0
}

// keepKeys returns a map with only the given keys, and the size in bytes of the other entries.
func keepKeys(all map[string]string, keys ...string) (kept map[string]string, otherBytes int) {
	for key, value := range all {
		switch {
		case !slices.Contains(keys, key):
			otherBytes += len(key) + len(value)
		case kept == nil:
			kept = map[string]string{key: value}
		default:
			kept[key] = value
		}
	}
	return kept, otherBytes
}

// TrimDelegation is the cache's transform for Delegations. It reduces a finished Delegation to a stripped copy. From an
// unfinished Delegation it drops the unused metadata, and the content of the message if that is large.
func TrimDelegation(in any) (any, error) {
	d, ok := in.(*v1alpha1.Delegation)
	switch {
	case !ok:
		return in, nil
	case len(d.Spec.Message.Parts) == 0:
		return d, nil // stripped already: the API server requires parts
	case record.IsDone(d):
		return stripFinished(d), nil
	}
	bytes := dropUnusedAnnotations(d) + dropUnusedLabels(d) + dropLargeContent(&d.Spec.Message)
	for _, entry := range d.ManagedFields {
		bytes += entry.Size()
	}
	if d.ManagedFields != nil {
		d.ManagedFields = nil
	}
	if bytes > MaxContentBytes {
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, droppedBytesAnnotation, strconv.Itoa(bytes))
	}
	return d, nil
}

// keepVersionAndOwner trims the metadata of a ConfigMap or Secret. A tenant can make that metadata large, and no
// admission policy of the operator limits it. Of the owner references, the controllers need only the UID of the
// Delegation that owns a result.
func keepVersionAndOwner(o *metav1.PartialObjectMetadata) {
	var owners []metav1.OwnerReference
	if owner := metav1.GetControllerOfNoCopy(o); owner != nil && len(owner.UID) <= len(uuid.Nil.String()) {
		owners = []metav1.OwnerReference{{UID: owner.UID, Controller: owner.Controller}}
	}
	if o.Annotations != nil || o.Finalizers != nil || !reflect.DeepEqual(o.OwnerReferences, owners) {
		o.Annotations, o.Finalizers, o.OwnerReferences = nil, nil, owners
	}
}

// dropLargeTemplate drops the message and the metadata of a schedule's template, if they are large. The schedule's own
// labels count as part of that metadata, because runs inherit them.
func dropLargeTemplate(s *v1alpha1.DelegationSchedule) {
	bytes, metadata := dropLargeContent(&s.Spec.Template.Spec.Message), &s.Spec.Template.Metadata
	_, labels := keepKeys(metadata.Labels)
	_, inherited := keepKeys(s.Labels)
	if _, annotations := keepKeys(metadata.Annotations); inherited+labels+annotations > MaxContentBytes {
		s.Labels, metadata.Labels, metadata.Annotations = nil, nil, nil
		bytes += inherited + labels + annotations
	}
	if bytes > 0 {
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, droppedBytesAnnotation, strconv.Itoa(bytes))
	}
}

// dropLargeContent removes the inline content of a message if it is large, and returns the size that it removed. It
// keeps valueFrom, which an index needs. Building a message fails on a part without content, so a trimmed message is
// never sent by mistake.
func dropLargeContent(m *v1alpha1.MessageTemplate) int {
	bytes := InlineBytes(m)
	if bytes <= MaxContentBytes {
		return 0
	}
	m.Metadata = nil
	for i, part := range m.Parts {
		m.Parts[i] = v1alpha1.Part{ValueFrom: part.ValueFrom}
	}
	return bytes
}

// InlineBytes returns about how much memory the inline content of a message takes when it is built.
func InlineBytes(m *v1alpha1.MessageTemplate) int {
	const decodedPerByte = 8 // decoded JSON consists of maps and interfaces
	countJSON := func(j *apiextensionsv1.JSON) int {
		return decodedPerByte * len(ptr.Deref(j, apiextensionsv1.JSON{}).Raw)
	}
	bytes := countJSON(m.Metadata)
	for _, p := range m.Parts {
		bytes += len(ptr.Deref(p.Text, "")) + len(ptr.Deref(p.URL, "")) + len(p.Raw) + len(p.Filename) + len(p.MediaType) +
			countJSON(p.Data) + countJSON(p.Metadata)
	}
	return bytes
}

// DroppedBytes returns the size in memory of the large content that the cache has dropped from an object, or 0.
func DroppedBytes(o client.Object) int {
	bytes, _ := strconv.ParseUint(o.GetAnnotations()[droppedBytesAnnotation], 10, 30) // a user may have set it too
	return int(bytes)
}

// stripFinished returns the stripped copy of a finished Delegation. The copy has only the fields that its summary and
// the indexes need.
func stripFinished(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	out := &v1alpha1.Delegation{TypeMeta: d.TypeMeta, DecodeError: d.DecodeError}
	out.Namespace, out.Name, out.UID = intern(d.Namespace), d.Name, d.UID
	out.ResourceVersion, out.Generation = d.ResourceVersion, d.Generation
	out.CreationTimestamp, out.DeletionTimestamp = d.CreationTimestamp, d.DeletionTimestamp
	out.OwnerReferences = d.OwnerReferences
	if name, isRun := d.Labels[v1alpha1.ScheduleLabel]; isRun { // a restored run has no owner
		out.Labels = map[string]string{v1alpha1.ScheduleLabel: intern(name)}
	}
	for _, f := range d.Finalizers {
		out.Finalizers = append(out.Finalizers, intern(f))
	}
	if text, ok := d.Annotations[v1alpha1.AttemptAnnotation]; ok && d.Status.Delivery.Retry > 0 {
		out.Annotations = map[string]string{v1alpha1.AttemptAnnotation: text}
	}
	out.Spec.AgentRef.Namespace, out.Spec.AgentRef.Name = intern(d.Spec.AgentRef.Namespace), intern(d.Spec.AgentRef.Name)
	out.Spec.MessageID, out.Spec.ContextID, out.Spec.Attempted = d.Spec.MessageID, d.Spec.ContextID, d.Spec.Attempted
	out.Spec.Continues, out.Spec.Refines = d.Spec.Continues, d.Spec.Refines
	out.Spec.Suspend, out.Spec.Cancel = d.Spec.Suspend, d.Spec.Cancel
	out.Spec.DeletionPolicy = intern(d.Spec.DeletionPolicy)
	out.Spec.TTLSecondsAfterFinished, out.Spec.Author = d.Spec.TTLSecondsAfterFinished, intern(d.Spec.Author)
	out.Spec.Output.TTLSecondsAfterFinished = d.Spec.Output.TTLSecondsAfterFinished
	out.Spec.Output.Store = intern(d.Spec.Output.Store) // a reply may still return results for this job
	out.Status = stripStatus(&d.Status)
	shareEqualIDs(out)
	return out
}

func stripStatus(s *v1alpha1.DelegationStatus) v1alpha1.DelegationStatus {
	out := v1alpha1.DelegationStatus{
		ObservedGeneration: s.ObservedGeneration, Phase: intern(s.Phase), CompletionTime: s.CompletionTime,
		TaskID: s.TaskID, ContextID: s.ContextID, State: intern(s.State),
		Attempts: s.Attempts, RetryHistory: s.RetryHistory, StoredBytes: s.StoredBytes,
		Delivery: v1alpha1.DeliveryStatus{
			State: intern(s.Delivery.State), Retry: s.Delivery.Retry, Session: s.Delivery.Session,
			Resolution: s.Delivery.Resolution, Duplicates: s.Delivery.Duplicates, WaitsFor: intern(s.Delivery.WaitsFor),
		},
	}
	if s.Delivery.Retry > 0 { // if the journal is lost, the id shows how many tasks the job had
		out.Delivery.MessageID = s.Delivery.MessageID
	}
	for _, q := range s.Questions { // a reply Delegation finds out here that the agent has accepted it
		out.Questions = append(out.Questions, v1alpha1.Question{Number: q.Number, Reply: q.Reply})
	}
	return out
}

// shareEqualIDs makes equal ids point to the same bytes. It changes no value and only saves memory.
func shareEqualIDs(d *v1alpha1.Delegation) {
	if d.Spec.MessageID == string(d.UID) {
		d.Spec.MessageID = string(d.UID)
	}
	if d.Status.ContextID == d.Spec.ContextID {
		d.Status.ContextID = d.Spec.ContextID
	}
}

// intern returns a shared copy of a string that many Delegations have.
func intern[S ~string](s S) S { return unique.Make(s).Value() }
