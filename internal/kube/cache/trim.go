// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"reflect"
	"slices"
	"strconv"

	"github.com/google/uuid"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/retention"
)

// This file has the cache's transforms. A transform may be called again with an object that is already cached, and
// that workers are reading. So it must not write to an object that is already trimmed, not even the same value.

const (
	// MaxContentBytes is the size above which an object's inline content, or its unused metadata, counts as large.
	MaxContentBytes = 8 << 10

	// droppedBytesAnnotation exists only in the cache. It marks an object whose large content was dropped, and holds
	// the approximate size of that content in memory.
	droppedBytesAnnotation = "a2a.delegation.dev/dropped-bytes"
	// droppedBytesBits caps the parsed value of that annotation, because a user can set it too.
	droppedBytesBits = 30
	// restoredAnnotation exists only in the cache. It stands for the dropped metadata that shows a restore.
	restoredAnnotation = "a2a.delegation.dev/restored"

	// decodedJSONFactor estimates how much JSON grows when it is decoded into maps and interfaces.
	decodedJSONFactor = 8
)

// cachedAnnotations are the annotations that the controllers read.
var cachedAnnotations = []string{
	v1alpha1.JournalAnnotation,
	v1alpha1.HintAnnotation,
	v1alpha1.TraceparentAnnotation,
	v1alpha1.ScheduledTimeAnnotation,
	droppedBytesAnnotation,
	restoredAnnotation,
}

// TrimDelegation is the transform for Delegations. It replaces a finished Delegation with a stripped copy. It trims an
// unfinished one in place, dropping the unused metadata and any large message content.
func TrimDelegation(in any) (any, error) {
	d, ok := in.(*v1alpha1.Delegation)
	if !ok {
		return in, nil
	}
	if len(d.Spec.Message.Parts) == 0 {
		// The API server requires parts, so this Delegation is already stripped. Stripping any other again is harmless.
		return d, nil
	}
	if record.IsDone(d) {
		return stripFinished(d), nil
	}

	if retention.IsRestored(d) {
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, restoredAnnotation, "true")
	}

	dropped := dropUnusedAnnotations(d)
	dropped += dropUnusedLabels(d)
	dropped += dropLargeContent(&d.Spec.JobSpec)
	dropped += dropLargeExpectation(&d.Spec.JobSpec)

	for _, entry := range d.ManagedFields {
		dropped += entry.Size()
	}
	if d.ManagedFields != nil {
		d.ManagedFields = nil
	}

	if dropped > MaxContentBytes {
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, droppedBytesAnnotation, strconv.Itoa(dropped))
	}
	return d, nil
}

// trimObject is the transform for all other kinds. It drops the metadata that the controllers don't read. No write
// erases that metadata, because a status update ignores metadata and a patch sends only differences.
func trimObject(in any) (any, error) {
	obj, ok := in.(client.Object)
	if !ok {
		return in, nil
	}

	if obj.GetManagedFields() != nil {
		obj.SetManagedFields(nil)
	}
	dropUnusedAnnotations(obj)

	// Two kinds keep their labels. A Namespace's labels decide which agents it may use, and a schedule's labels are
	// copied to its runs.
	_, isSchedule := obj.(*v1alpha1.DelegationSchedule)
	if obj.GetNamespace() != "" && !isSchedule {
		dropUnusedLabels(obj)
	}

	switch obj := obj.(type) {
	case *v1alpha1.DelegationSchedule:
		dropLargeTemplate(obj)
	case *v1alpha1.DelegationReceipt:
		keepIndexedFields(obj)
	case *metav1.PartialObjectMetadata:
		keepVersionAndOwner(obj)
	}
	return in, nil
}

// dropUnusedAnnotations keeps only cachedAnnotations, and returns the number of bytes dropped.
func dropUnusedAnnotations(obj client.Object) int {
	kept, dropped := keepKeys(obj.GetAnnotations(), cachedAnnotations...)
	if dropped > 0 {
		obj.SetAnnotations(kept)
	}
	return dropped
}

// dropUnusedLabels keeps only the schedule label, and returns the number of bytes dropped.
func dropUnusedLabels(obj client.Object) int {
	kept, dropped := keepKeys(obj.GetLabels(), v1alpha1.ScheduleLabel)
	if dropped > 0 {
		obj.SetLabels(kept)
	}
	return dropped
}

