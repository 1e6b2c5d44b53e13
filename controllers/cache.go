// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unique"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/internal/streamlist"
)

// This file says what the cache holds, and how to read and write through it.
// Finished Delegations pile up, since they keep GitOps from sending again. And a tenant can make any object large.

// The indexes of the cache.
const (
	// Finished Delegations aren't in these, since they no longer depend on these objects.
	byAgent        = "spec.agentRef"
	byForeignAgent = "spec.agentRef.namespace"
	bySource       = "spec.message.parts.valueFrom"
	byTask         = "status.taskId"
	byContinues    = "spec.continues.name"
	byRefines      = "spec.refines.name"
	// Finished Delegations are in these: they keep their ids and their owner.
	byMessageID  = "spec.messageId"
	byContextID  = "spec.contextId"
	byDuplicates = "status.delivery.duplicates"
	byUID        = "metadata.uid"

	// This one lists RemoteAgents by the objects that hold their credentials.
	byCredentials = "credentials"

	// foreign is the key in byForeignAgent of each Delegation whose RemoteAgent is in another namespace.
	foreign = "foreign"
)

// needsNoAgent reports whether a Delegation needs neither its agent nor its message any more.
func needsNoAgent(d *v1alpha1.Delegation) bool { return outbox.IsSettled(d) }

// needsNoPass reports whether a Delegation needs nothing until somebody changes it.
func needsNoPass(d *v1alpha1.Delegation) bool {
	return needsNoAgent(d) && d.DeletionTimestamp == nil && d.Spec.TTLSecondsAfterFinished == nil &&
		d.Status.ObservedGeneration == d.Generation
}

// delegationIndexes returns the key function of each index of Delegations.
func delegationIndexes() map[string]func(*v1alpha1.Delegation) []string {
	type object = *v1alpha1.Delegation
	return map[string]func(object) []string{
		byAgent:        skipFinished(func(d object) []string { return listIfSet(d.AgentKey().String()) }),
		byForeignAgent: skipFinished(func(d object) []string { return listIf(d.UsesForeignAgent(), foreign) }),
		bySource:       skipFinished(listSources),
		byTask:         skipFinished(func(d object) []string { return listIfSet(d.Status.TaskID) }),
		byMessageID:    func(d object) []string { return []string{outbox.MessageID(d)} },
		byRefines:      skipFinished(listRefined),
		byDuplicates: func(d object) []string {
			return listIf(len(d.Status.Delivery.Duplicates) > 0, d.AgentKey().String())
		},
		byContinues: skipFinished(func(d object) []string {
			return listIfSet(ptr.Deref(d.Spec.Continues, v1alpha1.QuestionReference{}).Name)
		}),
		bySchedule: func(d object) []string { return listIfSet(schedule.FindScheduleName(d)) },
		// An entry takes as much memory as a stripped Delegation. So a UID that byMessageID finds gets none.
		byUID:       func(d object) []string { return listIf(outbox.MessageID(d) != string(d.UID), string(d.UID)) },
		byContextID: func(d object) []string { return listIfSet(d.Spec.ContextID) },
	}
}

// indexDelegations registers the indexes of Delegations.
func indexDelegations(mgr ctrl.Manager) error {
	indexer := mgr.GetFieldIndexer()
	for field, keys := range delegationIndexes() {
		extract := func(o client.Object) []string { return keys(o.(*v1alpha1.Delegation)) }
		if err := indexer.IndexField(context.Background(), &v1alpha1.Delegation{}, field, extract); err != nil {
			return err
		}
	}
	return nil
}

func skipFinished(values func(*v1alpha1.Delegation) []string) func(*v1alpha1.Delegation) []string {
	return func(d *v1alpha1.Delegation) []string {
		if needsNoAgent(d) {
			return nil
		}
		return values(d)
	}
}

func listIfSet(key string) []string { return listIf(key != "", key) }

func listIf(isIndexed bool, key string) []string {
	if !isIndexed {
		return nil
	}
	return []string{key}
}

func listRefined(d *v1alpha1.Delegation) []string {
	var names []string
	for _, ref := range d.Spec.Refines {
		names = append(names, ref.Name)
	}
	return names
}

