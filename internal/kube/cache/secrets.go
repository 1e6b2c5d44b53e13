// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// An agent may quote what an earlier message of the conversation took from a Secret. This file finds those messages,
// including the ones of finished Delegations.

// BySecretUse has the Delegations whose message takes a value from a Secret, keyed by record.SecretUseKeys.
const BySecretUse = "spec.message.parts.valueFrom.secretKeyRef"

// maxStrippedSecretRefs bounds the references that the cache keeps of a finished Delegation.
const maxStrippedSecretRefs = 8

// stripParts returns parts that have nothing but a message's references to Secrets.
func stripParts(spec *v1alpha1.DelegationSpec) []v1alpha1.Part {
	refs := record.SecretRefs(spec)

	var parts []v1alpha1.Part
	for _, ref := range refs[:min(len(refs), maxStrippedSecretRefs)] {
		kept := &v1alpha1.KeyReference{Name: intern(ref.Name), Key: intern(ref.Key)}
		parts = append(parts, v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: kept}})
	}

	return parts
}
