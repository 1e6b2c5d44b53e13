// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is the job's side of a conversation: it distinguishes the questions of a task, and numbers them. reply.go
// has the side of the replies.

const (
	// maxQuestions is how many entries status.questions keeps.
	maxQuestions = 20
	// repeatAfter is how long a task may still show a question after the agent has accepted the reply.
	repeatAfter = 30 * time.Second
)

// questionKind says how the question that a task shows relates to the latest one in the status.
type questionKind int

const (
	// sameQuestion is the latest question, perhaps in other words.
	sameQuestion questionKind = iota
	// newQuestion is the next question.
	newQuestion
	// repeatedQuestion is the latest question, long after its reply. The agent asks again, or it is slow.
	repeatedQuestion
)

// classifyQuestion compares the question in a response with the latest one in the status. A newer timestamp alone
// proves nothing, since some agents put the current time on each response.
func (dec jobDecision) classifyQuestion(r *CallResult) questionKind {
	t, latest := r.Task, dec.status.LatestQuestion()
	if latest == nil {
		return newQuestion
	}
	shown := fingerprintQuestion(t)
	hasOtherContent := knownToDiffer(shown.Message, latest.Fingerprint.Message) ||
		(dec.status.State.Interrupted() && t.State != dec.status.State)
	// An agent may add an artifact while it still shows the old question. So a change of the artifacts only counts if the
	// question has no message.
	hasChanged := hasOtherContent || knownToDiffer(shown.MessageID, latest.Fingerprint.MessageID) ||
		(shown.Message == "" && knownToDiffer(shown.Artifacts, latest.Fingerprint.Artifacts))
	replier := dec.Related.Replier
	isReplied := latest.IsReplied() ||
		(isClaimOf(latest, replier) && slices.Contains(t.History, replier.MessageID))
	// The history may have a reply that the status lacks: from another client, or from this cluster before it was restored
	// from an older snapshot.
	hasUnseenReply := !latest.IsReplied() && t.HasMessageAfter(latest.Fingerprint.LastUserMessageID, dec.pendingReplyID())
	switch {
	case (isReplied || hasUnseenReply || latest.Repeated) && hasChanged,
		hasOtherContent && (isNewer(t, dec.status.StateTime) || dec.mayHaveReply(latest)):
		return newQuestion
	case !dec.status.State.Interrupted() && (r.Operation != wire.SendMessage || hasChanged):
		// The task has worked in between. The response to a reply doesn't prove that: it may be older than the last poll.
		return newQuestion
	case hasUnseenReply, latest.IsReplied() && !r.Started.Before(latest.Reply.Time.Add(repeatAfter)):
		return repeatedQuestion
	}
	return sameQuestion
}

// isClaimOf reports whether a reply, which may be nil, has claimed the question.
func isClaimOf(q *v1alpha1.Question, reply *record.Summary) bool {
	return reply != nil && q.Reply != nil && q.Reply.UID == reply.UID
}

// hasOpenAttempt reports whether a reply may have reached a task, and the operator is still finding out.
func hasOpenAttempt(reply *record.Summary, task string) bool {
	r := reply.Record
	return !reply.Lifecycle.IsFinished() && !r.IsReleased() && !r.IsUnsent() && (r.JournalInferred || r.Attempt.Task == task)
}

// pendingReplyID returns the messageId of the reply that has the claim and will still mark the question; empty if none.
func (dec jobDecision) pendingReplyID() string {
	if replier := dec.Related.Replier; replier != nil && !replier.Lifecycle.IsFinished() {
		return replier.MessageID
	}
	return ""
}

// knownToDiffer reports whether a and b are both set and not equal. An empty value is unknown, as when a response
// leaves it out.
func knownToDiffer(a, b string) bool { return a != "" && b != "" && a != b }