// listSources lists the objects that a message takes content from, as kind/name.
func listSources(d *v1alpha1.Delegation) []string {
	var names []string
	for _, p := range d.Spec.Message.Parts {
		switch from := p.ValueFrom; {
		case from == nil:
		case from.ConfigMapKeyRef != nil:
			names = append(names, auth.KindConfigMap+"/"+from.ConfigMapKeyRef.Name)
		case from.SecretKeyRef != nil:
			names = append(names, auth.KindSecret+"/"+from.SecretKeyRef.Name)
		case from.ArtifactRef != nil:
			names = append(names, "Delegation/"+from.ArtifactRef.Delegation)
		}
	}
	return names
}

// CacheOptions configures the controllers' cache for some namespaces, or for all if none is given. The cache holds
// stripped copies of finished Delegations, and lacks large content; see getUncached.
func CacheOptions(namespaces []string) cache.Options {
	byName := map[string]cache.Config{}
	for _, namespace := range namespaces {
		byName[namespace] = cache.Config{}
	}
	return cache.Options{
		DefaultNamespaces: byName,
		DefaultTransform:  trim,
		NewInformer:       newInformer,
		ByObject: map[client.Object]cache.ByObject{
			&v1alpha1.Delegation{}:         {Transform: trimDelegation},
			&v1alpha1.DelegationSchedule{}: {Transform: trimSchedule},
		},
	}
}

// newInformer decodes and trims Delegations while their list arrives. The list may be very long, and nothing is sent
// before it is complete. The client has to be prepared with streamlist.Wrap.
func newInformer(
	lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
) toolscache.SharedIndexInformer {
	if _, ok := example.(*v1alpha1.Delegation); ok {
		return streamlist.NewInformer(lw, example, resync, indexers, decodeDelegation)
	}
	return toolscache.NewSharedIndexInformer(lw, example, resync, indexers)
}

// decodeDelegation skips the large fields first, since most Delegations are finished. It decodes the others twice.
func decodeDelegation(text []byte) (runtime.Object, error) {
	type fields v1alpha1.Delegation // without UnmarshalJSON, which is slower and skips nothing
	d := &v1alpha1.Delegation{}
	if err := json.Unmarshal(text, (*fields)(d), skipLargeFields); err == nil && needsNoAgent(d) {
		return stripFinished(d), nil
	}
	d = &v1alpha1.Delegation{}
	if json.Unmarshal(text, (*fields)(d), streamlist.Lenient) != nil {
		if err := d.UnmarshalJSON(text); err != nil {
			return nil, err
		}
	}
	trimmed, err := trimDelegation(d)
	return trimmed.(*v1alpha1.Delegation), err
}

// skipLargeFields saves decoding the large fields that stripFinished drops.
var skipLargeFields = json.JoinOptions(streamlist.Lenient, json.WithUnmarshalers(json.JoinUnmarshalers(
	skip[v1alpha1.MessageTemplate](), skip[[]v1alpha1.ArtifactStatus](),
	skip[[]metav1.ManagedFieldsEntry](),
)))

func skip[T any]() *json.Unmarshalers {
	return json.UnmarshalFromFunc(func(in *jsontext.Decoder, _ *T) error { return in.SkipValue() })
}

// trim drops the metadata that the controllers don't read. No write erases it: a status update ignores metadata, and
// patchWithLock sends only differences.
//
// The transforms don't write to an object a second time, since they may get a cached one that workers are reading.
func trim(in any) (any, error) {
	o, ok := in.(client.Object)
	if !ok {
		return in, nil
	}
	dropForeignAnnotations(o)
	if o.GetManagedFields() != nil {
		o.SetManagedFields(nil)
	}
	if o.GetNamespace() != "" { // the labels of a Namespace say which agents it may use
		dropForeignLabels(o)
	}
	if _, isMetadata := o.(*metav1.PartialObjectMetadata); isMetadata && len(o.GetFinalizers()) > 0 {
		o.SetFinalizers(nil)
	}
	if _, isMetadata := o.(*metav1.PartialObjectMetadata); isMetadata && len(o.GetOwnerReferences()) > 1 {
		o.SetOwnerReferences(nil) // a ConfigMap with results has one owner
	}
	return in, nil
}

// droppedBytesAnnotation exists only in the cache. It says that large content was dropped from the object, and about how
// much memory that takes.
const droppedBytesAnnotation = "a2a.delegation.dev/dropped-bytes"

