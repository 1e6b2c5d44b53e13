// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// This file logs the decisions of people: replies, resolutions and retry requests. An editor can delete the objects,
// but not the log. Each line is written before the decision has an effect, so a crash may repeat a line but loses none.

// decisionLog is separate from the manager's log, which drops frequent lines and has a level. A flood of decisions
// must not hide one.
var decisionLog = slog.New(slog.NewJSONHandler(os.Stderr, nil))

// logDecision writes one line, unless this process has just written it.
func logDecision(p *pass, kind, author string, when time.Time, details ...any) {
	d, digest := p.delegation, sha256.Sum256(fmt.Appendf(nil, "%q %#v", author, details))
	if p.memory.lastDecision == digest {
		return
	}
	p.memory.lastDecision = digest
	decisionLog.Info("decision", append([]any{
		"decision", kind, "author", author, "decidedAt", when.UTC().Format(time.RFC3339),
		"namespace", d.Namespace, "delegation", d.Name, "uid", d.UID, "agent", d.AgentKey().String(),
	}, details...)...)
}

// logReply logs a reply, which must have its whole message. The outcome is Sent, or the reason with which it has ended.
func logReply(p *pass, outcome string) {
	d := p.delegation
	to := d.Spec.Continues
	written, _ := json.Marshal(d.Spec.Message) // uncut, since the decision may be anywhere in it
	details := []any{"outcome", outcome, "job", to.Name}
	if job := p.related.Job; job != nil {
		details = append(details, "jobAuthor", job.Spec.Author, "taskId", job.Status.TaskID)
	}
	q := outbox.FindQuestionOf(d, p.related.Job)
	details = append(details, "questionNumber", q.Number, "questionDigest", cmp.Or(to.Digest, q.Digest),
		"question", q.Preview, "reply", string(written))
	if journal, _ := outbox.ReadJournal(d); journal.Attempt != nil && journal.Attempt.Inputs != nil {
		details = append(details, "inputDigests", journal.Attempt.Inputs)
	}
	logDecision(p, "reply", d.Spec.Author, d.CreationTimestamp.Time, details...)
}

// logUpdate logs the decision that an update is about to record: a resolution, or the end of a reply that was never
// attempted.
func (r *DelegationReconciler) logUpdate(ctx context.Context, p *pass, u outbox.Update) error {
	was, is := &p.delegation.Status, &u.Status
	if done := is.Delivery.Resolution; u.Journal != nil && done != nil &&
		!equality.Semantic.DeepEqual(done, was.Delivery.Resolution) {
		logDecision(p, "resolution", done.Author, done.Time.Time,
			"action", done.Action, "messageId", is.Delivery.MessageID, "attempt", done.Attempt, "taskId", done.TaskID)
	}
	if p.delegation.Spec.Continues == nil || u.Journal == nil || u.Journal.End == nil || u.Journal.Attempt != nil {
		return nil
	}
	full, err := getUncached(ctx, r.Live, p.delegation)
	if err == nil {
		p.delegation = full
		logReply(p, string(is.Reason()))
	}
	return err
}

// logRetryRequest logs the request that a retry carries out, if it has one.
func logRetryRequest(p *pass, retry outbox.Retry) {
	if request := p.delegation.Spec.RetryRequest; retry.IsRequested {
		logDecision(p, "retry", request.Author, retry.Started,
			"request", request.Number,
			"messageId", request.MessageID, "taskId", p.delegation.Status.TaskID, "force", request.Force)
	}
}