// hasQuestionUpdate reports whether a task that asks shows something that status.questions lacks.
func (dec jobDecision) hasQuestionUpdate(r *CallResult) bool {
	if dec.classifyQuestion(r) != sameQuestion {
		return true
	}
	latest, shown := dec.status.LatestQuestion(), fingerprintQuestion(r.Task)
	return !latest.IsReplied() && (r.Task.State != dec.status.State ||
		(shown.Message != "" && shown.Message != latest.Fingerprint.Message) ||
		(shown.Artifacts != "" && shown.Artifacts != latest.Fingerprint.Artifacts))
}

// recordQuestion brings status.questions up to date with a response. It reports whether the task asks a further
// question.
func (dec jobDecision) recordQuestion(s *statusDraft, r *CallResult, sentID string) bool {
	t, kind := r.Task, newQuestion
	if t.State.Interrupted() {
		kind = dec.classifyQuestion(r)
	}
	// If the task moves on from a repeated question without a reply, the agent was only slow. The agent never asked
	// that question, so its entry is dropped.
	if q := s.LatestQuestion(); q != nil && q.Repeated && kind == newQuestion && !dec.mayHaveReply(q) {
		s.Questions = s.Questions[:len(s.Questions)-1]
	}
	if !t.State.Interrupted() {
		return false
	}
	if kind != sameQuestion {
		next := dec.numberQuestion(s.LatestQuestion(), r, sentID)
		if kind == repeatedQuestion {
			latest := s.LatestQuestion().DeepCopy()
			next.Repeated = true
			if len(t.MessageParts) > 0 { // without a message, the task may be asking something else
				next.Results = latest.Results
			}
			latest.Fingerprint.LastUserMessageID = next.Fingerprint.LastUserMessageID
			next.Fingerprint = latest.Fingerprint
		}
		s.Questions = append(s.Questions[max(0, len(s.Questions)+1-maxQuestions):], next)
	}
	q := s.LatestQuestion()
	if len(t.MessageParts) > 0 || q.Fingerprint.Message == "" { // the text of an artifact doesn't replace a message
		q.Preview = cmp.Or(quoteQuestion(t, dec.spec.Output.Store), q.Preview)
	}
	q.Fingerprint = mergeFingerprints(fingerprintQuestion(t), q.Fingerprint)
	q.Digest = digestQuestion(t.ID, q)
	return kind != sameQuestion
}

// quoteQuestion returns the text of a task's question. It is empty if the text comes from a result and results go to a
// bucket, since such results must not be stored in the cluster.
func quoteQuestion(t *wire.Task, store v1alpha1.OutputStore) string {
	if t.IsMessageFromResult && store == v1alpha1.OutputBucket {
		return ""
	}
	return t.Message
}

// numberQuestion returns the entry for a new question, with its number. previous is nil for the first question.
//
// If the task's history shows the job's own message, the count of user messages after it gives the number. Otherwise
// the number is certain only if the operator has seen the task begin, and has sent the reply to each earlier question.
func (dec jobDecision) numberQuestion(previous *v1alpha1.Question, r *CallResult, sentID string) v1alpha1.Question {
	q := v1alpha1.Question{Number: 1, Time: *stampTime(r.At), NumberUncertain: dec.record.HasMissedTaskStart()}
	if previous != nil {
		q.Number, q.NumberUncertain = previous.Number+1, previous.NumberUncertain || !dec.mayHaveReply(previous)
	}
	messages := r.Task.UserMessages
	switch own := r.Task.IndexOfUserMessage(dec.envelope.MessageID); {
	case r.Operation == wire.SendMessage && (own < 0 || r.Task.IndexOfUserMessage(sentID) < 0):
		// Such responses often lack the history.
		q.Fingerprint.LastUserMessageID = sentID
	case own >= 0:
		q.Number, q.NumberUncertain = max(q.Number, int32(len(messages)-own)), false
		q.Fingerprint.LastUserMessageID = messages[len(messages)-1].ID
	}
	return q
}

// mayHaveReply reports whether the agent may have accepted a reply to the latest question. A claim alone isn't enough.
func (dec jobDecision) mayHaveReply(q *v1alpha1.Question) bool {
	replier := dec.Related.Replier
	return q.IsReplied() || (isClaimOf(q, replier) && hasOpenAttempt(replier, dec.status.TaskID))
}

