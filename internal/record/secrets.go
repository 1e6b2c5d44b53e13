// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file determines which values from Secrets a task may quote, so that the manager and the plugin redact the same.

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

// SecretUseKeys returns the keys of the job and the context in which d has used a Secret, or nil if it uses none.
func SecretUseKeys(d *v1alpha1.Delegation) []string {
	if len(SecretRefs(&d.Spec)) == 0 {
		return nil
	}

	keys := []string{jobKey(d.Name)}
	if d.Spec.Continues != nil {
		keys = []string{jobKey(d.Spec.Continues.Name)}
	}

	// A message that still waits for its turn isn't part of the conversation.
	if d.Status.ContextID != "" {
		keys = append(keys, contextKey(d.Status.ContextID))
	} else if d.Spec.Attempted && d.Spec.ContextID != "" {
		keys = append(keys, contextKey(d.Spec.ContextID))
	}

	return keys
}

// ConversationKeys returns the SecretUseKeys of a job and its replies, of the jobs that it refines, and of the other
// messages in its contexts, in that order. A reply may stand in for its job.
func ConversationKeys(job *v1alpha1.Delegation, otherContexts ...string) []string {
	name := job.Name
	if job.Spec.Continues != nil {
		name = job.Spec.Continues.Name
	}

	keys := []string{jobKey(name)}
	for _, refined := range job.Spec.Refines {
		keys = append(keys, jobKey(refined.Name))
	}

	contexts := append([]string{job.Spec.ContextID, job.Status.ContextID}, otherContexts...)
	for _, id := range slices.Compact(contexts) {
		if id != "" {
			keys = append(keys, contextKey(id))
		}
	}

	return keys
}

// SecretValue returns the part of a Secret's content that is redacted. An agent rarely quotes a byte order mark, or the
// final line break.
func SecretValue(content []byte) string {
	return strings.TrimSpace(string(textutil.Decode(content)))
}

// jobKey returns the key of the named job and its replies.
func jobKey(name string) string {
	return "job/" + name
}

// contextKey returns the key of the Delegations in an A2A context.
func contextKey(id string) string {
	return "context/" + id
}
