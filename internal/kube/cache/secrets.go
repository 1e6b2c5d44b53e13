// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// An agent may quote what an earlier message of the conversation took from a Secret. This file finds those messages,
// including the ones of finished Delegations.

// BySecretUse has the Delegations whose message takes a value from a Secret, keyed by JobKey and ContextKey.
const BySecretUse = "spec.message.parts.valueFrom.secretKeyRef"

// maxStrippedSecretRefs bounds the references that the cache keeps of a finished Delegation.
const maxStrippedSecretRefs = 8

// JobKey returns the BySecretUse key of the named job and its replies.
func JobKey(name string) string {
	return "job/" + name
}

// ContextKey returns the BySecretUse key of the Delegations in an A2A context.
func ContextKey(id string) string {
	return "context/" + id
}

// SecretRefs returns the keys of Secrets from which a message takes values.
func SecretRefs(spec *v1alpha1.DelegationSpec) []v1alpha1.KeyReference {
	var refs []v1alpha1.KeyReference
	for _, part := range spec.Message.Parts {
		if part.ValueFrom == nil || part.ValueFrom.SecretKeyRef == nil {
			continue
		}

		if ref := *part.ValueFrom.SecretKeyRef; !slices.Contains(refs, ref) {
			refs = append(refs, ref)
		}
	}

	return refs
}

func secretUseKeys(d *v1alpha1.Delegation) []string {
	if len(SecretRefs(&d.Spec)) == 0 {
		return nil
	}

	keys := []string{JobKey(d.Name)}
	if d.Spec.Continues != nil {
		keys = []string{JobKey(d.Spec.Continues.Name)}
	}

	// A message that still waits for its turn isn't part of the conversation.
	if d.Status.ContextID != "" {
		keys = append(keys, ContextKey(d.Status.ContextID))
	} else if d.Spec.Attempted && d.Spec.ContextID != "" {
		keys = append(keys, ContextKey(d.Spec.ContextID))
	}

	return keys
}

// stripParts returns parts that have nothing but a message's references to Secrets.
func stripParts(spec *v1alpha1.DelegationSpec) []v1alpha1.Part {
	refs := SecretRefs(spec)

	var parts []v1alpha1.Part
	for _, ref := range refs[:min(len(refs), maxStrippedSecretRefs)] {
		kept := &v1alpha1.KeyReference{Name: intern(ref.Name), Key: intern(ref.Key)}
		parts = append(parts, v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: kept}})
	}

	return parts
}
