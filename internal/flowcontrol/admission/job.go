// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"cmp"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Job is a Delegation that starts tasks at an agent.
type Job struct {
	Name    types.NamespacedName
	Agent   types.NamespacedName
	Created time.Time
	// FirstAttempt and LastAttempt are when those attempts of the job's message began. They are zero if it is untried.
	FirstAttempt time.Time
	LastAttempt  time.Time
}

// JobOf returns what the queue needs to know about a Delegation.
func JobOf(d *v1alpha1.Delegation) Job {
	job := Job{
		Name:    types.NamespacedName{Namespace: d.Namespace, Name: d.Name},
		Agent:   d.AgentKey(),
		Created: d.CreationTimestamp.Time,
	}

	if attempt := record.Read(d).Attempt; attempt != nil {
		job.FirstAttempt = attempt.First
		job.LastAttempt = attempt.Started
	}
	return job
}

// Compare orders the jobs of one namespace at one agent. It is negative if j goes before other.
func (j Job) Compare(other Job) int {
	return cmp.Or(j.queueTime().Compare(other.queueTime()), cmp.Compare(j.Name.Name, other.Name.Name))
}

// queueTime returns when the job counts as created. The longer its message has been failing, the more new jobs may
// overtake it. So one refusal doesn't starve a job, and messages that are always refused don't starve the others.
func (j Job) queueTime() time.Time {
	if j.isUntried() {
		return j.Created
	}
	return j.LastAttempt.Add(j.LastAttempt.Sub(j.FirstAttempt))
}

func (j Job) isUntried() bool {
	return j.LastAttempt.IsZero()
}
