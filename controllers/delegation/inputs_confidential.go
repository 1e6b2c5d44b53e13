// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file holds back a message that would make a confidential result public, or pass on a redacted one as if it were
// whole.

// checkConfidentialInputs returns an inputError if an unsent message has to wait for the user. It must be built.
func (r *Reconciler) checkConfidentialInputs(ctx context.Context, rc *reconciliation, inputs *inputReader) error {
	if err := checkStore(rc, inputs); err != nil {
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
func checkStore(rc *reconciliation, inputs *inputReader) error {
	job := rc.jobOrSelf()
	if job.Spec.Output.Store != "" {
		return nil
	}

	source, store := inputs.confidentialSource(rc.related.Refined)
	if source == "" {
		return nil
	}

	return newInputError(v1alpha1.ReasonInvalidSpec, "needs spec.output.store",
		"Delegation %s keeps its results out of the cluster, and %s may repeat them: "+
			"set its spec.output.store to %s, or to ConfigMap to let everyone who can view it read its result",
		source, job.Name, store)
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
