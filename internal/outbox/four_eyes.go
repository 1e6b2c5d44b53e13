// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// At a RemoteAgent with fourEyes, no user replies to work that they have caused. An admission policy makes the
// authors true, and the journal remembers them when the spec has changed.

const (
	// maxAuthors bounds the journal. A job with more authors counts as one whose authors aren't known.
	maxAuthors = 32
	// policyRetry is the time between two checks for the admission policy while it is missing.
	policyRetry = 10 * time.Second
)

// ListAuthors returns the users who have caused a job's work: its creator, and the authors of the resolutions and retry
// requests that the operator has carried out. An empty name stands for a user who isn't known.
func ListAuthors(job *v1alpha1.Delegation) []string {
	journal, err := ReadJournal(job)
	authors := append([]string{job.Spec.Author}, journal.EarlierAuthors...)
	if retry := restoreRetry(job, journal.Retry); retry.Request > 0 {
		authors = append(authors, retry.Author)
	}
	if done := cmp.Or(journal.Resolution, job.Status.Delivery.Resolution); done != nil {
		authors = append(authors, done.Author)
	}
	if err != nil || len(journal.EarlierAuthors) > maxAuthors {
		authors = append(authors, "")
	}
	return authors
}

// collectAuthors returns the EarlierAuthors of a journal that replaces an earlier one.
func collectAuthors(earlier, next Journal) []string {
	listLatest := func(j Journal) []string {
		return []string{j.Retry.Author, cmp.Or(j.Resolution, &v1alpha1.ResolutionStatus{}).Author}
	}
	authors := earlier.EarlierAuthors
	for _, name := range listLatest(earlier) {
		if name != "" && !slices.Contains(append(listLatest(next), authors...), name) && len(authors) <= maxAuthors {
			authors = append(authors, name)
		}
	}
	return authors
}

// checkFourEyes refuses a reply by an author of the work. Work needs its authors, or omitting them would evade the
// check. A reply needs the digest, so that it is for a question that its author has seen.
func (c *decision) checkFourEyes() *Problem {
	job := c.Related.Job
	switch {
	case !c.Agent.NeedsFourEyes, c.spec.Continues == nil && c.attempt != nil:
		return nil
	case c.spec.Author == "":
		return c.explain(textNoAuthor)
	case c.retry.lacksAuthor():
		return c.explain(textNoRetryAuthor)
	case c.spec.Continues == nil:
		return nil
	case job == nil || c.hasOtherAgent(job) || slices.Contains(ListAuthors(job), ""):
		return c.explain(textAskerUnknown, "target", c.spec.Continues.Name)
	case slices.Contains(ListAuthors(job), c.spec.Author):
		return c.explain(textOwnWork, "author", c.spec.Author, "target", job.Name)
	case c.spec.Continues.Digest == "":
		return c.explain(textNoDigest, "target", job.Name)
	}
	return nil
}

// lacksDecider reports whether four eyes forbid a resolution, because it doesn't say who has decided.
func (c *decision) lacksDecider(r *v1alpha1.Resolution) bool {
	return c.Agent.NeedsFourEyes && r.Author == ""
}

// awaitAuthorPolicy holds a reply back while authors prove nothing. It returns nil if the reply may be sent.
func (c *decision) awaitAuthorPolicy() Step {
	if !c.Agent.NeedsFourEyes || c.spec.Continues == nil || c.Related.AuthorPolicy.IsInForce {
		return nil
	}
	p, next := c.explain(textNoPolicy, "detail", c.Related.AuthorPolicy.Detail), c.Now.Add(policyRetry)
	if c.attempt == nil {
		return until(c.hold(p, c.waitForDeadline()), next)
	}
	return until(c.holdAttempt(p), next)
}
