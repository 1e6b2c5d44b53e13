// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// A reply belongs to one question. It waits for that question, checks that the agent still asks it, and claims it. Only
// then is it sent. The root is the Delegation that made the task: it counts the questions and holds the claim.

// FindQuestion returns the number of the question that a reply is for. Unless the spec names one, it is the question
// that is open, or else the next one. The reply's claim or first status write fixes it.
func FindQuestion(reply, root *v1alpha1.Delegation) int32 {
	number := root.Status.Interruptions
	if claim := root.Status.AnsweredBy; claim != nil && claim.UID == reply.UID {
		number = claim.Interruption
	} else if !root.Status.State.Interrupted() {
		number++
	}
	return cmp.Or(reply.Spec.Continues.Question, reply.Status.RepliesTo, number)
}

// FindEarliest returns the earliest open Delegation with d's task, which may be d. It replaces a deleted root.
// The others are of d's namespace.
func FindEarliest(d *v1alpha1.Delegation, others []v1alpha1.Delegation) *v1alpha1.Delegation {
	for i := range others {
		other := &others[i]
		hasSameTask := other.Status.TaskID == d.Status.TaskID && other.AgentKey() == d.AgentKey()
		if hasSameTask && !other.Status.Phase.Finished() && isOlder(other, d) {
			d = other
		}
	}
	return d
}

// DigestOpenQuestion returns the digest that a reply names in spec.continues.digest.
func DigestOpenQuestion(s *v1alpha1.DelegationStatus) string {
	return combineDigests(s.TaskID, s.QuestionDigest, s.QuestionArtifactsDigest)
}

func combineDigests(task, question, artifacts string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", task, question, artifacts)))
}

// checkFourEyes refuses a reply by the work's author. Work needs an author, or omitting it would evade the check.
func (c *decision) checkFourEyes() *Problem {
	root := c.Related.Root
	switch {
	case !c.Agent.NeedsFourEyes, c.spec.Continues == nil && c.attempt != nil:
		return nil
	case c.spec.Author == "":
		return c.explain(textNoAuthor)
	case c.spec.Continues == nil:
		return nil
	case root == nil || c.hasOtherAgent(root) || root.Spec.Author == "" || root.Spec.Continues != nil:
		return c.explain(textAskerUnknown, "target", c.spec.Continues.Name)
	case root.Spec.Author == c.spec.Author:
		return c.explain(textOwnWork, "author", c.spec.Author, "target", root.Name)
	}
	return nil
}

// claimQuestion waits for the question that the message replies to, and claims it. It returns nil if it may be sent.
func (c *decision) claimQuestion() Step {
	root := c.Related.Root
	if c.spec.Continues == nil {
		return nil
	}
	if p := c.checkQuestion(root); p != nil {
		return c.hold(p, c.waitForDeadline())
	}
	if c.attempt == nil { // later attempts verify it when their backoff is over
		if step := c.verifyQuestion(); step != nil {
			return step
		}
	}
	return c.claim(root)
}

// checkQuestion returns why the task doesn't accept the reply now, as far as the root's status shows.
func (c *decision) checkQuestion(root *v1alpha1.Delegation) *Problem {
	task, state, number := root.Status.TaskID, string(root.Status.State), FindQuestion(c.Delegation, root)
	switch earlier := c.checkEarlierReplies(root); {
	case root.Status.State.Terminal():
		return c.explain(textTaskEnded, "task", task, "state", state, "target", c.spec.Continues.Name)
	case root.Status.Phase.Finished():
		return c.explain(textLostTask, "target", root.Name, "task", task)
	case c.isQuestionClosed(root):
		return c.explainClosed(root.Status.State, root.Status.Question)
	case earlier != nil && !c.hasClaim(root):
		return earlier
	case number == root.Status.Interruptions:
		return c.checkClaim(root)
	case c.Agent.TakesWhileWorking && c.spec.Continues.Question == 0:
		return nil
	}
	return c.explain(textNotAsking, "task", task, "state", state, "number", fmt.Sprint(number))
}

