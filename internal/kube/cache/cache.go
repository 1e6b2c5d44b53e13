// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package cache configures the manager's informer cache, and reads Delegations from it.
//
// The cache could grow very large. Finished Delegations accumulate, because a GitOps tool would recreate a deleted one,
// and a tenant can make any object large. To bound its memory, the cache holds trimmed objects: it drops unused
// metadata, large messages, and most fields of finished Delegations.
//
// Read related Delegations with [GetSummary] or [ListSummaries], which return only the fields that are always cached.
// Call [GetFull] before a status update.
package cache

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	toolscache "k8s.io/client-go/tools/cache"
	ctrlcache "sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Options returns the cache options for the given namespaces, or for all namespaces if none is given. The caller must
// apply streamlist.Wrap to the manager's REST config.
func Options(namespaces []string) ctrlcache.Options {
	byName := map[string]ctrlcache.Config{}
	for _, namespace := range namespaces {
		byName[namespace] = ctrlcache.Config{}
	}

	return ctrlcache.Options{
		DefaultNamespaces: byName,
		DefaultTransform:  trimObject,
		NewInformer:       newInformer,
		ByObject: map[client.Object]ctrlcache.ByObject{
			&v1alpha1.Delegation{}:        {Transform: TrimDelegation},
			&v1alpha1.DelegationReceipt{}: {Label: selectEarlierReceipts()},
		},
	}
}

// newInformer returns an informer that decodes and trims each object while the initial list is still arriving. That
// list may be very long, and the manager sends no message before it is complete.
func newInformer(
	lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
) toolscache.SharedIndexInformer {
	decode := func(data []byte) (runtime.Object, error) { return decodeObject(data, example) }
	if _, ok := example.(*v1alpha1.Delegation); ok {
		decode = decodeDelegation
	}

	return streamlist.NewInformer(lw, example, resync, indexers, decode)
}

// decodeObject decodes and trims a list item that has the same type as example.
func decodeObject(data []byte, example runtime.Object) (runtime.Object, error) {
	obj := example.DeepCopyObject()
	if err := json.Unmarshal(data, obj, streamlist.Lenient); err != nil {
		return nil, err
	}

	// The items of a metadata-only list don't carry their kind.
	obj.GetObjectKind().SetGroupVersionKind(example.GetObjectKind().GroupVersionKind())

	_, err := trimObject(obj)
	return obj, err
}

// plainDelegation is a Delegation without its UnmarshalJSON method, which is slower and can't skip fields.
type plainDelegation v1alpha1.Delegation

// decodeDelegation decodes and trims a list item. Most Delegations are finished, so it skips the large fields at first,
// and decodes the item again only if they turn out to be needed.
func decodeDelegation(data []byte) (runtime.Object, error) {
	d := &v1alpha1.Delegation{}
	err := json.Unmarshal(data, (*plainDelegation)(d), skipLargeFields)
	if err != nil || !record.IsDone(d) {
		return decodeAllFields(data)
	}

	return stripFinished(d), nil
}

// decodeAllFields is the slow path of decodeDelegation.
func decodeAllFields(data []byte) (runtime.Object, error) {
	d := &v1alpha1.Delegation{}
	if err := json.Unmarshal(data, (*plainDelegation)(d), streamlist.Lenient); err != nil {
		// UnmarshalJSON tolerates a value that the Go type can't hold, and reports it in DecodeError.
		if err := d.UnmarshalJSON(data); err != nil {
			return nil, err
		}
	}

	trimmed, err := TrimDelegation(d)
	return trimmed.(*v1alpha1.Delegation), err
}

// skipLargeFields avoids decoding the large fields that stripFinished would drop.
var skipLargeFields = json.JoinOptions(streamlist.Lenient, json.WithUnmarshalers(json.JoinUnmarshalers(
	json.UnmarshalFromFunc(decodeSources),
	skip[[]v1alpha1.ArtifactStatus](),
	skip[[]metav1.ManagedFieldsEntry](),
)))

func skip[T any]() *json.Unmarshalers {
	return json.UnmarshalFromFunc(func(in *jsontext.Decoder, _ *T) error { return in.SkipValue() })
}

// decodeSources decodes only the valueFrom fields of a message.
func decodeSources(in *jsontext.Decoder, message *v1alpha1.MessageTemplate) error {
	var sources struct {
		Parts []struct {
			ValueFrom *v1alpha1.ValueSource `json:"valueFrom"`
		} `json:"parts"`
	}
	if err := json.UnmarshalDecode(in, &sources); err != nil {
		return err
	}

	for _, part := range sources.Parts {
		if part.ValueFrom != nil {
			message.Parts = append(message.Parts, v1alpha1.Part{ValueFrom: part.ValueFrom})
		}
	}
	return nil
}
