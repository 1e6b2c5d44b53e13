// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// A rerun replaces a failed run. It has that run's time, and the schedule's current template.

// rerunSuffix follows the name and the messageId of the failed run, so that each run has at most one rerun.
const rerunSuffix = "-rerun"

// NewRerun returns the run that replaces a failed one.
func NewRerun(schedule *v1alpha1.DelegationSchedule, failed *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	at, err := time.Parse(time.RFC3339, failed.Annotations[v1alpha1.ScheduledTimeAnnotation])
	if err != nil {
		return nil, fmt.Errorf("%s has no valid annotation %s", failed.Name, v1alpha1.ScheduledTimeAnnotation)
	}

	return NewManualRun(schedule, failed.Name+rerunSuffix, record.MessageID(failed)+rerunSuffix, at)
}