// maxCachedBytes is how much inline content, and how much foreign metadata, an object may have without counting as large.
const maxCachedBytes = 8 << 10

var ownAnnotations = []string{
	v1alpha1.AttemptAnnotation, v1alpha1.HintAnnotation, v1alpha1.TraceparentAnnotation,
	v1alpha1.ScheduledTimeAnnotation, droppedBytesAnnotation,
}

func dropForeignAnnotations(o client.Object) int {
	if kept, bytes := keepKeys(o.GetAnnotations(), ownAnnotations...); bytes > 0 {
		o.SetAnnotations(kept)
		return bytes
	}
	return 0
}

func dropForeignLabels(o client.Object) int {
	if kept, bytes := keepKeys(o.GetLabels(), v1alpha1.ScheduleLabel); bytes > 0 {
		o.SetLabels(kept)
		return bytes
	}
	return 0
}

// keepKeys returns a map with only some keys, and the size of the others.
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

// trimDelegation is trim for Delegations. It strips finished ones, and drops a large message from the others. An
// unfinished one keeps the name of the manager that wrote spec.resolution, since the status says who decided.
func trimDelegation(in any) (any, error) {
	d, ok := in.(*v1alpha1.Delegation)
	switch {
	case !ok:
		return in, nil
	case len(d.Spec.Message.Parts) == 0:
		return d, nil // stripped already: the API server requires parts
	case needsNoAgent(d):
		return stripFinished(d), nil
	}
	bytes := dropForeignAnnotations(d) + dropForeignLabels(d) + dropLargeContent(&d.Spec.Message)
	for _, entry := range d.ManagedFields {
		bytes += entry.Size()
	}
	if kept := outbox.KeepDecisionMaker(d); !reflect.DeepEqual(kept, d.ManagedFields) {
		d.ManagedFields = kept
	}
	if bytes > maxCachedBytes {
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, droppedBytesAnnotation, strconv.Itoa(bytes))
	}
	return d, nil
}

// trimSchedule is trim for DelegationSchedules. It also drops the large parts of a template.
func trimSchedule(in any) (any, error) {
	s, ok := in.(*v1alpha1.DelegationSchedule)
	if !ok {
		return in, nil
	}
	bytes := dropLargeContent(&s.Spec.Template.Spec.Message)
	_, labels := keepKeys(s.Spec.Template.Metadata.Labels)
	if _, annotations := keepKeys(s.Spec.Template.Metadata.Annotations); labels+annotations > maxCachedBytes {
		s.Spec.Template.Metadata.Labels, s.Spec.Template.Metadata.Annotations = nil, nil
		bytes += labels + annotations
	}
	if bytes > 0 {
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, droppedBytesAnnotation, strconv.Itoa(bytes))
	}
	return trim(s)
}

// dropLargeContent leaves only the references of a message whose inline content is large, and returns that size. A part
// without content can't be built, so such a message is never sent by mistake.
func dropLargeContent(m *v1alpha1.MessageTemplate) int {
	bytes := countInlineBytes(m)
	if bytes <= maxCachedBytes {
		return 0
	}
	m.Metadata = nil
	for i, part := range m.Parts {
		m.Parts[i] = v1alpha1.Part{ValueFrom: part.ValueFrom}
	}
	return bytes
}

// countInlineBytes returns about how much memory the inline content of a message takes when it is built.
func countInlineBytes(m *v1alpha1.MessageTemplate) int {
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

// countDroppedBytes returns how much memory the content takes that the cache has dropped from an object; 0 for none.
func countDroppedBytes(o client.Object) int {
	bytes, _ := strconv.ParseUint(o.GetAnnotations()[droppedBytesAnnotation], 10, 30) // a user may have set it too
	return int(bytes)
}

// stripFinished copies the fields of a finished Delegation that decisions still read: its ids, its task, its outcome,
// and what its deletion depends on.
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
	if text, ok := d.Annotations[v1alpha1.AttemptAnnotation]; ok && needsJournal(&d.Status) {
		out.Annotations = map[string]string{v1alpha1.AttemptAnnotation: text}
	}
	out.Spec.AgentRef.Namespace, out.Spec.AgentRef.Name = intern(d.Spec.AgentRef.Namespace), intern(d.Spec.AgentRef.Name)
	out.Spec.MessageID, out.Spec.ContextID, out.Spec.Attempted = d.Spec.MessageID, d.Spec.ContextID, d.Spec.Attempted
	out.Spec.Continues, out.Spec.Refines = d.Spec.Continues, d.Spec.Refines
	out.Spec.Suspend, out.Spec.Cancel = d.Spec.Suspend, d.Spec.Cancel
	out.Spec.TTLSecondsAfterFinished, out.Spec.Author = d.Spec.TTLSecondsAfterFinished, intern(d.Spec.Author)
	out.Status = stripStatus(&d.Status)
	shareEqualIDs(out)
	return out
}