// checkEarlierReplies says which reply without a claim goes first: one that may have been sent, or else the oldest that
// waits. A sent reply lacks its claim if the root was deleted, or if both were restored without their status.
func (c *decision) checkEarlierReplies(root *v1alpha1.Delegation) *Problem {
	oldest, question := c.Delegation, FindQuestion(c.Delegation, root)
	for _, other := range c.Related.Replies {
		switch claim := root.Status.AnsweredBy; {
		case other.UID == c.Delegation.UID:
		case isReplying(other, root) && (claim == nil || claim.UID != other.UID):
			return c.explain(textReplied, "other", other.Name)
		case c.canSendWhileWorking(c.Delegation) && !c.canSendWhileWorking(other): // the other one waits for a question
		case IsWaiting(other) && isOlder(other, oldest) && FindQuestion(other, root) == question && c.leadsToTask(other):
			oldest = other
		}
	}
	if oldest == c.Delegation {
		return nil
	}
	return c.explain(textOlderReply, "other", oldest.Name)
}

// canSendWhileWorking reports whether the task doesn't ask, and the agent accepts a reply anyway.
func (c *decision) canSendWhileWorking(reply *v1alpha1.Delegation) bool {
	return c.Agent.TakesWhileWorking && reply.Spec.Continues.Question == 0 && !c.Related.Root.Status.State.Interrupted()
}

// IsWaiting reports whether a message is to be sent and never was.
func IsWaiting(d *v1alpha1.Delegation) bool {
	return !IsOver(&d.Status) && d.Annotations[v1alpha1.AttemptAnnotation] == "" && d.Status.TaskID == "" &&
		d.DeletionTimestamp == nil && !d.Spec.Suspend
}

// isReplying reports whether the agent may have a reply to the question that root's task asks. Replies name their root,
// so those to an earlier Delegation with that name are listed too.
func isReplying(reply, root *v1alpha1.Delegation) bool {
	s := &reply.Status
	switch {
	case !root.Status.State.Interrupted(), s.State.Interrupted(), IsOver(s) && !s.State.Terminal():
		return false
	case reply.DeletionTimestamp != nil && !slices.Contains(reply.Finalizers, v1alpha1.DeliveryFinalizer):
		return false // the operator has released it, and its status stays as it is
	case s.TaskID != "": // some agents use an id again after a restart
		return s.TaskID == root.Status.TaskID && !s.CompletionTime.Before(root.Status.StartTime)
	}
	attempt, _ := ReadJournal(reply)
	if attempt == nil && wasAttempted(reply) {
		attempt = restoreAttempt(reply, root.Status.TaskID)
	}
	return attempt != nil && attempt.Task == root.Status.TaskID && (s.Attempts < attempt.Number || !s.Delivery.Failed())
}

// leadsToTask is false for a reply that only leads to a deleted Delegation. Such a reply is never sent.
func (c *decision) leadsToTask(reply *v1alpha1.Delegation) bool {
	for range MaxChain {
		target := reply.Spec.Continues.Name
		if target == c.Related.Root.Name || reply.Status.TaskID != "" {
			return true
		}
		i := slices.IndexFunc(c.Related.Replies, func(d *v1alpha1.Delegation) bool { return d.Name == target })
		if i < 0 {
			break
		}
		reply = c.Related.Replies[i]
	}
	return false
}

// isQuestionClosed reports whether the task is past the reply's question. A question with a digest was read by
// somebody, so it can't be a future question.
func (c *decision) isQuestionClosed(root *v1alpha1.Delegation) bool {
	number, latest := FindQuestion(c.Delegation, root), root.Status.Interruptions
	isOpen := number == latest && root.Status.State.Interrupted()
	return !isOpen && (number <= latest || c.spec.Continues.Digest != "")
}

func (c *decision) explainClosed(state v1alpha1.TaskState, question string) *Problem {
	if state.Interrupted() {
		return c.explain(textOtherQuestion, "question", question, "target", c.spec.Continues.Name)
	}
	return c.explain(textNoQuestion, "state", string(state))
}

