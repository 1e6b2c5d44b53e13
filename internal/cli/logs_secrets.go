// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// conversationSecrets holds the values that a job's conversation has taken from Secrets.
type conversationSecrets struct {
	values []string
	// incomplete is true if a value couldn't be read, so that any text of the task may quote it.
	incomplete bool
	// jobVersion is the job's resourceVersion at the last read. A reply changes the job before it is sent.
	jobVersion string
}

// refreshSecrets reads a conversation's Secrets with the user's permissions, unless its job is unchanged.
func (p *plugin) refreshSecrets(ctx context.Context, job *v1alpha1.Delegation, secrets *conversationSecrets) error {
	if secrets.incomplete || secrets.jobVersion == job.ResourceVersion {
		return nil
	}

	refs, err := p.listSecretRefs(ctx, job)
	if err != nil {
		return err
	}

	for _, ref := range refs {
		value, err := p.readSecretValue(ctx, job.Namespace, ref)
		if err != nil {
			p.note("warning: only the names and outcomes of calls are shown, because the task may quote a Secret: %v", err)
			secrets.incomplete = true
			return nil
		}

		if !slices.Contains(secrets.values, value) {
			secrets.values = append(secrets.values, value)
		}
	}

	secrets.jobVersion = job.ResourceVersion
	return nil
}

// listSecretRefs returns the keys of Secrets that a job's task may quote.
func (p *plugin) listSecretRefs(ctx context.Context, job *v1alpha1.Delegation) ([]v1alpha1.KeyReference, error) {
	selector := repliesTo(job)
	if job.Spec.ContextID != "" || len(job.Spec.Refines) > 0 {
		selector = fields.Everything() // no field selects the other jobs of a context
	}

	others, err := p.listDelegations(ctx, query{fields: []fields.Selector{selector}, notOlderThan: job.ResourceVersion})
	if err != nil {
		return nil, err
	}

	conversation := sets.New(record.ConversationKeys(job)...)
	refs := sets.New(record.SecretRefs(&job.Spec)...)
	for _, other := range others.items {
		if conversation.HasAny(record.SecretUseKeys(other)...) {
			refs.Insert(record.SecretRefs(&other.Spec)...)
		}
	}

	return refs.UnsortedList(), nil
}

func (p *plugin) readSecretValue(ctx context.Context, namespace string, ref v1alpha1.KeyReference) (string, error) {
	secret := &corev1.Secret{}
	if err := p.client.Get(ctx, client.ObjectKey{Namespace: namespace, Name: ref.Name}, secret); err != nil {
		return "", err
	}

	content, exists := secret.Data[ref.Key]
	if !exists {
		return "", fmt.Errorf("secret %q has no key %q", ref.Name, ref.Key)
	}
	return record.SecretValue(content), nil
}
