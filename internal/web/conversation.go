// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// conversation is the page for a job, its replies and its revisions.
type conversation struct {
	First *v1alpha1.Delegation
	// Job is the job in the URL. If the URL names a reply, it is the job that was replied to.
	Job *v1alpha1.Delegation
	// Timing follows the job's phase.
	Timing string
	// Latest is the newest revision, or nil if that is Job or there is none.
	Latest *v1alpha1.Delegation
	Gaps   []gap
	// Queue describes the job's position in the queue.
	Queue string
	// Check is set if a manager should have processed the job by now.
	Check state.Step
	Batch screen.Batch
	// Offer applies to the Delegation in the URL.
	Offer offer
	Turns []turn
	// Omitted counts the messages that don't fit on the page.
	Omitted int
	// Revisable is the name of the last job that can be revised.
	Revisable string
	// RevisionForbidden is true if the user may not ask for a revision of that job.
	RevisionForbidden bool
}

func (v *visit) showConversation(ctx context.Context) error {
	name := v.Request.PathValue("name")
	if unchanged := v.setVersion(v.conversationVersion(name)); unchanged {
		return v.sendNotModified()
	}

	named, err := v.getDelegation(ctx, name)
	if err != nil {
		return err
	}

	// A revision that was just created may not be in the index yet.
	relatives := v.index.relatives(append(state.Targets(named), name)...)
	relatives = slices.DeleteFunc(relatives, func(d *v1alpha1.Delegation) bool { return d.Name == name })
	relatives = append(relatives, named)

	summaries := listConversation(relatives, name)
	members, omitted, err := v.readMembers(ctx, summaries, named)
	if err != nil {
		return err
	}

	job := jobOf(named, members)
	page := conversation{
		First:     summaries[0],
		Job:       job,
		Timing:    screen.Timing(job, time.Now()),
		Latest:    laterRevision(job, summaries),
		Gaps:      v.index.gapsAfter(summaries),
		Queue:     v.queuePosition(named),
		Batch:     screen.ReadBatch(job, v.index.find),
		Check:     v.checkIfIgnored(named),
		Offer:     v.offerActions(ctx, named, "conversation"),
		Turns:     timeline(members, relatives),
		Omitted:   omitted,
		Revisable: lastRevisableJob(members),
	}
	page.RevisionForbidden = v.isRevisionForbidden(ctx, state.MapByName(members)[page.Revisable])

	// Load the latest results first, in case the page runs out of room.
	for i, t := range slices.Backward(page.Turns) {
		page.Turns[i].Files = v.loadFiles(ctx, t.Delegation, t.Source)
		if t.Need != "" && v.isNeedForbidden(ctx, t.Delegation) {
			page.Turns[i].Need = "See what it waits for"
		}
	}

	return v.render("conversation", jobTitle(page.First), page)
}

// isNeedForbidden reports whether the user may not give the reply or the decision that a Delegation waits for.
func (v *visit) isNeedForbidden(ctx context.Context, d *v1alpha1.Delegation) bool {
	if state.NeedsDecision(d) {
		return apierrors.IsForbidden(v.dryRunDecision(ctx, d))
	}
	if !state.HasOpenQuestion(d) {
		return false
	}

	q, err := compose.ReadQuestion(ctx, v.client, v.bucket, v.Namespace, d.Name)
	return err == nil && (apierrors.IsForbidden(v.dryRunReply(ctx, *q)) || v.selfApprovalRefusal(ctx, q) != "")
}

// conversationVersion returns nil if the Delegation isn't in the index.
func (v *visit) conversationVersion(name string) pageVersion {
	named := v.index.find(name)
	if named == nil {
		return nil
	}

	relatives := v.index.relatives(name)
	members := listConversation(relatives, name)

	version := pageVersion{
		name,
		v.queuePosition(named),
		v.checkIfIgnored(named),
		v.index.gapsAfter(members),
		screen.Timing(jobOf(named, members), coarseNow()),
	}
	if state.WaitsForJobs(named) {
		version = append(version, v.index.changes.Load())
	}
	version.addDelegations(members...)
	return version
}

