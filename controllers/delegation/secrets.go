// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// An agent may quote what a message took from a Secret, and users who may not read that Secret can read what we store
// of its responses. This file collects those values, so that the client can redact them. They can't be stored, so after
// a restart they are read from their Secrets again.

const (
	// maxRememberedSecretBytes bounds the values that stay in memory for one job. Others are read again for each call.
	maxRememberedSecretBytes = 8 << 10
	// maxRereadSecretBytes is the size of the values beyond the remembered ones after which a call reads no more.
	maxRereadSecretBytes = 1 << 20
)

// secretMemory holds the values that a job's conversation has taken from Secrets, because a task still quotes a value
// after its Secret was changed or deleted. The zero value is ready for use, and it is safe for concurrent use.
type secretMemory struct {
	mu     sync.Mutex
	refs   []v1alpha1.KeyReference
	values []string
	bytes  int
}

// remember adds the current value of a key, and reports whether it fits.
func (m *secretMemory) remember(ref v1alpha1.KeyReference, value string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	if !slices.Contains(m.values, value) {
		if m.bytes+len(value) > maxRememberedSecretBytes {
			m.refs = slices.DeleteFunc(m.refs, func(other v1alpha1.KeyReference) bool { return other == ref })
			return false
		}

		m.values = append(m.values, value)
		m.bytes += len(value)
	}

	if !slices.Contains(m.refs, ref) {
		m.refs = append(m.refs, ref)
	}
	return true
}

func (m *secretMemory) has(ref v1alpha1.KeyReference) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	return slices.Contains(m.refs, ref)
}

func (m *secretMemory) list() []string {
	m.mu.Lock()
	defer m.mu.Unlock()

	return slices.Clone(m.values)
}

// secretMemoryOf returns the memory of the Delegation's job. A reply shares it, because both have to see the same text
// in a question.
func (r *Reconciler) secretMemoryOf(rc *reconciliation) *secretMemory {
	if job := rc.related.Job; job != nil {
		if state := r.sharedState(job.Key(), job.UID); state != nil {
			return &state.secrets
		}
	}

	return &rc.state.secrets
}

// loadSecrets returns the values to redact from the responses about a Delegation. It skips a Secret that is gone or
// unreadable, which must not stop a running job.
func (r *Reconciler) loadSecrets(ctx context.Context, rc *reconciliation) ([]string, error) {
	refs, err := r.listSecretRefs(ctx, rc.delegation, rc.conversationKeys())
	if err != nil {
		return nil, err
	}

	memory := r.secretMemoryOf(rc)
	var reread []string
	rereadBytes := 0

	for _, ref := range refs {
		if memory.has(ref) || rereadBytes >= maxRereadSecretBytes {
			continue
		}

		secret, err := r.Agents.Credentials.ReadAll(ctx, rc.delegation.Namespace, auth.KindSecret, ref.Name)
		if errors.Is(err, auth.ErrNotFound) || errors.Is(err, auth.ErrUnreadable) {
			continue
		}
		if err != nil {
			return nil, err
		}

		value := record.SecretValue(secret.Values[ref.Key])
		if value != "" && !memory.remember(ref, value) {
			reread = append(reread, value)
			rereadBytes += len(value)
		}
	}

	return slices.DeleteFunc(append(memory.list(), reread...), rc.isShownInQuestion), nil
}

// listSecretRefs returns the keys of Secrets that the agent may quote: those of d, and then those of the Delegations
// under the given keys of cache.BySecretUse.
func (r *Reconciler) listSecretRefs(
	ctx context.Context, d *v1alpha1.Delegation, keys []string,
) ([]v1alpha1.KeyReference, error) {
	ofOthers, err := r.listOtherSecretUses(ctx, d, keys)
	if err != nil {
		return nil, err
	}

	var refs []v1alpha1.KeyReference
	for _, use := range record.MergeSecretUses(record.SecretUses(d), ofOthers) {
		refs = append(refs, use.KeyReference)
	}
	return refs, nil
}

// listOtherSecretUses returns the Secrets that the Delegations besides d know of, under the given keys.
func (r *Reconciler) listOtherSecretUses(
	ctx context.Context, d *v1alpha1.Delegation, keys []string,
) ([]record.SecretUse, error) {
	var uses []record.SecretUse

	for _, key := range keys {
		others, err := cache.ListDelegations(ctx, r.Client, d.Namespace, cache.BySecretUse, key)
		if err != nil {
			return nil, err
		}

		for i := range others {
			if others[i].UID != d.UID {
				uses = record.MergeSecretUses(uses, record.SecretUses(&others[i]))
			}
		}
	}

	return uses, nil
}

// conversationKeys returns the keys in cache.BySecretUse of the messages that the Delegation's task may know.
func (rc *reconciliation) conversationKeys() []string {
	return record.ConversationKeys(rc.jobOrSelf(), rc.envelope().ContextID)
}

// isShownInQuestion reports whether the job's status shows a value anyway, as when a question names the account that
// its reply takes from a Secret. Redacting it from then on would turn that question into another one.
func (rc *reconciliation) isShownInQuestion(value string) bool {
	return slices.ContainsFunc(rc.jobOrSelf().Status.Questions, func(question v1alpha1.Question) bool {
		return strings.Contains(question.Preview, value)
	})
}

// jobOrSelf returns the unfinished job of a reply, or else the Delegation itself.
func (rc *reconciliation) jobOrSelf() *v1alpha1.Delegation {
	if job := rc.related.Job; job != nil && job.Record != nil {
		return job.Record.Delegation
	}

	return rc.delegation
}
