// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestDuplicateTasksAreShownWithTheirState(t *testing.T) {
	const (
		accepted = v1alpha1.CancellationAccepted
		refused  = v1alpha1.CancellationRefused
	)

	for want, task := range map[string]v1alpha1.DuplicateTask{
		"isn't canceled yet":   {},
		"is being canceled":    {Cancellation: accepted, State: v1alpha1.TaskStateWorking},
		"was canceled":         {Cancellation: accepted, State: v1alpha1.TaskStateCanceled},
		"couldn't be canceled": {Cancellation: refused},
		"has completed":        {Cancellation: refused, State: v1alpha1.TaskStateCompleted},
		"has ended without":    {Cancellation: refused, State: v1alpha1.TaskStateFailed},
	} {
		d := &v1alpha1.Delegation{}
		task.TaskID = "t-2"
		d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{task}

		if got := TaskWarnings(d); len(got) != 1 || !strings.HasPrefix(got[0], "duplicate task t-2 "+want) {
			t.Errorf("%+v is shown as %q, want %q", task, got, want)
		}
	}
}

func TestRetryWithoutAnAttemptIsNotShownAsSent(t *testing.T) {
	d := &v1alpha1.Delegation{}
	d.Status.Attempts = 1
	d.Status.Delivery.Retry = 1

	for _, event := range Timeline(d) {
		if event.Label == "sent" {
			t.Errorf("the timeline has %+v, want no send", event)
		}
	}
}
