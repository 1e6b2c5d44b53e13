// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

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
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// This file configures the cache and its indexes, and has the helpers that read and patch cached objects.

// The indexes of the cache.
const (
	// These indexes leave out finished Delegations, which no longer depend on the objects that they refer to.
	byAgent        = "spec.agentRef"
	byForeignAgent = "spec.agentRef.namespace"
	bySource       = "spec.message.parts.valueFrom"
	byTask         = "status.taskId"
	byContinues    = "spec.continues.name"
	byRefines      = "spec.refines.name"
	byContext      = "status.contextId" // it also has the canceled jobs whose question is still open at the agent
	// These indexes include finished Delegations, whose ids stay in use.
	byMessageID  = "spec.messageId"
	byContextID  = "spec.contextId"
	byDuplicates = "status.delivery.duplicates"
	byUID        = "metadata.uid"

	// This index lists RemoteAgents by the Secrets and ConfigMaps that hold their credentials.
	byCredentials = "credentials"

	// foreign is the key in byForeignAgent of each Delegation whose RemoteAgent is in another namespace.
	foreign = "foreign"
)

// canSkipReconcile reports whether a Delegation is finished and a reconcile would do nothing: it isn't being deleted,
// nothing of it expires, and the status reflects the latest spec.
func canSkipReconcile(d *v1alpha1.Delegation) bool {
	return record.IsDone(d) && d.DeletionTimestamp == nil && !hasTimeToLive(d) &&
		d.Status.ObservedGeneration == d.Generation
}

func hasTimeToLive(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() && outbox.HasTTL(record.Summarize(d))
}

// delegationIndexes returns the key function of each index of Delegations.
func delegationIndexes() map[string]func(*v1alpha1.Delegation) []string {
	type object = *v1alpha1.Delegation
	return map[string]func(object) []string{
		byAgent:        skipFinished(func(d object) []string { return listIfSet(d.AgentKey().String()) }),
		byForeignAgent: skipFinished(func(d object) []string { return listIf(d.UsesCrossNamespaceAgent(), foreign) }),
		bySource:       skipFinished(listSources),
		byTask:         skipFinished(func(d object) []string { return listIfSet(d.Status.TaskID) }),
		byMessageID:    func(d object) []string { return []string{record.MessageID(d)} },
		byRefines:      skipFinished(listRefined),
		byContext:      listContextKeys,
		byDuplicates: func(d object) []string {
			return listIf(len(d.Status.Delivery.Duplicates) > 0, d.AgentKey().String())
		},
		byContinues: skipFinished(func(d object) []string {
			return listIfSet(ptr.Deref(d.Spec.Continues, v1alpha1.QuestionReference{}).Name)
		}),
		bySchedule: func(d object) []string { return listIfSet(schedule.FindScheduleName(d)) },
		// An index entry takes as much memory as a stripped Delegation. Most Delegations have their UID as their
		// messageId, so byMessageID finds them, and this index leaves them out.
		byUID:       func(d object) []string { return listIf(record.MessageID(d) != string(d.UID), string(d.UID)) },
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

func listContextKeys(d *v1alpha1.Delegation) []string {
	if record.IsDone(d) && !record.HasLeftQuestionOpen(d) {
		return nil
	}
	return outbox.ListContextKeys(record.Summarize(d))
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

// CacheOptions configures the controllers' cache for the given namespaces, or for all if none is given. The cache holds
// trimmed copies of objects; see cache_trim.go.
func CacheOptions(namespaces []string) cache.Options {
	byName := map[string]cache.Config{}
	for _, namespace := range namespaces {
		byName[namespace] = cache.Config{}
	}
	return cache.Options{
		DefaultNamespaces: byName,
		DefaultTransform:  trimObject,
		NewInformer:       newInformer,
		ByObject:          map[client.Object]cache.ByObject{&v1alpha1.Delegation{}: {Transform: trimDelegation}},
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

// findDelegation returns a Delegation, or nil if it doesn't exist.
func findDelegation(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	if err := c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, d, opts...); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return d, nil
}

// listCached lists the Delegations under a key of an index, in one namespace or, if namespace is empty, in all. The
// items share memory with the cache, so the caller must not modify them. They may lack this process's latest writes.
func listCached(ctx context.Context, c client.Reader, namespace, index, key string) ([]v1alpha1.Delegation, error) {
	list := &v1alpha1.DelegationList{}
	err := c.List(ctx, list, client.InNamespace(namespace), client.MatchingFields{index: key},
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
	return list.Items, err
}

// findSummary returns the summary of a Delegation, or nil if it doesn't exist.
func findSummary(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*record.Summary, error) {
	d, err := findDelegation(ctx, c, namespace, name, opts...)
	return record.Summarize(d), err
}

// listSummaries returns the summaries of the Delegations that listCached lists.
func listSummaries(ctx context.Context, c client.Reader, namespace, index, key string) ([]*record.Summary, error) {
	listed, err := listCached(ctx, c, namespace, index, key)
	summaries := make([]*record.Summary, len(listed))
	for i := range listed {
		summaries[i] = record.Summarize(&listed[i])
	}
	return summaries, err
}

// getComplete returns a Delegation with its whole message and status. If the cache has trimmed the Delegation,
// getComplete reads it from the API server, and returns a conflict if it has changed since it was cached. Call it
// before a status update, which would otherwise erase the fields that the cache has dropped.
func getComplete(ctx context.Context, live client.Reader, cached *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	if !record.IsDone(cached) && countDroppedBytes(cached) == 0 {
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
// An Update would rewrite every field in this program's format, such as 24h0m0s for a user's 24h. That would take the
// ownership of those fields from the field manager that applied the manifest.
func patchWithLock(ctx context.Context, c client.Client, object, read client.Object) error {
	return c.Patch(ctx, object, client.MergeFromWithOptions(read, client.MergeFromWithOptimisticLock{}))
}

// deleteUnchanged deletes a Delegation. It conflicts if somebody has written the object since it was read.
func deleteUnchanged(ctx context.Context, c client.Client, d *record.Summary) error {
	object := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name}}
	return c.Delete(ctx, object, client.Preconditions{UID: &d.UID, ResourceVersion: &d.ResourceVersion})
}

// requeueIfStale returns the result of a reconcile whose last write returned err. A conflict or NotFound only means
// that the cache is behind, so it requeues the object without reporting an error.
func requeueIfStale(err error) (ctrl.Result, error) {
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{RequeueAfter: conflictRetry, Priority: new(0)}, nil
	}
	return ctrl.Result{}, err
}