// needsJournal reports whether a stripped copy keeps the journal: the job was retried, or the message was abandoned.
func needsJournal(s *v1alpha1.DelegationStatus) bool {
	return s.Delivery.Retry > 0 || !s.Phase.Finished()
}

func stripStatus(s *v1alpha1.DelegationStatus) v1alpha1.DelegationStatus {
	out := v1alpha1.DelegationStatus{
		ObservedGeneration: s.ObservedGeneration, Phase: intern(s.Phase), CompletionTime: s.CompletionTime,
		TaskID: s.TaskID, ContextID: s.ContextID, State: intern(s.State),
		Attempts: s.Attempts, RetryHistory: s.RetryHistory,
		Delivery: v1alpha1.DeliveryStatus{
			State: intern(s.Delivery.State), Retry: s.Delivery.Retry,
			Resolution: s.Delivery.Resolution, Duplicates: s.Delivery.Duplicates,
		},
	}
	if s.Delivery.Retry > 0 { // if the journal is lost, the id shows how many tasks the job had
		out.Delivery.MessageID = s.Delivery.MessageID
	}
	for _, q := range s.Questions { // a reply completes from its mark
		out.Questions = append(out.Questions, v1alpha1.Question{Number: q.Number, Reply: q.Reply})
	}
	if s.Phase.Retryable() { // the reason says whether a retry needs force
		out.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: intern(string(s.Reason()))}}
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

// findDelegation returns a Delegation; nil if there is none.
func findDelegation(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	if err := c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, d, opts...); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return d, nil
}

// listCached lists the Delegations under a key of an index, in one namespace or, if that is empty, in all. They must
// not be changed, and may lack this process's latest writes.
func listCached(ctx context.Context, c client.Reader, namespace, index, key string) ([]v1alpha1.Delegation, error) {
	list := &v1alpha1.DelegationList{}
	err := c.List(ctx, list, client.InNamespace(namespace), client.MatchingFields{index: key},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	return list.Items, err
}

// getUncached returns a Delegation with its whole message and status. The cache holds a stripped copy of a finished one,
// and updating from it would erase fields. The error is a conflict if the Delegation has changed since it was cached.
func getUncached(ctx context.Context, live client.Reader, cached *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	if !needsNoAgent(cached) && countDroppedBytes(cached) == 0 {
		return cached, nil
	}
	d := &v1alpha1.Delegation{}
	if err := live.Get(ctx, client.ObjectKeyFromObject(cached), d); err != nil {
		return nil, err
	}
	if d.UID != cached.UID || d.ResourceVersion != cached.ResourceVersion {
		resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
		return nil, apierrors.NewConflict(resource, d.Name, errors.New("the object has changed"))
	}
	return d, nil
}

// patchWithLock writes the differences between an object and the version that was read, except the status. It conflicts
// if somebody else has written the object since.
//
// An Update would write every field in this program's spelling, such as 24h0m0s for a user's 24h, and take the fields
// from the manager that applied the manifest.
func patchWithLock(ctx context.Context, c client.Client, object, read client.Object) error {
	return c.Patch(ctx, object, client.MergeFromWithOptions(read, client.MergeFromWithOptimisticLock{}))
}

// deleteUnchanged deletes a Delegation. It conflicts if somebody has written the object since it was read.
func deleteUnchanged(ctx context.Context, c client.Client, d *v1alpha1.Delegation) error {
	return c.Delete(ctx, d, client.Preconditions{UID: &d.UID, ResourceVersion: &d.ResourceVersion})
}

// requeueIfStale ends a pass after a write. A conflict or a missing object only shows that the cache is behind.
func requeueIfStale(err error) (ctrl.Result, error) {
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{RequeueAfter: conflictRetry, Priority: new(0)}, nil
	}
	return ctrl.Result{}, err
}
