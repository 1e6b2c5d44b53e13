// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import "github.com/delegation-dev/delegation-operator/api/v1alpha1"

// This file finds out before a run is due whether the cluster would refuse it or hold it back. These problems can end
// without a change of the schedule, so a due run is still attempted. validateTemplate finds those that can't.

// planDryRun has the API server check the next run, after a change of the spec and for as long as it refuses runs. Only
// the API server knows all the rules, which include the cluster's own admission policies.
func (p *planner) planDryRun(cron cronSchedule) {
	if p.Submitted || p.Create != nil {
		return
	}

	isNewSpec := p.Schedule.Status.ObservedGeneration != p.Schedule.Generation
	if isNewSpec || p.hasFailureCondition() {
		p.DryRun = p.newScheduledRun(cron.next(p.Now))
	}
}

// explainUnsendableRuns returns why each run would wait for a user before it is sent, or "" if none would.
func (p *planner) explainUnsendableRuns() string {
	template := &p.spec.Template.Spec

	if p.AgentNeedsAuthor && template.Author == "" {
		return "the schedule needs an author: RemoteAgent " + p.Schedule.AgentKey().String() +
			" has spec.preventSelfApproval, so no run is sent without one; set spec.template.spec.author"
	}

	needsBucket := template.Output.Store == v1alpha1.OutputBucket
	if needsBucket && p.BucketMissing {
		return "no bucket configured: spec.template.spec.output.store is Bucket, so no run is sent without one; " +
			"an administrator has to set bucket.name in the chart, or the flag --bucket-name"
	}

	return ""
}
