// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"slices"
	"time"
	"unique"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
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
	"github.com/delegation-dev/delegation-operator/internal/retry"
	"github.com/delegation-dev/delegation-operator/internal/streamlist"
)

// This file says what the cache holds. There may be very many finished Delegations, since they keep GitOps from sending their messages again.

// The indexes of the cache.
const (
	// Finished Delegations are not in these: nothing that changes there concerns them.
	byAgent        = "spec.agentRef"
	byForeignAgent = "spec.agentRef.namespace"
	bySource       = "spec.message.parts.valueFrom"
	byTask         = "status.taskId"
	// Finished Delegations are in these: they keep their ids and their place in the conversation.
	byMessageID  = "spec.messageId"
	byContextID  = "spec.contextId"
	byContinues  = "spec.continues.name"
	byRefines    = "spec.refines.name"
	byDuplicates = "status.duplicates"
	byUID        = "metadata.uid"

	// RemoteAgents are in this one by what their credentials are read from.
	agentByReference = "credentials"

	// foreign is what the index byForeignAgent lists Delegations under whose RemoteAgent is in another namespace.
	foreign = "foreign"
)

// needsNoAgent reports whether a Delegation needs neither its agent nor its message any more.
func needsNoAgent(d *v1alpha1.Delegation) bool {
	return outbox.IsOver(&d.Status) && !slices.ContainsFunc(d.Status.Duplicates, func(t v1alpha1.DuplicateTask) bool { return !t.Canceled })
}

// needsNoPass reports whether a Delegation needs nothing until somebody changes it.
func needsNoPass(d *v1alpha1.Delegation) bool {
	return needsNoAgent(d) && d.DeletionTimestamp == nil && d.Spec.TTLSecondsAfterFinished == nil && d.Status.ObservedGeneration == d.Generation
}

// delegationIndexes are the indexes of Delegations, and what each lists one under.
func delegationIndexes() map[string]func(*v1alpha1.Delegation) []string {
	return map[string]func(*v1alpha1.Delegation) []string{
		byAgent:        unfinished(func(d *v1alpha1.Delegation) []string { return []string{d.AgentKey().String()} }),
		byForeignAgent: unfinished(foreignAgent),
		bySource:       unfinished(sources),
		byTask:         unfinished(func(d *v1alpha1.Delegation) []string { return present(d.Status.TaskID) }),
		byMessageID:    func(d *v1alpha1.Delegation) []string { return present(d.Spec.MessageID) },
		byContextID:    contextIDs,
		byContinues: func(d *v1alpha1.Delegation) []string {
			return present(ptr.Deref(d.Spec.Continues, v1alpha1.QuestionReference{}).Name)
		},
		byRefines:    refinesNames,
		byDuplicates: duplicatesAgent,
		byController: func(d *v1alpha1.Delegation) []string {
			return present(string(ptr.Deref(metav1.GetControllerOfNoCopy(d), metav1.OwnerReference{}).UID))
		},
		byUID: uids,
	}
}

