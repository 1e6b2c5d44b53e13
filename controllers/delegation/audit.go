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
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file writes the audit log of people's decisions: replies, resolutions and retry requests. A user with the edit
// role can delete the objects, but not the log. Each line is written before the decision takes effect, so a crash may
// repeat a line but can't lose one.

// logDecision writes one line, unless it would repeat the last line that this process wrote for the Delegation.
func (r *Reconciler) logDecision(rc *reconciliation, kind, author string, when time.Time, details ...any) {
	d, digest := rc.delegation, sha256.Sum256(fmt.Appendf(nil, "%q %#v", author, details))
	if rc.memory.lastDecision == digest {
		return
	}
	rc.memory.lastDecision = digest
	r.AuditLog.Info("decision", append([]any{
		"decision", kind, "author", author, "decidedAt", when.UTC().Format(time.RFC3339),
		"namespace", d.Namespace, "delegation", d.Name, "uid", d.UID, "agent", d.AgentKey().String(),
	}, details...)...)
}

// logReply logs a reply to a job, which is nil if it doesn't exist. The reply must have its whole message, and the job
// its questions. The outcome is Sent, or the reason with which the reply has ended.
func (r *Reconciler) logReply(rc *reconciliation, job *v1alpha1.Delegation, outcome string) {
	d := rc.delegation
	to := d.Spec.Continues
	written, _ := json.Marshal(d.Spec.Message) // uncut, since the decision may be anywhere in it
	details := []any{"outcome", outcome, "job", to.Name}
	q := &v1alpha1.Question{}
	if job != nil {
		details = append(details, "jobAuthor", job.Spec.Author, "taskId", job.Status.TaskID)
		q = cmp.Or(record.FindQuestionOf(d, job), q)
	}
	details = append(details, "questionNumber", q.Number, "questionDigest", to.Digest,
		"question", q.Preview, "reply", string(written))
	if attempt := record.Read(d).Attempt; attempt != nil && attempt.Inputs != nil {
		details = append(details, "inputDigests", attempt.Inputs)
	}
	r.logDecision(rc, "reply", d.Spec.Author, d.CreationTimestamp.Time, details...)
}

// logUpdate logs the decision that an update is about to record, if any: a resolution, or a reply that ends without
// having been sent.
func (r *Reconciler) logUpdate(ctx context.Context, rc *reconciliation, u outbox.Update) error {
	was, is := &rc.delegation.Status, &u.Status
	if done := is.Delivery.Resolution; u.Journal != nil && done != nil &&
		!equality.Semantic.DeepEqual(done, was.Delivery.Resolution) {
		r.logDecision(rc, "resolution", done.Author, done.Time.Time,
			"action", done.Action, "messageId", is.Delivery.MessageID, "attempt", done.Attempt, "taskId", done.TaskID,
			"note", done.Note)
	}
	if rc.delegation.Spec.Continues == nil || u.Journal == nil || u.Journal.End == nil || u.Journal.Attempt != nil {
		return nil
	}
	return r.logUnsentReply(ctx, rc, is.Reason())
}

// logUnsentReply logs a reply that ends without having been sent. That often happens because its job has finished, and
// the cache drops the text of a finished job's questions. So it reads such a job from the API server. A job may be
// large, so that read counts as one of the namespace's concurrent writes.
func (r *Reconciler) logUnsentReply(ctx context.Context, rc *reconciliation, reason v1alpha1.Reason) error {
	reply, err := cache.GetComplete(ctx, r.APIReader, rc.delegation)
	if err != nil {
		return err
	}
	rc.delegation = reply
	job := rc.findUnfinishedJob()
	if job == nil && rc.related.Job != nil {
		if err := r.Agents.AwaitWrite(ctx, rc.name, choosePriority(reply, "")); err != nil {
			return err
		}
		defer r.Agents.EndWrite(rc.name)
		if job, err = cache.GetDelegation(ctx, r.APIReader, reply.Namespace, reply.Spec.Continues.Name); err != nil {
			return err
		}
	}
	r.logReply(rc, job, string(reason))
	return nil
}

// findUnfinishedJob returns the job that the Delegation replies to; nil if there is none, or if it is Done.
func (rc *reconciliation) findUnfinishedJob() *v1alpha1.Delegation {
	if job := rc.related.Job; job != nil && job.Record != nil {
		return job.Record.Delegation
	}
	return nil
}

// logRetryRequest logs spec.retryRequest if a person has requested the retry. Automatic retries aren't logged here.
func (r *Reconciler) logRetryRequest(rc *reconciliation, retry record.Retry) {
	if request := rc.delegation.Spec.RetryRequest; retry.IsRequested {
		r.logDecision(rc, "retry", request.Author, retry.Started,
			"request", request.Number,
			"messageId", request.MessageID, "taskId", rc.delegation.Status.TaskID, "force", request.Force)
	}
}
