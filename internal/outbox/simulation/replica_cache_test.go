// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is what a reconcile reads before it decides.

// reconcileScope is what one reconcile knows, as in the controller.
type reconcileScope struct {
	id         int
	delegation *v1alpha1.Delegation
	agent      outbox.Agent
	endpoint   int
	related    relatedObjects
	receipt    receiptVersion
	// body is the message as it would be sent now. The decision gets it only after it has asked for it, which sets bodyBuilt.
	body      outbox.Body
	bodyBuilt bool
	// readAt is when the replica read all this.
	readAt time.Duration
	// decidedAt is when the replica last decided to send the message.
	decidedAt time.Time
}

// relatedObjects is Related with whole Delegations instead of their summaries.
type relatedObjects struct {
	job           *v1alpha1.Delegation
	claimingReply *v1alpha1.Delegation
	replies       []*v1alpha1.Delegation
	refined       []*v1alpha1.Delegation
	sameMessage   []*v1alpha1.Delegation
	inContext     []*v1alpha1.Delegation
	renamedTo     string
}

func (s *sim) summarizeRelated(related *relatedObjects) outbox.Related {
	return outbox.Related{
		Targets:       record.Targets{Job: s.summarize(related.job), Refined: s.summarizeAll(related.refined)},
		ClaimingReply: s.summarize(related.claimingReply),
		Replies:       s.summarizeAll(related.replies),
		SameMessage:   s.summarizeAll(related.sameMessage),
		InContext:     s.summarizeAll(related.inContext),
		RenamedTo:     related.renamedTo,
	}
}

func (s *sim) summarizeAll(versions []*v1alpha1.Delegation) []*record.Summary {
	var summaries []*record.Summary
	for _, version := range versions {
		summaries = append(summaries, s.summarize(version))
	}
	return summaries
}

// summarize parses each stored version only once. Otherwise parsing would take a fifth of the simulation's time.
func (s *sim) summarize(version *v1alpha1.Delegation) *record.Summary {
	if s.summaries[version] == nil {
		s.summaries[version] = record.Summarize(version)
	}
	return s.summaries[version]
}

// readScope reads what a decision needs. It returns nil while the cache doesn't show a write of this process to a related Delegation.
func (r *fakeReplica) readScope(id int, d *v1alpha1.Delegation) *reconcileScope {
	s := r.sim
	r.memory(id).Observe(d, s.now())

	scope := &reconcileScope{id: id, delegation: d, readAt: s.elapsed}
	if record.IsDone(d) {
		return scope
	}

	remote := s.remoteAgents[r.remoteAgentVersion]
	scope.endpoint = remote.endpoint
	scope.agent = s.plan.agent.contract(remote)
	scope.agent.MayHaveOtherStore = s.plan.agent.namesStore && s.seed%2 == 0

	isFresh := r.readReferences(scope)
	if !isFresh {
		return nil
	}

	if d.Status.TaskID == "" {
		envelope := record.Read(d).Envelope(s.summarizeRelated(&scope.related).Targets, scope.agent.ChoosesContextIDs)
		r.readCompetitors(scope, envelope.ContextID)
		scope.receipt = s.server.receiptFor(d)
		scope.body = s.body(id, envelope)
	}
	return scope
}

// readReferences reads the Delegations that the spec and the status name. It reports whether the cache shows all writes to them.
func (r *fakeReplica) readReferences(scope *reconcileScope) bool {
	isFresh := true
	get := func(name string) *v1alpha1.Delegation {
		ids := r.cachedIDs(func(d *v1alpha1.Delegation) bool { return d.Name == name })
		if len(ids) == 0 {
			return nil
		}
		if !r.showsOwnWrite(ids[0]) {
			isFresh = false
		}
		return r.cached(ids[0])
	}

	d := scope.delegation
	job := d
	if isReply(d) {
		job = get(d.Spec.Continues.Name)
		scope.related.job = job
		for _, id := range r.repliesTo(d.Spec.Continues.Name) {
			scope.related.replies = append(scope.related.replies, r.cached(id))
		}
	}
	scope.related.claimingReply = r.claimingReply(job, get)

	if d.Status.TaskID == "" {
		for _, reference := range d.Spec.Refines {
			scope.related.refined = append(scope.related.refined, get(reference.Name))
		}
	}
	return isFresh
}

