// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file holds back a message that would make a confidential result public, or pass on a redacted one as if it were
// whole.

// checkConfidentialInputs returns an inputError if an unsent message has to wait for the user. It must be built.
func (r *Reconciler) checkConfidentialInputs(ctx context.Context, rc *reconciliation, inputs *inputReader) error {
	if err := r.checkStore(ctx, rc, inputs); err != nil {
		return err
	}

	for _, ref := range inputs.redacted {
		if err := r.checkRedactedInput(ctx, rc, ref); err != nil {
			return err
		}
	}
	return nil
}

// checkStore requires spec.output.store of a job whose result may repeat a confidential one. The store isn't inherited,
// because the other job may be gone or changed when this one is applied again.
func (r *Reconciler) checkStore(ctx context.Context, rc *reconciliation, inputs *inputReader) error {
	job := rc.jobOrSelf()
	if job.Spec.Output.Store != "" {
		return nil
	}

	if source, store := inputs.confidentialSource(rc.related.Refined); source != "" {
		return newStoreError("Delegation "+source, job.Name, store)
	}
	if rc.delegation.Spec.Continues != nil {
		return nil
	}
	return r.checkStoreInContext(ctx, rc)
}

// checkStoreInContext is checkStore for the earlier jobs of a context, whose results the agent remembers.
func (r *Reconciler) checkStoreInContext(ctx context.Context, rc *reconciliation) error {
	job := rc.delegation

	for _, key := range rc.conversationKeys() {
		earlier, err := cache.ListDelegations(ctx, r.Client, job.Namespace, cache.ByConfidentialContext, key)
		if err != nil {
			return err
		}
		if len(earlier) > 0 {
			source := slices.MinFunc(earlier, func(a, b v1alpha1.Delegation) int { return cmp.Compare(a.Name, b.Name) })
			return newStoreError("Delegation "+source.Name, job.Name, source.Spec.Output.Store)
		}
	}

	// Nothing keeps that job from being deleted while this one waits, as by its TTL.
	if job.Status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForOutputStore {
		return newStoreError("an earlier job", job.Name, "Bucket or None")
	}
	return nil
}

func newStoreError(source, job string, store v1alpha1.OutputStore) error {
	return &inputError{
		Reason:   v1alpha1.ReasonInvalidSpec,
		WaitsFor: v1alpha1.WaitsForOutputStore,
		Summary:  "needs spec.output.store",
		Message: fmt.Sprintf("%s keeps its results out of the cluster, and %s may repeat them. "+
			"Set spec.output.store of %[2]s to %s, or to ConfigMap to let everyone who can view it read its result",
			source, job, store),
	}
}

// confidentialSource returns the name and the store of a job whose hidden results the message reads or refines, or "".
// Nothing can be read from a job with the None store, but its agent remembers the result.
func (in *inputReader) confidentialSource(refined []*record.Summary) (string, v1alpha1.OutputStore) {
	for _, job := range refined {
		if job != nil && (job.Store == v1alpha1.OutputBucket || job.Store == v1alpha1.OutputNone) {
			return job.Name, job.Store
		}
	}

	for _, job := range slices.Concat(in.completed, in.members) {
		if job != nil && job.Spec.Output.Store == v1alpha1.OutputBucket {
			return job.Name, v1alpha1.OutputBucket
		}
	}
	return "", ""
}

// checkRedactedInput requires the message's conversation to have each Secret of the conversation that a redacted result
// comes from, because the status doesn't say which one it quoted.
func (r *Reconciler) checkRedactedInput(
	ctx context.Context, rc *reconciliation, ref *v1alpha1.ArtifactReference,
) error {
	source, err := cache.GetDelegation(ctx, r.Client, rc.delegation.Namespace, ref.Delegation)
	if source == nil {
		return err
	}

	needed, err := r.listSecretRefs(ctx, source, record.ConversationKeys(source))
	if err != nil {
		return err
	}
	known, err := r.listSecretRefs(ctx, rc.delegation, rc.conversationKeys())
	if err != nil {
		return err
	}

	for _, secret := range needed {
		if !slices.Contains(known, secret) {
			return newInputError(v1alpha1.ReasonInvalidSpec, "input redacted",
				"the %s of Delegation %s is redacted, so the agent would lack a value: "+
					"recreate this Delegation with a part that takes key %q from Secret %q",
				resultName(ref), ref.Delegation, secret.Key, secret.Name)
		}
	}
	return nil
}
