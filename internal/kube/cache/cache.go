// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"context"
	"errors"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	ctrlcache "sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// This file configures the cache and its indexes, and has the helpers that read and patch cached objects.

// The indexes of the cache.
const (
	// These indexes leave out finished Delegations, which no longer depend on the objects that they refer to.
	ByAgent               = "spec.agentRef"
	ByCrossNamespaceAgent = "spec.agentRef.namespace"
	BySource              = "spec.message.parts.valueFrom"
	ByTask                = "status.taskId"
	ByContinues           = "spec.continues.name"
	ByRefines             = "spec.refines.name"
	// These indexes include finished Delegations, whose ids stay in use.
	ByMessageID  = "spec.messageId"
	ByContextID  = "spec.contextId"
	ByDuplicates = "status.delivery.duplicates"
	ByUID        = "metadata.uid"

	// This index lists RemoteAgents by the Secrets and ConfigMaps that hold their credentials.
	ByCredentials = "credentials"

	// foreign is the key in ByCrossNamespaceAgent of each Delegation whose RemoteAgent is in another namespace.
	CrossNamespace = "foreign"
)

// delegationIndexes returns the key function of each index of Delegations.
func delegationIndexes() map[string]func(*v1alpha1.Delegation) []string {
	type object = *v1alpha1.Delegation
	return map[string]func(object) []string{
		ByAgent:               skipFinished(func(d object) []string { return listIfSet(d.AgentKey().String()) }),
		ByCrossNamespaceAgent: skipFinished(func(d object) []string { return listIf(d.UsesCrossNamespaceAgent(), CrossNamespace) }),
		BySource:              skipFinished(SourceKeys),
		ByTask:                skipFinished(func(d object) []string { return listIfSet(d.Status.TaskID) }),
		ByMessageID:           func(d object) []string { return []string{record.MessageID(d)} },
		ByRefines:             skipFinished(RefinedNames),
		ByDuplicates: func(d object) []string {
			return listIf(len(d.Status.Delivery.Duplicates) > 0, d.AgentKey().String())
		},
		ByContinues: skipFinished(func(d object) []string {
			return listIfSet(ptr.Deref(d.Spec.Continues, v1alpha1.QuestionReference{}).Name)
		}),
		BySchedule: func(d object) []string { return listIfSet(schedule.FindScheduleName(d)) },
		// An index entry takes as much memory as a stripped Delegation. Most Delegations have their UID as their
		// messageId, so ByMessageID finds them, and this index leaves them out.
		ByUID:       func(d object) []string { return listIf(record.MessageID(d) != string(d.UID), string(d.UID)) },
		ByContextID: func(d object) []string { return listIfSet(d.Spec.ContextID) },
	}
}