// keepKeys returns a map with only the given keys, and the size in bytes of the other entries.
func keepKeys(all map[string]string, keys ...string) (kept map[string]string, otherBytes int) {
	for key, value := range all {
		if !slices.Contains(keys, key) {
			otherBytes += len(key) + len(value)
			continue
		}

		if kept == nil {
			kept = map[string]string{}
		}
		kept[key] = value
	}

	return kept, otherBytes
}

// keepVersionAndOwner trims the metadata of a ConfigMap or Secret. A tenant can make that metadata large, and no
// admission policy of the operator limits it. Of the owner references, the controllers need only the UID of the
// Delegation that owns a result.
func keepVersionAndOwner(obj *metav1.PartialObjectMetadata) {
	var owners []metav1.OwnerReference
	owner := metav1.GetControllerOfNoCopy(obj)
	if owner != nil && len(owner.UID) <= len(uuid.Nil.String()) {
		owners = []metav1.OwnerReference{{UID: owner.UID, Controller: owner.Controller}}
	}

	alreadyTrimmed := obj.Annotations == nil && obj.Finalizers == nil && reflect.DeepEqual(obj.OwnerReferences, owners)
	if alreadyTrimmed {
		return
	}

	obj.Annotations = nil
	obj.Finalizers = nil
	obj.OwnerReferences = owners
}

// dropLargeTemplate drops the message and the metadata of a schedule's template, if they are large. The schedule's own
// labels count as part of that metadata, because runs inherit them.
func dropLargeTemplate(sched *v1alpha1.DelegationSchedule) {
	dropped := dropLargeContent(&sched.Spec.Template.Spec)
	dropped += dropLargeExpectation(&sched.Spec.Template.Spec)

	metadata := &sched.Spec.Template.Metadata
	metadataBytes := mapBytes(sched.Labels) + mapBytes(metadata.Labels) + mapBytes(metadata.Annotations)
	if metadataBytes > MaxContentBytes {
		sched.Labels = nil
		metadata.Labels = nil
		metadata.Annotations = nil
		dropped += metadataBytes
	}

	if dropped > 0 {
		metav1.SetMetaDataAnnotation(&sched.ObjectMeta, droppedBytesAnnotation, strconv.Itoa(dropped))
	}
}

// dropLargeContent removes the inline content of a spec if it is large, and returns the size that it removed. It
// keeps valueFrom, which an index needs. Building a message fails on a part without content, so a trimmed message is
// never sent by mistake.
func dropLargeContent(spec *v1alpha1.JobSpec) int {
	size := InlineBytes(spec)
	if size <= MaxContentBytes {
		return 0
	}

	spec.RequestMetadata = nil
	spec.Message.Metadata = nil
	for i, part := range spec.Message.Parts {
		spec.Message.Parts[i] = v1alpha1.Part{ValueFrom: part.ValueFrom}
	}
	return size
}

// dropLargeExpectation empties an expectation that exceeds its limit, and returns the size that it removed. It stays
// set, so that the job never counts as one without an expectation.
func dropLargeExpectation(spec *v1alpha1.JobSpec) int {
	size := expect.Size(spec.Expect)
	if size <= expect.MaxBytes {
		return 0
	}

	spec.Expect = &v1alpha1.Expectation{}
	return size
}

// DroppedBytes returns the in-memory size of the large content that the cache has dropped from an object, or 0.
func DroppedBytes(obj client.Object) int {
	size, _ := strconv.ParseUint(obj.GetAnnotations()[droppedBytesAnnotation], 10, droppedBytesBits)
	return int(size)
}

// IsRestored is like [retention.IsRestored] for an unfinished Delegation that the cache may have trimmed.
func IsRestored(d *v1alpha1.Delegation) bool {
	return d.Annotations[restoredAnnotation] != "" || retention.IsRestored(d)
}

// InlineBytes estimates how much memory the inline content of a spec takes once the message is built.
func InlineBytes(spec *v1alpha1.JobSpec) int {
	size := decodedBytes(spec.RequestMetadata) + decodedBytes(spec.Message.Metadata)
	for _, part := range spec.Message.Parts {
		size += len(ptr.Deref(part.Text, "")) + len(ptr.Deref(part.URL, "")) + len(part.Raw)
		size += len(part.Filename) + len(part.MediaType)
		size += decodedBytes(part.Data) + decodedBytes(part.Metadata)
	}
	return size
}

func decodedBytes(value *apiextensionsv1.JSON) int {
	if value == nil {
		return 0
	}
	return decodedJSONFactor * len(value.Raw)
}

func mapBytes(entries map[string]string) int {
	size := 0
	for key, value := range entries {
		size += len(key) + len(value)
	}
	return size
}
