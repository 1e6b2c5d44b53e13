// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file writes the audit log of users' decisions: replies, resolutions and retry requests. A user with the edit
// role can delete the objects, but not the log. Each line is written before the decision takes effect, so a crash may
// repeat a line but can't lose one.

// auditDecision writes one line, unless it would repeat the last line that this process wrote for the Delegation.
func (r *Reconciler) auditDecision(rc *reconciliation, kind, author string, when time.Time, details ...any) {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %#v", author, details))
	if rc.state.lastDecision == digest {
		return
	}
	rc.state.lastDecision = digest

	d := rc.delegation
	fields := []any{
		"decision", kind,
		"author", author,
		"decidedAt", when.UTC().Format(time.RFC3339),
		"namespace", d.Namespace,
		"delegation", d.Name,
		"uid", d.UID,
		"agent", d.AgentKey().String(),
	}
	r.AuditLog.Info("decision", append(fields, details...)...)
}

// auditSentReply logs a reply that is about to be sent. Request metadata that it has inherited from its job may
// determine for whom the tool runs. It is taken from the built request, because the cached job may lack it.
func (r *Reconciler) auditSentReply(rc *reconciliation) {
	var details []any
	metadata := rc.message.request.Metadata
	if rc.delegation.Spec.RequestMetadata == nil && len(metadata) > 0 {
		content, _ := json.Marshal(metadata) // it was decoded from JSON
		details = []any{"inheritedRequestMetadata", string(content)}
	}

	r.auditReply(rc, caller.UnfinishedJob(rc.related.Targets), "Sent", details...)
}

// auditReply logs a reply to a job, which is nil if it doesn't exist. Neither object may be trimmed. The outcome is
// Sent, or the reason with which the reply has ended.
func (r *Reconciler) auditReply(rc *reconciliation, job *v1alpha1.Delegation, outcome string, further ...any) {
	reply := rc.delegation
	details := []any{"outcome", outcome, "job", reply.Spec.Continues.Name}

	question := &v1alpha1.Question{}
	if job != nil {
		details = append(details, "jobAuthor", job.Spec.Author, "taskId", job.Status.TaskID)
		question = cmp.Or(record.QuestionOf(reply, job), question)
	}

	content, _ := message.MarshalSpec(reply) // in full, since the decision may be anywhere in it
	details = append(details,
		"questionNumber", question.Number,
		"questionDigest", reply.Spec.Continues.Digest,
		"question", question.Preview,
		"reply", string(content))

	if attempt := record.Read(reply).Attempt; attempt != nil && attempt.Inputs != nil {
		details = append(details, "inputDigests", attempt.Inputs)
	}

	r.auditDecision(rc, "reply", reply.Spec.Author, reply.CreationTimestamp.Time, append(details, further...)...)
}

// auditUpdate logs the decision that an update is about to record, if any: a resolution, or a reply that ends unsent.
func (r *Reconciler) auditUpdate(ctx context.Context, rc *reconciliation, update outbox.Update) error {
	if update.Journal == nil {
		return nil
	}

	resolution := update.Status.Delivery.Resolution
	if resolution != nil && !equality.Semantic.DeepEqual(resolution, rc.delegation.Status.Delivery.Resolution) {
		r.auditDecision(rc, "resolution", resolution.Author, resolution.Time.Time,
			"action", resolution.Action,
			"messageId", update.Status.Delivery.MessageID,
			"attempt", resolution.Attempt,
			"taskId", resolution.TaskID,
			"note", resolution.Note)
	}

	endsUnsent := update.Journal.End != nil && update.Journal.Attempt == nil
	if endsUnsent && rc.delegation.Spec.Continues != nil {
		return r.auditUnsentReply(ctx, rc, update.Status.Reason())
	}

	return nil
}

func (r *Reconciler) auditUnsentReply(ctx context.Context, rc *reconciliation, reason v1alpha1.Reason) error {
	reply, err := cache.GetFull(ctx, r.APIReader, rc.delegation)
	if err != nil {
		return err
	}
	rc.delegation = reply

	jobFinished := rc.related.Job != nil && caller.UnfinishedJob(rc.related.Targets) == nil
	if !jobFinished {
		r.auditReply(rc, caller.UnfinishedJob(rc.related.Targets), string(reason))
		return nil
	}

	// The cache drops the questions of a finished job. The job may be large, so reading it takes a write permit.
	return rc.withWritePermit(ctx, func() error {
		job, err := cache.GetDelegation(ctx, r.APIReader, reply.Namespace, reply.Spec.Continues.Name)
		if err != nil {
			return err
		}

		r.auditReply(rc, job, string(reason))
		return nil
	})
}

// auditRetryRequest logs a retry if spec.retryRequest has asked for it.
func (r *Reconciler) auditRetryRequest(rc *reconciliation, retry record.Retry) {
	if retry.Request == record.Read(rc.delegation).Retry.Request {
		return
	}

	request := rc.delegation.Spec.RetryRequest
	r.auditDecision(rc, "retry", request.Author, retry.Started,
		"request", request.Number,
		"messageId", request.MessageID,
		"taskId", rc.delegation.Status.TaskID,
		"force", request.Force)
}