// IndexDelegations registers the indexes of Delegations.
func IndexDelegations(mgr ctrl.Manager) error {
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
		if record.IsDone(d) {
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

func RefinedNames(d *v1alpha1.Delegation) []string {
	var names []string
	for _, ref := range d.Spec.Refines {
		names = append(names, ref.Name)
	}
	return names
}

// SourceKeys lists the objects that a message takes content from, as kind/name.
func SourceKeys(d *v1alpha1.Delegation) []string {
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

// Options configures the controllers' cache for the given namespaces, or for all if none is given. The cache holds
// trimmed copies of objects; see cache_trim.go.
func Options(namespaces []string) ctrlcache.Options {
	byName := map[string]ctrlcache.Config{}
	for _, namespace := range namespaces {
		byName[namespace] = ctrlcache.Config{}
	}
	return ctrlcache.Options{
		DefaultNamespaces: byName,
		DefaultTransform:  trimObject,
		NewInformer:       newInformer,
		ByObject:          map[client.Object]ctrlcache.ByObject{&v1alpha1.Delegation{}: {Transform: TrimDelegation}},
	}
}

// newInformer returns an informer that decodes and trims each object while the initial list is still arriving. That
// list may be very long, and the manager sends no message before it is complete. The caller must have applied
// streamlist.Wrap to the client's configuration.
func newInformer(
	lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
) toolscache.SharedIndexInformer {
	decode := func(text []byte) (runtime.Object, error) {
		o := example.DeepCopyObject()
		if err := json.Unmarshal(text, o, streamlist.Lenient); err != nil {
			return nil, err
		}
		o.GetObjectKind().SetGroupVersionKind(example.GetObjectKind().GroupVersionKind()) // metadata lists omit the kind
		_, err := trimObject(o)
		return o, err
	}
	if _, ok := example.(*v1alpha1.Delegation); ok {
		decode = decodeDelegation
	}
	return streamlist.NewInformer(lw, example, resync, indexers, decode)
}

// decodeDelegation decodes one item of a list. Most Delegations are finished, so it first decodes the item without its
// large fields. If the Delegation turns out to be unfinished, it decodes the item again with all fields.
func decodeDelegation(text []byte) (runtime.Object, error) {
	type fields v1alpha1.Delegation // without UnmarshalJSON, which is slower and skips nothing
	d := &v1alpha1.Delegation{}
	if err := json.Unmarshal(text, (*fields)(d), skipLargeFields); err == nil && record.IsDone(d) {
		return stripFinished(d), nil
	}
	d = &v1alpha1.Delegation{}
	if json.Unmarshal(text, (*fields)(d), streamlist.Lenient) != nil {
		if err := d.UnmarshalJSON(text); err != nil {
			return nil, err
		}
	}
	trimmed, err := TrimDelegation(d)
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

// GetDelegation returns a Delegation, or nil if it doesn't exist.
func GetDelegation(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	if err := c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, d, opts...); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return d, nil
}

// ListDelegations lists the Delegations under a key of an index, in one namespace or, if namespace is empty, in all. The
// items share memory with the cache, so the caller must not modify them. They may lack this process's latest writes.
func ListDelegations(ctx context.Context, c client.Reader, namespace, index, key string) ([]v1alpha1.Delegation, error) {
	list := &v1alpha1.DelegationList{}
	err := c.List(ctx, list, client.InNamespace(namespace), client.MatchingFields{index: key},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	return list.Items, err
}

// GetSummary returns the summary of a Delegation, or nil if it doesn't exist.
func GetSummary(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*record.Summary, error) {
	d, err := GetDelegation(ctx, c, namespace, name, opts...)
	return record.Summarize(d), err
}

// ListSummaries returns the summaries of the Delegations that ListDelegations lists.
func ListSummaries(ctx context.Context, c client.Reader, namespace, index, key string) ([]*record.Summary, error) {
	listed, err := ListDelegations(ctx, c, namespace, index, key)
	summaries := make([]*record.Summary, len(listed))
	for i := range listed {
		summaries[i] = record.Summarize(&listed[i])
	}
	return summaries, err
}

// GetComplete returns a Delegation with its whole message and status. If the cache has trimmed the Delegation,
// GetComplete reads it from the API server, and returns a conflict if it has changed since it was cached. Call it
// before a status update, which would otherwise erase the fields that the cache has dropped.
func GetComplete(ctx context.Context, live client.Reader, cached *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	if !record.IsDone(cached) && DroppedBytes(cached) == 0 {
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

// BySchedule indexes Delegations by the name of the DelegationSchedule that they are a run of.
const BySchedule = "schedule"

// HasDependents reports whether an unfinished Delegation refines d, or takes its results.
func HasDependents(ctx context.Context, c client.Reader, d *v1alpha1.Delegation) (bool, error) {
	refining, err := ListDelegations(ctx, c, d.Namespace, ByRefines, d.Name)
	if err != nil {
		return false, err
	}
	reading, err := ListDelegations(ctx, c, d.Namespace, BySource, "Delegation/"+d.Name)
	return len(refining)+len(reading) > 0, err
}
