// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"

	"golang.org/x/sync/semaphore"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// sharedIndexBytes is the memory for the indexes of all users of a shared page.
	sharedIndexBytes = 128 << 20
	// watchBytes is the estimated memory of a watch, and objectBytes that of a summary without its texts.
	watchBytes, objectBytes = 85 << 10, 2 << 10
	// maxSummaryText is more than a list shows of a text.
	maxSummaryText = 1024
	// maxSummaryLabels is how many labels of a Delegation a filter sees, in alphabetical order.
	maxSummaryLabels = 100
	// listPageSize is small, because each object of a page may have 1.5 MiB until it is summarized.
	listPageSize = 20

	// maxRenders is how many requests load content and write their responses concurrently. One namespace has only a
	// share, because its admission webhooks can make the API server slow.
	maxRenders, maxRendersPerNamespace, maxShares = 6, 2, 1000
	// maxConversationBytes limits the complete Delegations that one page reads.
	maxConversationBytes = 8 << 20
)

var errIndexTooLarge = errors.New("this namespace needs more memory than the shared page has left; " +
	"run kubectl delegation ui on your own machine, or delete finished Delegations with kubectl delete")

// reserveRender waits until the request may load content. Call releaseRender afterwards, even if it fails.
func (v *visit) reserveRender(ctx context.Context) error {
	for _, limit := range []*semaphore.Weighted{v.namespaceShare(v.Namespace), v.renders} {
		if err := limit.Acquire(ctx, 1); err != nil {
			return err
		}
		v.permits = append(v.permits, limit)
	}
	return nil
}

// releaseRender releases the permits that reserveRender acquired, if any.
func (v *visit) releaseRender() {
	for _, limit := range v.permits {
		limit.Release(1)
	}
}

// namespaceShare returns the semaphore that limits the concurrent renders of a namespace.
func (s *server) namespaceShare(namespace string) *semaphore.Weighted {
	s.sharesMu.Lock()
	defer s.sharesMu.Unlock()

	if share, ok := s.shares.Get(namespace); ok {
		return share.(*semaphore.Weighted)
	}

	share := semaphore.NewWeighted(maxRendersPerNamespace)
	s.shares.Add(namespace, share)
	return share
}

// summarize removes what no list shows from an object.
func summarize(object any) {
	switch o := object.(type) {
	case *v1alpha1.RemoteAgent: // the index only counts its changes
		*o = v1alpha1.RemoteAgent{ObjectMeta: keepIdentity(o)}
	case *v1alpha1.DelegationSchedule:
		o.ObjectMeta = keepIdentity(o)
		o.Spec.Template = v1alpha1.DelegationTemplate{Spec: v1alpha1.JobSpec{AgentRef: o.Spec.Template.Spec.AgentRef}}
		o.Status.Active = nil
	case *v1alpha1.Delegation:
		o.ManagedFields, o.Labels, o.OwnerReferences = nil, limitLabels(o.Labels), nil
		o.Finalizers = slices.Clone(slices.DeleteFunc(o.Finalizers, func(f string) bool {
			return f != v1alpha1.DeliveryFinalizer
		}))
		// The journal shows whether a failed job waits for a retry.
		annotations := o.Annotations
		maps.DeleteFunc(annotations, func(key, _ string) bool {
			return key != v1alpha1.JournalAnnotation || !o.Status.Phase.Retryable()
		})
		o.Annotations = maps.Collect(maps.All(annotations)) // a map keeps the memory of deleted entries
		o.Spec.Message, o.Spec.AcceptedOutputModes = textMessage(findTitle(o)), nil
		o.Spec.RequestMetadata = nil
		summarizeStatus(&o.Status)
	}
}

func keepIdentity(o metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: o.GetNamespace(), Name: o.GetName(), ResourceVersion: o.GetResourceVersion()}
}

func limitLabels(labels map[string]string) map[string]string {
	if len(labels) <= maxSummaryLabels {
		return labels
	}
	kept := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(labels))[:maxSummaryLabels] {
		kept[key] = labels[key]
	}
	return kept
}

func summarizeStatus(s *v1alpha1.DelegationStatus) {
	s.Results, s.TaskMetadata = v1alpha1.Results{}, nil
	s.Question = textutil.Abbreviate(s.Question, maxSummaryText)
	s.StateMessage = textutil.Abbreviate(s.StateMessage, maxSummaryText)
	s.Result.Preview = textutil.Abbreviate(s.Result.Preview, maxSummaryText)
	for i := range s.Questions {
		s.Questions[i].Results, s.Questions[i].Preview = v1alpha1.Results{}, ""
	}
	for i := range s.RetryHistory {
		s.RetryHistory[i].Message = ""
	}
}

// estimateBytes returns about how much memory an object takes.
func estimateBytes(object any) int {
	text, _ := json.Marshal(object) // it was decoded from JSON
	return objectBytes + len(text)
}

// noteSize records the memory of an object in an index; 0 if it was deleted. Then it enforces the budget.
func (all *indexes) noteSize(x *index, object client.Object, bytes int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byKey[x.key] != x {
		return
	}
	key := objectKey{reflect.TypeOf(object), client.ObjectKeyFromObject(object)}
	x.bytes, all.bytes = x.bytes+bytes-x.sizes[key], all.bytes+bytes-x.sizes[key]
	if x.sizes[key] = bytes; bytes == 0 {
		delete(x.sizes, key)
	}
	all.enforceBudget()
}

// enforceBudget stops the least recently used indexes of the namespace that takes the most memory. The caller holds
// the mutex.
func (all *indexes) enforceBudget() {
	for all.maxBytes > 0 && all.bytes > all.maxBytes {
		bytes, oldest, largest := map[string]int{}, map[string]*index{}, ""
		for key, x := range all.byKey {
			if bytes[key.namespace] += x.bytes; bytes[key.namespace] > bytes[largest] {
				largest = key.namespace
			}
			if other := oldest[key.namespace]; other == nil || x.used.Before(other.used) {
				oldest[key.namespace] = x
			}
		}
		all.remove(oldest[largest], errIndexTooLarge)
	}
}
