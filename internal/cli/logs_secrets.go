// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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

	senders, err := p.listSecretSenders(ctx, job)
	if err != nil {
		return err
	}

	for _, sender := range senders {
		values, err := p.readSentSecrets(ctx, sender)
		if err != nil {
			p.note("warning: only the names and outcomes of calls are shown, because the task may quote a Secret: %v", err)
			secrets.incomplete = true
			return nil
		}
		secrets.values = append(secrets.values, values...)
	}

	slices.Sort(secrets.values)
	secrets.values = slices.Compact(secrets.values)
	secrets.jobVersion = job.ResourceVersion
	return nil
}

// listSecretSenders returns the Delegations whose values from Secrets a job's task may quote.
func (p *plugin) listSecretSenders(ctx context.Context, job *v1alpha1.Delegation) ([]*v1alpha1.Delegation, error) {
	selector := repliesTo(job)
	if job.Spec.ContextID != "" || len(job.Spec.Refines) > 0 {
		selector = fields.Everything() // no field selects the other jobs of a context
	}

	others, err := p.listDelegations(ctx, query{fields: []fields.Selector{selector}, notOlderThan: job.ResourceVersion})
	if err != nil {
		return nil, err
	}

	conversation := sets.New(record.ConversationKeys(job)...)
	senders := filter(others.items, func(d *v1alpha1.Delegation) bool {
		return conversation.HasAny(record.SecretUseKeys(d)...)
	})
	return union([]*v1alpha1.Delegation{job}, senders), nil
}

// readSentSecrets returns the values that a message has taken from Secrets. It fails if one may have changed since.
func (p *plugin) readSentSecrets(ctx context.Context, sender *v1alpha1.Delegation) ([]string, error) {
	sent := cmp.Or(sender.Status.StartTime, sender.Status.Delivery.FirstAttemptTime)

	var values []string
	for _, ref := range record.SecretRefs(&sender.Spec) {
		secret := &corev1.Secret{}
		if err := p.client.Get(ctx, client.ObjectKey{Namespace: sender.Namespace, Name: ref.Name}, secret); err != nil {
			return nil, err
		}
		if wasWrittenAfter(secret, sent) {
			return nil, fmt.Errorf("secret %q has changed since %s was sent", ref.Name, sender.Name)
		}

		values = append(values, record.SecretValue(secret.Data[ref.Key]))
	}

	return values, nil
}

// wasWrittenAfter returns false for a nil time.
func wasWrittenAfter(object metav1.Object, at *metav1.Time) bool {
	isLater := func(write metav1.ManagedFieldsEntry) bool { return at.Before(write.Time) }
	return slices.ContainsFunc(object.GetManagedFields(), isLater)
}