// countQuestions returns how many questions the task has asked.
func countQuestions(s *v1alpha1.DelegationStatus) int32 {
	if q := s.LatestQuestion(); q != nil {
		return q.Number
	}
	return 0
}

// questionRepeatTime is when to poll in order to see whether the task still shows a question that has its reply; zero
// if the task isn't in that situation.
func (dec jobDecision) questionRepeatTime() time.Time {
	if q := dec.status.LatestQuestion(); q != nil && q.IsReplied() && dec.status.State.Interrupted() {
		return q.Reply.Time.Add(repeatAfter)
	}
	return time.Time{}
}

// isReplyInFlight reports whether the response to a reply may still be written to the job. Until then the job records
// neither an end nor a question, since some agents show the result or the question only in that response.
func (dec jobDecision) isReplyInFlight() bool {
	return dec.Related.IsReplySending || dec.Now.Before(dec.replyDeadline())
}

// replyDeadline is when the open attempt of the reply that has the claim ends; zero if there is none.
func (dec jobDecision) replyDeadline() time.Time {
	replier := dec.Related.Replier
	if replier == nil || replier.Lifecycle.IsFinished() {
		return time.Time{}
	}
	switch a := replier.Record.Attempt; {
	case a == nil:
		return time.Time{}
	case replier.Record.Status.Attempts < a.Number:
		return a.Deadline
	case replier.IsOpen:
		// A copy may still bring the response. Counting from the first attempt keeps endless copies from holding the job.
		return a.First.Add(a.Deadline.Sub(a.Started))
	}
	return time.Time{}
}

// fingerprintQuestion identifies the question that a task asks.
func fingerprintQuestion(t *wire.Task) v1alpha1.QuestionFingerprint {
	var parts []wire.ArtifactPart
	for _, artifact := range t.Artifacts {
		parts = append(parts, artifact.Parts...)
	}
	return v1alpha1.QuestionFingerprint{
		MessageID: t.MessageID, Message: digestParts(t.MessageParts), Artifacts: digestParts(parts),
	}
}

// mergeFingerprints fills the fields that a response has left out from the recorded fingerprint.
func mergeFingerprints(shown, recorded v1alpha1.QuestionFingerprint) v1alpha1.QuestionFingerprint {
	return v1alpha1.QuestionFingerprint{
		MessageID: cmp.Or(shown.MessageID, recorded.MessageID),
		Message:   cmp.Or(shown.Message, recorded.Message),
		Artifacts: cmp.Or(shown.Artifacts, recorded.Artifacts),
		// The position in the history stays as first recorded, since any later user message is a reply to the question.
		LastUserMessageID: recorded.LastUserMessageID,
	}
}

// digestQuestion returns what a reply names in spec.continues.digest. It leaves out the id of the agent's message,
// since some agents make a new one for each response. A question with an uncertain number may look exactly like one
// from before a restore, so its time counts too.
func digestQuestion(task string, q *v1alpha1.Question) string {
	f := q.Fingerprint
	text := fmt.Appendf(nil, "%q %d %q %q %q", task, q.Number, f.Message, f.Artifacts, f.LastUserMessageID)
	if q.NumberUncertain {
		text = fmt.Appendf(text, " %d", q.Time.Unix())
	}
	hash := sha256.Sum256(text)
	hash[0] |= 0xc0 // the first digit becomes a letter, so that YAML never reads a digest as a number
	return hex.EncodeToString(hash[:8])
}

// digestParts returns "" for no parts. It leaves out the query of a URL, since signed URLs differ in each response.
func digestParts(parts []wire.ArtifactPart) string {
	if len(parts) == 0 {
		return ""
	}
	hash := sha256.New()
	for _, part := range parts {
		url, _, _ := strings.Cut(part.URL, "?")
		_, _ = fmt.Fprintf(hash, "%q %q %q %d\n", part.MediaType, part.Filename, url, len(part.Content))
		hash.Write(part.Content)
	}
	return hex.EncodeToString(hash.Sum(nil))
}