// queuePosition looks at the other jobs only if this one is queued.
func (v *visit) queuePosition(d *v1alpha1.Delegation) string {
	if !state.IsQueued(d) {
		return ""
	}
	return describeQueue(d, v.index.jobsAhead())
}

// checkIfIgnored looks at the other jobs only if this one is overdue.
func (v *visit) checkIfIgnored(d *v1alpha1.Delegation) state.Step {
	now := time.Now()
	if !screen.IsIgnored(d, now) || state.BusyAgents(v.index.list(), now).Has(d.AgentKey()) {
		return state.Step{}
	}
	return state.CheckManagerStep(v.prompt, d.Namespace)
}

// listConversation returns the jobs of a conversation, oldest first, each followed by its replies.
func listConversation(all []*v1alpha1.Delegation, name string) []*v1alpha1.Delegation {
	var tasks [][]*v1alpha1.Delegation
	taskOf := map[string]int{}
	for _, n := range screen.Conversation(all, name) {
		if n.Delegation == nil || n.Repeated {
			continue
		}

		task, hasParent := taskOf[n.Parent]
		if !hasParent || n.Delegation.Spec.Continues == nil {
			task = len(tasks)
			tasks = append(tasks, nil)
		}

		taskOf[n.Name] = task
		tasks[task] = append(tasks[task], n.Delegation)
	}

	slices.SortStableFunc(tasks, func(a, b []*v1alpha1.Delegation) int {
		return a[0].CreationTimestamp.Compare(b[0].CreationTimestamp.Time)
	})
	return slices.Concat(tasks...)
}

// readMembers reads as many complete Delegations as fit on the page, always including the named one.
func (v *visit) readMembers(
	ctx context.Context, summaries []*v1alpha1.Delegation, named *v1alpha1.Delegation,
) (members []*v1alpha1.Delegation, omitted int, err error) {
	name := named.Name
	count := min(len(summaries), pageSize)
	omitted = len(summaries) - count
	start := min(omitted, slices.IndexFunc(summaries, func(d *v1alpha1.Delegation) bool { return d.Name == name }))

	loadedBytes := 0
	for _, summary := range summaries[start : start+count] {
		if summary.Name == name {
			loadedBytes += estimateBytes(named)
			members = append(members, named)
			continue
		}
		if loadedBytes > maxConversationBytes {
			omitted++
			continue
		}

		d, err := v.getDelegation(ctx, summary.Name)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, 0, err
		}

		loadedBytes += estimateBytes(d)
		members = append(members, d)
	}

	return members, omitted, nil
}

// jobOf returns the job among members that d replies to, or else d itself.
func jobOf(d *v1alpha1.Delegation, members []*v1alpha1.Delegation) *v1alpha1.Delegation {
	if d.Spec.Continues == nil {
		return d
	}

	job := state.MapByName(members)[d.Spec.Continues.Name]
	if job == nil || job.Spec.Continues != nil {
		return d
	}
	return job
}

// laterRevision returns the last job of a conversation, or nil if that is the given job.
func laterRevision(job *v1alpha1.Delegation, members []*v1alpha1.Delegation) *v1alpha1.Delegation {
	for _, d := range slices.Backward(members) {
		if d.Name == job.Name {
			return nil
		}
		if len(d.Spec.Refines) > 0 {
			return d
		}
	}
	return nil
}

func lastRevisableJob(members []*v1alpha1.Delegation) string {
	for _, d := range slices.Backward(members) {
		if state.IsRevisable(d) {
			return d.Name
		}
	}
	return ""
}

// submitConversation handles a jobAction or a revision.
func (v *visit) submitConversation(ctx context.Context) error {
	name := v.Request.PathValue("name")
	form := v.Request.PostForm

	var err error
	if form.Has("action") {
		err = v.submitAction(ctx, name, form)
	} else {
		name, err = v.createRevision(ctx, form)
	}
	if err != nil {
		v.refuse(err)
		return v.showConversation(ctx)
	}

	return v.redirect(v.Link("conversation", name))
}
