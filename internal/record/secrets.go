// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file determines which values from Secrets a task may quote, so that the manager and the plugin redact the same.

// MaxSecretUses bounds the keys of Secrets that are recorded for a conversation, and read for one call.
const MaxSecretUses = 64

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

// Conversation is what a job's journal keeps of the earlier messages of its conversation, which may be deleted first.
type Conversation struct {
	// Secrets are the keys from which those messages have taken values.
	Secrets []SecretUse `json:"secrets"`
}

// SecretUse is a key of a Secret whose value an agent may know.
type SecretUse struct {
	v1alpha1.KeyReference
	// Sent is when the value was first sent, or zero if it is unsent. A later change hides the value that was sent.
	Sent time.Time `json:"sent,omitzero"`
}

// SecretUses returns the keys of Secrets that d's message uses, followed by those that its journal records.
func SecretUses(d *v1alpha1.Delegation) []SecretUse {
	var sent time.Time
	if at := cmp.Or(d.Status.StartTime, d.Status.Delivery.FirstAttemptTime); at != nil {
		sent = at.UTC()
	}

	var uses []SecretUse
	for _, ref := range SecretRefs(&d.Spec) {
		uses = append(uses, SecretUse{KeyReference: ref, Sent: sent})
	}

	if !RecordsConversation(d) {
		return uses
	}
	return MergeSecretUses(uses, Read(d).Conversation.secrets())
}

// RecordsConversation reports whether the journal of d may have a Conversation. It parses no JSON.
func RecordsConversation(d *v1alpha1.Delegation) bool {
	return strings.Contains(d.Annotations[v1alpha1.JournalAnnotation], `"conversation":{`)
}

// MergeSecretUses appends the keys that uses lacks, up to MaxSecretUses. Each key keeps its earliest time.
func MergeSecretUses(uses, more []SecretUse) []SecretUse {
	uses = slices.Clone(uses)

	for _, use := range more {
		i := slices.IndexFunc(uses, func(known SecretUse) bool { return known.KeyReference == use.KeyReference })
		if i < 0 && len(uses) < MaxSecretUses {
			uses = append(uses, use)
		} else if i >= 0 && use.isSentBefore(uses[i]) {
			uses[i] = use
		}
	}
	return uses
}

func (u SecretUse) isSentBefore(other SecretUse) bool {
	return !u.Sent.IsZero() && (other.Sent.IsZero() || u.Sent.Before(other.Sent))
}

// With returns a Conversation that also has the given keys, or nil if there are none. c may be nil.
func (c *Conversation) With(secrets []SecretUse) *Conversation {
	if len(secrets) == 0 {
		return c
	}
	return &Conversation{Secrets: MergeSecretUses(c.secrets(), secrets)}
}

func (c *Conversation) secrets() []SecretUse {
	if c == nil {
		return nil
	}
	return c.Secrets
}

// SecretUseKeys returns the keys of the job and the context in which d has used a Secret, or nil if it knows of none.
func SecretUseKeys(d *v1alpha1.Delegation) []string {
	if len(SecretRefs(&d.Spec)) == 0 && !RecordsConversation(d) {
		return nil
	}

	name := d.Name
	if d.Spec.Continues != nil {
		name = d.Spec.Continues.Name
	}
	return append([]string{jobKey(name)}, enteredContextKeys(d)...)
}

// ConfidentialKeys returns the keys of the context in which a job has hidden its results, or nil if it hides none.
func ConfidentialKeys(d *v1alpha1.Delegation) []string {
	store := d.Spec.Output.Store
	if store != v1alpha1.OutputBucket && store != v1alpha1.OutputNone {
		return nil
	}
	return enteredContextKeys(d)
}

// enteredContextKeys returns nil for a message that still waits for its turn, which isn't part of the conversation.
func enteredContextKeys(d *v1alpha1.Delegation) []string {
	if d.Status.ContextID == "" && !d.Spec.Attempted {
		return nil
	}
	return contextKeys(d.Spec.ContextID, d.Status.ContextID)
}

// ConversationKeys returns the keys of a job and its replies, of the jobs that it refines, and of the other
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
	return append(keys, contextKeys(contexts...)...)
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

// contextKeys returns the keys of the Delegations in the given A2A contexts.
func contextKeys(ids ...string) []string {
	var keys []string
	for _, id := range ids {
		if id != "" {
			keys = append(keys, "context/"+wire.NormalizeContextID(id))
		}
	}
	return slices.Compact(keys)
}
