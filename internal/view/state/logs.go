// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// LogsStep returns the step that shows what a job's agent has done, if the user has something to check: a question, a
// failure, or a task without progress. Otherwise it returns the zero value.
func LogsStep(p Prompt, d *v1alpha1.Delegation) Step {
	hasFailed := record.IsFinished(d) && record.CanRetry(d) && !record.IsDeclined(d) && !HasLostTask(d)
	isStuck := d.Status.Reason() == v1alpha1.ReasonNoProgress || d.Status.Reason() == v1alpha1.ReasonQueueBlocked
	needsCheck := HasOpenQuestion(d) || hasFailed || isStuck

	if d.Spec.Continues != nil || d.Status.TaskID == "" || !needsCheck {
		return Step{}
	}
	return Step{"See its calls and their results, if you may read the agent's credentials and port-forward to it",
		p.Command("logs", d)}
}
