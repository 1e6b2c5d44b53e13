// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file derives the fields of spec.contract that a verdict proposes, and records them.

// deriveContract returns the fields of spec.contract that the evidence decides. MessageID and Authoritative are
// promises that no trial can show or replace. What has deduplicated may be a proxy, which the spec would outlast.
func deriveContract(e evidence, current v1alpha1.Contract, isPromised bool) (c v1alpha1.Contract) {
	if e.repeatsWork() && isPromised { // otherwise None is the default, and would override a later proxy's card
		c.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
	}

	found := e.lookup.Outcome == wire.Accepted || e.isFoundByContext()
	switch {
	case found && current.TaskLookup.Mode != v1alpha1.LookupAuthoritative:
		c.TaskLookup.Mode = v1alpha1.LookupBestEffort
	case e.isListingRefused(): // a listing without the message still shows whether a context is busy
		c.TaskLookup.Mode = v1alpha1.LookupNone
	}

	switch assessContext(e).answer {
	case yes:
		c.ContextID = v1alpha1.ContextIDClient
	case no:
		c.ContextID = v1alpha1.ContextIDServer
	}

	return c
}

// HasProposal reports whether any finding is certain enough for spec.contract.
func (v *Verdict) HasProposal() bool {
	return v.proposal != v1alpha1.Contract{}
}

// Patch returns the merge patch that records the proposal. The printers of -o require it to name its object.
func (v *Verdict) Patch() (*unstructured.Unstructured, error) {
	contract, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&v.proposal)
	if err != nil {
		return nil, err
	}

	patch := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"contract": contract}}}
	patch.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("RemoteAgent"))
	patch.SetName(v.agent.Name)
	return patch, nil
}

// Apply records the proposal in the RemoteAgent. If that succeeds, the verdict describes the new settings.
func (v *Verdict) Apply(ctx context.Context, cluster client.Client) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		return patchContract(ctx, cluster, v.agent, v.proposal)
	})
	if err != nil {
		return err
	}

	v.settings = v.settings.with(v.proposal)
	return nil
}

// patchContract merges c into spec.contract. The findings hold only for the spec and the endpoint that were probed, but
// the manager may have updated the rest of the status since.
func patchContract(
	ctx context.Context, cluster client.Client, probed *v1alpha1.RemoteAgent, c v1alpha1.Contract,
) error {
	current := &v1alpha1.RemoteAgent{}
	if err := cluster.Get(ctx, client.ObjectKeyFromObject(probed), current); err != nil {
		return err
	}

	hasSameSpec := current.UID == probed.UID && current.Generation == probed.Generation
	if !hasSameSpec || !ptr.Equal(current.Status.Endpoint, probed.Status.Endpoint) {
		return fmt.Errorf("RemoteAgent %s was modified during the probe, so it wasn't patched; probe it again", probed.Name)
	}

	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": current.ResourceVersion},
		"spec":     map[string]any{"contract": c},
	})
	if err != nil {
		return err
	}
	return cluster.Patch(ctx, current, client.RawPatch(types.MergePatchType, patch))
}

// promisedRetention returns how long the card or the contract promises to remember a messageId, or 0 if neither does.
func promisedRetention(ra *v1alpha1.RemoteAgent) time.Duration {
	promise := ptr.Deref(ra.Status.Deduplication, v1alpha1.DeduplicationStatus{})
	if promise.Mode != v1alpha1.DeduplicationMessageID || promise.Retention == nil {
		return 0
	}
	return promise.Retention.Duration
}

// isPromisedByCard reports whether the operator relies on the card's promise to deduplicate.
func isPromisedByCard(ra *v1alpha1.RemoteAgent) bool {
	return promisedRetention(ra) > 0 && ra.Status.Deduplication.Source == v1alpha1.DeduplicationAgentCard
}