// indexDelegations registers the indexes of Delegations.
func indexDelegations(mgr ctrl.Manager) error {
	for field, values := range delegationIndexes() {
		err := mgr.GetFieldIndexer().IndexField(context.Background(), &v1alpha1.Delegation{}, field, func(o client.Object) []string {
			return values(o.(*v1alpha1.Delegation))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func unfinished(values func(*v1alpha1.Delegation) []string) func(*v1alpha1.Delegation) []string {
	return func(d *v1alpha1.Delegation) []string {
		if needsNoAgent(d) {
			return nil
		}
		return values(d)
	}
}

func present(s string) []string {
	if s == "" {
		return nil
	}
	return []string{s}
}

func refinesNames(d *v1alpha1.Delegation) []string {
	var names []string
	for _, ref := range d.Spec.Refines {
		names = append(names, ref.Name)
	}
	return names
}

func duplicatesAgent(d *v1alpha1.Delegation) []string {
	if len(d.Status.Duplicates) == 0 {
		return nil
	}
	return []string{d.AgentKey().String()}
}

func foreignAgent(d *v1alpha1.Delegation) []string {
	if d.UsesForeignAgent() {
		return []string{foreign}
	}
	return nil
}

// sources are the ConfigMaps and Secrets that a message has content of, as kind/name.
func sources(d *v1alpha1.Delegation) []string {
	var names []string
	for _, p := range d.Spec.Message.Parts {
		switch from := p.ValueFrom; {
		case from == nil:
		case from.ConfigMapKeyRef != nil:
			names = append(names, auth.KindConfigMap+"/"+from.ConfigMapKeyRef.Name)
		case from.SecretKeyRef != nil:
			names = append(names, auth.KindSecret+"/"+from.SecretKeyRef.Name)
		}
	}
	return names
}

// CacheOptions returns what a cache for this package's controllers holds of namespaces, all of them where there are none. Of a
// Delegation that is over it holds what later decisions read; whoever writes to one reads it whole first.
func CacheOptions(namespaces []string) cache.Options {
	byName := map[string]cache.Config{}
	for _, namespace := range namespaces {
		byName[namespace] = cache.Config{}
	}
	return cache.Options{
		DefaultNamespaces: byName,
		DefaultTransform:  trim,
		NewInformer:       newInformer,
		ByObject:          map[client.Object]cache.ByObject{&v1alpha1.Delegation{}: {Transform: trimDelegation}},
	}
}

// newInformer has Delegations decoded, and trimmed, while their list arrives: there may be very many, and nothing is sent
// before all of them are known. It takes a client that streamlist.Wrap was called for.
func newInformer(lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers) toolscache.SharedIndexInformer {
	if _, ok := example.(*v1alpha1.Delegation); ok {
		return streamlist.NewInformer(lw, example, resync, indexers, decodeDelegation)
	}
	return toolscache.NewSharedIndexInformer(lw, example, resync, indexers)
}

// decodeDelegation reads first without what a remainder does not have: most of those that a manager finds are over.
func decodeDelegation(text []byte) (runtime.Object, error) {
	d := &v1alpha1.Delegation{}
	if err := json.Unmarshal(text, d, sketch); err == nil && needsNoAgent(d) {
		return remainder(d), nil
	}
	d = &v1alpha1.Delegation{}
	if err := json.Unmarshal(text, d, streamlist.Lenient); err != nil {
		return nil, err
	}
	trimmed, err := trimDelegation(d)
	return trimmed.(*v1alpha1.Delegation), err
}

// sketch passes by what is long and not in a remainder.
var sketch = json.JoinOptions(streamlist.Lenient, json.WithUnmarshalers(json.JoinUnmarshalers(
	skip[v1alpha1.MessageTemplate](), skip[[]v1alpha1.ArtifactStatus](), skip[[]v1alpha1.Question](), skip[[]metav1.ManagedFieldsEntry](),
)))

func skip[T any]() *json.Unmarshalers {
	return json.UnmarshalFromFunc(func(in *jsontext.Decoder, _ *T) error { return in.SkipValue() })
}

// trim drops who wrote which field, and the copy of the manifest that kubectl apply leaves. Nothing here reads either, and
// no write erases them: an Update of a status leaves the metadata alone, and amend writes what differs from what was read.
func trim(in any) (any, error) {
	if o, err := meta.Accessor(in); err == nil {
		o.SetManagedFields(nil)
		dropManifest(o)
	}
	return in, nil
}

func dropManifest(o metav1.Object) {
	if annotations := o.GetAnnotations(); annotations[corev1.LastAppliedConfigAnnotation] != "" {
		delete(annotations, corev1.LastAppliedConfigAnnotation)
		o.SetAnnotations(annotations)
	}
}

// trimDelegation is trim for Delegations. One that was resolved by a person keeps who wrote which field until it is over,
// since the status names that person.
func trimDelegation(in any) (any, error) {
	d, ok := in.(*v1alpha1.Delegation)
	switch {
	case !ok:
		return in, nil
	case len(d.Spec.Message.Parts) == 0:
		return d, nil // a remainder, from decodeDelegation: no other is without parts
	case needsNoAgent(d):
		return remainder(d), nil
	}
	dropManifest(d)
	if d.Spec.Resolution == nil {
		d.ManagedFields = nil
	}
	return d, nil
}

// remainder is what of a Delegation that is over is read: its names, which others find it by; what it has of a task, which
// others continue or refine; its outcome; and what its deletion and its time to live depend on. Words that many have are
// held once.
func remainder(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	out := &v1alpha1.Delegation{TypeMeta: d.TypeMeta}
	out.Namespace, out.Name, out.UID = once(d.Namespace), d.Name, d.UID
	out.ResourceVersion, out.Generation = d.ResourceVersion, d.Generation
	out.CreationTimestamp, out.DeletionTimestamp, out.DeletionGracePeriodSeconds = d.CreationTimestamp, d.DeletionTimestamp, d.DeletionGracePeriodSeconds
	out.OwnerReferences = d.OwnerReferences
	for _, f := range d.Finalizers {
		out.Finalizers = append(out.Finalizers, once(f))
	}
	if text, ok := d.Annotations[v1alpha1.AttemptAnnotation]; ok && !attempted(d) {
		out.Annotations = map[string]string{v1alpha1.AttemptAnnotation: text}
	}
	out.Spec.AgentRef = v1alpha1.AgentReference{Namespace: once(d.Spec.AgentRef.Namespace), Name: once(d.Spec.AgentRef.Name)}
	out.Spec.MessageID, out.Spec.ContextID, out.Spec.Attempted = d.Spec.MessageID, d.Spec.ContextID, d.Spec.Attempted
	if retry.IsRequested(d) {
		metav1.SetMetaDataAnnotation(&out.ObjectMeta, v1alpha1.RetryAnnotation, d.Annotations[v1alpha1.RetryAnnotation])
	}
	if d.Spec.Retry != nil {
		out.Spec.Retry, out.Spec.NotAfter = d.Spec.Retry, d.Spec.NotAfter
	}
	out.Spec.Continues, out.Spec.Refines = d.Spec.Continues, d.Spec.Refines
	out.Spec.Suspend, out.Spec.Cancel = d.Spec.Suspend, d.Spec.Cancel
	out.Spec.TTLSecondsAfterFinished, out.Spec.Author = d.Spec.TTLSecondsAfterFinished, once(d.Spec.Author)
	out.Status = outcome(&d.Status)
	share(out)
	return out
}

// attempted reports whether a finished Delegation shows without its journal that there was an attempt. What the journal says
// of it is of no use after the end, unless a person gave it up: then a journal that can't be read is told of.
func attempted(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() && (d.Status.TaskID != "" || d.Status.Attempts > 0)
}

func outcome(s *v1alpha1.DelegationStatus) v1alpha1.DelegationStatus {
	out := v1alpha1.DelegationStatus{
		ObservedGeneration: s.ObservedGeneration, Phase: v1alpha1.Phase(once(string(s.Phase))), State: v1alpha1.TaskState(once(string(s.State))),
		Delivery: v1alpha1.DeliveryState(once(string(s.Delivery))), Resolution: s.Resolution,
		TaskID: s.TaskID, ContextID: s.ContextID, Attempts: s.Attempts, Interruptions: s.Interruptions, AnsweredBy: s.AnsweredBy,
		Duplicates: s.Duplicates, CompletionTime: s.CompletionTime,
	}
	out.Retries, out.LatestTry = s.Retries, s.LatestTry
	if !s.State.Terminal() {
		out.StateTimestamp = s.StateTimestamp // of the question that is open
	}
	for _, kind := range []string{v1alpha1.ConditionDelivered, v1alpha1.ConditionFinished} {
		if c := meta.FindStatusCondition(s.Conditions, kind); c != nil {
			out.Conditions = append(out.Conditions, metav1.Condition{Type: kind, Status: metav1.ConditionStatus(once(string(c.Status))), Reason: once(c.Reason)})
		}
	}
	return out
}

// share has ids that are equal in one place: those that the operator minted, and those that the agent took over.
func share(d *v1alpha1.Delegation) {
	if d.Spec.MessageID == string(d.UID) {
		d.Spec.MessageID = string(d.UID)
	}
	if d.Status.ContextID == d.Spec.ContextID {
		d.Status.ContextID = d.Spec.ContextID
	}
}

func once(s string) string { return unique.Make(s).Value() }

// An index entry takes as much memory as a Delegation that is over, so that there is one for its ids where they follow from
// each other: a messageId that was minted is the UID, and a contextId that was minted has the messageId in it.

// uids are what the index byUID lists a Delegation under: nothing where its messageId leads to it.
func uids(d *v1alpha1.Delegation) []string {
	if d.Spec.MessageID == string(d.UID) {
		return nil
	}
	return []string{string(d.UID)}
}

// contextIDs are what the index byContextID lists a Delegation under: nothing where its messageId leads to it.
func contextIDs(d *v1alpha1.Delegation) []string {
	if message, minted := outbox.ParseContextID(d.Spec.ContextID); minted && message == d.Spec.MessageID {
		return nil
	}
	return present(d.Spec.ContextID)
}