// verifyQuestion compares spec.continues.digest with what the agent asks now, since the root's status is as old as its
// last poll. It returns nil if the reply may be sent.
func (c *decision) verifyQuestion() Step {
	if c.spec.Continues == nil || c.spec.Continues.Digest == "" {
		return nil
	}
	call := Call{Operation: GetTask, TaskID: c.envelope.TaskID, Until: c.capAtDeadline(time.Time{})}
	r, isUnsent := c.Calls[call.Key()], c.attempt == nil || c.allFailed(c.attempt.Number)
	switch {
	case r == nil || c.IsAgentBack || (r.isOld && r.Outcome == Accepted):
		return call
	case r.Task == nil:
		next := r.At.Add(max(lookupInterval(r.At.Sub(r.Since)), min(r.RetryAfter, maxRetryAfter)))
		if !c.Now.Before(next) {
			return call
		}
		wait := Wait{Until: c.capAtDeadline(next)}
		if r.isOld || !isUnsent {
			return wait
		}
		return c.hold(c.explain(textCantVerify, "reason", r.Reason), wait)
	case r.Task.State.Interrupted() && c.digestPolled(r.Task) == c.spec.Continues.Digest &&
		(c.Related.Root == nil || !c.isQuestionClosed(c.Related.Root)):
		return nil
	case isUnsent:
		return c.hold(c.explainClosed(r.Task.State, r.Task.Message), Wait{})
	case r.Task.State.Interrupted(), !r.Task.State.Terminal() && len(r.Task.History) > 0:
		return c.withholdCopy() // if the first copy never arrived, this one would reply to another question
	}
	return nil
}

// digestPolled returns the digest of the question that a poll showed. Omitted parts don't count as a change.
func (c *decision) digestPolled(t *Task) string {
	question, artifacts := t.DigestQuestion()
	if root := c.Related.Root; root != nil {
		question = cmp.Or(question, root.Status.QuestionDigest)
		artifacts = cmp.Or(artifacts, root.Status.QuestionArtifactsDigest)
	}
	return combineDigests(t.ID, question, artifacts)
}

// withholdCopy makes a reply Unknown that the agent may have, and whose question is closed.
func (c *decision) withholdCopy() Step {
	if end := c.attempt.Deadline; c.Now.Before(end) {
		return Wait{Until: end}
	}
	return c.recordUnknown(textUnknownReply)
}

// checkClaim says which other Delegation replies to the question. If the agent accepted that reply, this one lost.
func (c *decision) checkClaim(root *v1alpha1.Delegation) *Problem {
	claim, replier := root.Status.AnsweredBy, c.Related.Replier
	if claim == nil || claim.UID == c.Delegation.UID || replier == nil || replier.UID != claim.UID {
		return nil
	}
	isAccepted := replier.Status.TaskID != "" || replier.Status.Phase == v1alpha1.PhaseCompleted
	switch {
	case isAccepted && claim.Interruption == root.Status.Interruptions:
		return c.explain(textLostQuestion, "other", claim.Name, "target", root.Name)
	case isAccepted, IsOver(&replier.Status):
		return nil
	}
	return c.explain(textReplied, "other", claim.Name) // it may still arrive, even if it was for an earlier question
}

// restoreClaim gives the claim of an accepted reply to the Delegation that took the place of a deleted root. Without it
// the question would get a second reply. It returns nil if nothing is to be done.
func (c *decision) restoreClaim() Step {
	root := c.Related.Root
	if root == nil || root.Spec.Continues == nil || root.Status.AnsweredBy != nil || c.Agent.TakesWhileWorking ||
		root.Status.Interruptions != c.status.RepliesTo {
		return nil
	}
	return c.claim(root)
}

// hasClaim reports whether this Delegation has claimed the question that the task asks now.
func (c *decision) hasClaim(root *v1alpha1.Delegation) bool {
	claim := root.Status.AnsweredBy
	return claim != nil && claim.UID == c.Delegation.UID && claim.Interruption == root.Status.Interruptions
}

// claim returns the write of the claim; nil if it isn't needed.
func (c *decision) claim(root *v1alpha1.Delegation) Step {
	if !root.Status.State.Interrupted() || c.hasClaim(root) {
		return nil
	}
	return Claim{Root: root, Claim: v1alpha1.Claim{
		Name: c.Delegation.Name, UID: c.Delegation.UID, Author: c.spec.Author, Interruption: root.Status.Interruptions,
	}}
}