// readCompetitors reads the other Delegations with the same messageId or in the same context.
func (r *fakeReplica) readCompetitors(scope *reconcileScope, contextID string) {
	d := scope.delegation
	for id := range r.sim.server.objects {
		other := r.cached(id)
		if other == nil || id == scope.id || record.MessageID(other) != record.MessageID(d) {
			continue
		}

		scope.related.sameMessage = append(scope.related.sameMessage, other)
		if outbox.IsRename(d, other) {
			scope.related.renamedTo = other.Name
		}
	}

	if !isReply(d) && contextID != "" {
		scope.related.inContext = r.jobsInContext(d, contextID)
	}
}

// claimingReply returns the reply that has the latest claim on a question of the job, unless the agent has accepted it.
func (r *fakeReplica) claimingReply(job *v1alpha1.Delegation, get func(name string) *v1alpha1.Delegation) *v1alpha1.Delegation {
	claim := caller.PendingClaim(r.sim.summarize(job))
	if claim == nil {
		return nil
	}

	reply := get(claim.Name)
	if reply == nil || reply.UID != claim.UID {
		return nil
	}
	return reply
}

// body returns the message as it would be sent now. Its second part, if it has one, comes from a ConfigMap.
func (s *sim) body(id int, envelope record.Envelope) outbox.Body {
	parts := s.server.objects[id].lastKnown().Spec.Message.Parts
	body := outbox.Body{Content: wire.Content{Message: *parts[0].Text}, Rejection: s.facts[id].rejects}
	body.CancelsTask = s.cancelsTask(id)

	if len(parts) > 1 {
		version := s.facts[id].inputVersion
		if version == 0 {
			body.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
			return body
		}
		body.Content.Inputs = "v" + strconv.Itoa(version)
		body.Inputs = map[int]string{1: body.Content.Inputs}
	}

	body.Content.Text = body.Content.Message + " " + body.Content.Inputs
	digested := append([]string{body.Content.Text, envelope.ContextID, envelope.TaskID}, envelope.References...)
	body.Digest = strings.Join(digested, "/")
	return body
}

// cached returns a Delegation as the cache shows it, or nil if it doesn't.
func (r *fakeReplica) cached(id int) *v1alpha1.Delegation {
	return r.sim.server.objects[id].asOf(r.cacheRevision)
}

// cachedIDs lists the Delegations in the cache that meet a condition.
func (r *fakeReplica) cachedIDs(matches func(*v1alpha1.Delegation) bool) []int {
	var ids []int
	for id := range r.sim.server.objects {
		if d := r.cached(id); d != nil && matches(d) {
			ids = append(ids, id)
		}
	}
	return ids
}

// showsOwnWrite reports whether the cache shows the last write of this process to a Delegation.
func (r *fakeReplica) showsOwnWrite(id int) bool {
	return r.cacheRevision >= r.memory(id).writtenRevision
}

// repliesTo lists the unfinished replies to a job.
func (r *fakeReplica) repliesTo(jobName string) []int {
	return r.cachedIDs(func(d *v1alpha1.Delegation) bool {
		return isReply(d) && d.Spec.Continues.Name == jobName && !record.IsDone(d)
	})
}

// jobsInContext lists the other jobs that share a context key with d, or that are in one of the further contexts.
func (r *fakeReplica) jobsInContext(d *v1alpha1.Delegation, furtherContextIDs ...string) []*v1alpha1.Delegation {
	otherJobs := r.cachedIDs(func(other *v1alpha1.Delegation) bool { return other.UID != d.UID && !isReply(other) })
	if len(otherJobs) == 0 {
		return nil
	}

	keys := outbox.ContextKeys(r.sim.summarize(d))
	for _, contextID := range furtherContextIDs {
		keys = append(keys, wire.NormalizeContextID(contextID))
	}
	isShared := func(key string) bool { return slices.Contains(keys, key) }

	var jobs []*v1alpha1.Delegation
	for _, id := range otherJobs {
		job := r.cached(id)
		if slices.ContainsFunc(outbox.ContextKeys(r.sim.summarize(job)), isShared) {
			jobs = append(jobs, job)
		}
	}
	return jobs
}
