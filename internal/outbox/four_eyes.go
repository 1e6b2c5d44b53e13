// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file enforces spec.fourEyes of a RemoteAgent: no user may reply to work that they have caused. An admission
// policy ensures that each author field names the user who wrote it. The journal remembers earlier authors after the
// spec has changed.

const (
	// maxAuthors limits the size of the journal. If a job has more authors, they count as unknown.
	maxAuthors = 32
	// policyCheckInterval is the time between two checks for the admission policy while it is missing.
	policyCheckInterval = 10 * time.Second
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

// checkFourEyes refuses a reply by an author of the job. It also refuses a job or a retry without an author, since that
// would evade the check. A reply needs a digest, which shows that its author has seen the question.
func (dec *decision) checkFourEyes() *Problem {
	job := dec.Related.Job
	switch {
	case !dec.Agent.NeedsFourEyes, dec.spec.Continues == nil && dec.attempt != nil:
		return nil
	case dec.spec.Author == "":
		return dec.explain(textNoAuthor)
	case dec.retry.lacksAuthor():
		return dec.explain(textNoRetryAuthor)
	case dec.spec.Continues == nil:
		return nil
	case job == nil || dec.hasOtherAgent(job) || slices.Contains(ListAuthors(job), ""):
		return dec.explain(textAskerUnknown, "target", dec.spec.Continues.Name)
	case slices.Contains(ListAuthors(job), dec.spec.Author):
		return dec.explain(textOwnWork, "author", dec.spec.Author, "target", job.Name)
	case dec.spec.Continues.Digest == "":
		return dec.explain(textNoDigest, "target", job.Name)
	}
	return nil
}

// lacksResolutionAuthor reports whether four eyes forbid a resolution, because it doesn't say who has decided.
func (dec *decision) lacksResolutionAuthor(r *v1alpha1.Resolution) bool {
	return dec.Agent.NeedsFourEyes && r.Author == ""
}

// awaitAuthorPolicy blocks a reply while the admission policy isn't in force, because anybody could then forge an
// author. It returns nil if the reply may be sent.
func (dec *decision) awaitAuthorPolicy() Step {
	if !dec.Agent.NeedsFourEyes || dec.spec.Continues == nil || dec.Related.AuthorPolicy.IsInForce {
		return nil
	}
	p, next := dec.explain(textNoPolicy, "detail", dec.Related.AuthorPolicy.Detail), dec.Now.Add(policyCheckInterval)
	if dec.attempt == nil {
		return limitWait(dec.reportNotSent(p, dec.waitForDeadline()), next)
	}
	return limitWait(dec.reportBlockedAttempt(p), next)
}
