// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// conversationSecrets holds the values that a job's conversation has taken from Secrets.
type conversationSecrets struct {
	values []string
	// incomplete is true if a value couldn't be read, so that any text of the task may quote it.
	incomplete bool
	// replies are the job's replies that were read. Their values stay known after they are deleted.
	replies map[types.UID]*v1alpha1.Delegation
	// jobVersion is the job's resourceVersion at the last read. A reply changes the job before it is sent.
	jobVersion string
}

// refreshSecrets reads a conversation's Secrets with the user's permissions, unless its job is unchanged.
func (p *plugin) refreshSecrets(ctx context.Context, job *v1alpha1.Delegation, secrets *conversationSecrets) error {
	if secrets.incomplete || secrets.jobVersion == job.ResourceVersion {
		return nil
	}

	messages, err := p.listConversation(ctx, job)
	if err != nil {
		return err
	}

	for _, message := range messages {
		values, err := p.readSentSecrets(ctx, message)
		if err != nil {
			p.withholdTexts(secrets, err)
			return nil
		}

		secrets.values = append(secrets.values, values...)
		if isReplyTo(job, message) {
			secrets.replies[message.UID] = message
		}
	}

	slices.Sort(secrets.values)
	secrets.values = slices.Compact(secrets.values)
	secrets.jobVersion = job.ResourceVersion
	return nil
}

// withholdTexts marks the secrets as incomplete, and says why the first time.
func (p *plugin) withholdTexts(secrets *conversationSecrets, cause error) {
	if !secrets.incomplete {
		p.note("warning: only the names and outcomes of calls are shown, because the task may quote a Secret: %v", cause)
	}
	secrets.incomplete = true
}

// checkReplies returns an error if the task may quote a reply of which it is unknown what it took from Secrets.
func (s *conversationSecrets) checkReplies(job *v1alpha1.Delegation, task *wire.Task) error {
	for _, reply := range recordedReplies(job) {
		// Unless HasMore is set, the reply had only text and data from its own spec.
		if reply.HasMore && s.replies[reply.UID] == nil {
			return fmt.Errorf("the reply %s was deleted", reply.Name)
		}
	}

	// The status keeps only the last questions, and none from before the job was created again. Replies are counted,
	// because an agent may change their ids.
	known := sets.New[types.UID]()
	for _, question := range job.Status.Questions {
		if question.Reply != nil {
			known.Insert(question.Reply.UID)
		}
	}
	for uid, reply := range s.replies {
		if reply.Status.TaskID == task.ID {
			known.Insert(uid)
		}
	}

	first := max(0, task.IndexOfUserMessage(job.Status.Delivery.MessageID))
	if len(task.UserMessages)-first-1 > known.Len() {
		return errors.New("it has a reply that the cluster doesn't know")
	}
	return nil
}

// recordedReplies returns the replies that a job's status lists, including those to its earlier tasks.
func recordedReplies(job *v1alpha1.Delegation) []v1alpha1.Reply {
	var replies []v1alpha1.Reply
	for _, retry := range job.Status.RetryHistory {
		for _, question := range retry.Questions {
			replies = append(replies, question.Reply)
		}
	}

	for _, question := range job.Status.Questions {
		if question.Reply != nil {
			replies = append(replies, *question.Reply)
		}
	}
	return replies
}

// listConversation returns a job, its replies, and the other Delegations whose values from Secrets its task may quote.
func (p *plugin) listConversation(ctx context.Context, job *v1alpha1.Delegation) ([]*v1alpha1.Delegation, error) {
	selector := repliesTo(job)
	if job.Spec.ContextID != "" || len(job.Spec.Refines) > 0 {
		selector = fields.Everything() // no field selects the other jobs of a context
	}

	others, err := p.listDelegations(ctx, query{fields: []fields.Selector{selector}, notOlderThan: job.ResourceVersion})
	if err != nil {
		return nil, err
	}

	conversation := sets.New(record.ConversationKeys(job)...)
	messages := filter(others.items, func(d *v1alpha1.Delegation) bool {
		return isReplyTo(job, d) || conversation.HasAny(record.SecretUseKeys(d)...)
	})
	return union([]*v1alpha1.Delegation{job}, messages), nil
}

func isReplyTo(job, d *v1alpha1.Delegation) bool {
	return d.Spec.Continues != nil && d.Spec.Continues.Name == job.Name
}

// readSentSecrets returns the values that a message, or its conversation before it, has taken from Secrets. It fails if
// one may have changed since.
func (p *plugin) readSentSecrets(ctx context.Context, sender *v1alpha1.Delegation) ([]string, error) {
	var values []string
	for _, use := range record.SecretUses(sender) {
		secret := &corev1.Secret{}
		if err := p.client.Get(ctx, client.ObjectKey{Namespace: sender.Namespace, Name: use.Name}, secret); err != nil {
			return nil, err
		}
		if hasChangedSince(secret, use) {
			return nil, fmt.Errorf("secret %q has changed since its key %q was sent", use.Name, use.Key)
		}

		values = append(values, record.SecretValue(secret.Data[use.Key]))
	}

	return values, nil
}

// hasChangedSince also checks the key, because its removal leaves no entry in the managed fields.
func hasChangedSince(secret *corev1.Secret, use record.SecretUse) bool {
	if use.Sent.IsZero() {
		return false
	}

	_, hasKey := secret.Data[use.Key]
	isLater := func(write metav1.ManagedFieldsEntry) bool { return write.Time != nil && write.Time.After(use.Sent) }
	return !hasKey || slices.ContainsFunc(secret.ManagedFields, isLater)
}
