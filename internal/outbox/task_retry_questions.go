// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file keeps what users have replied to across a retry, which clears status.questions.

// maxRetryQuestions limits the questions of all entries of status.retryHistory together.
const maxRetryQuestions = 20

// repliedQuestions returns the questions of the latest task whose replies have taken effect.
func repliedQuestions(status *v1alpha1.DelegationStatus) []v1alpha1.RepliedQuestion {
	var replied []v1alpha1.RepliedQuestion
	for _, q := range status.Questions {
		if q.HasFinalReply() {
			replied = append(replied, v1alpha1.RepliedQuestion{Time: q.Time, Preview: q.Preview, Reply: *q.Reply})
		}
	}

	return replied
}

// dropOldestQuestions applies maxRetryQuestions to a history, in place.
func dropOldestQuestions(history []v1alpha1.RetryRecord) {
	room := maxRetryQuestions
	for i, earlier := range slices.Backward(history) {
		kept := min(room, len(earlier.Questions))
		room -= kept

		history[i].Questions = nil
		if kept > 0 {
			history[i].Questions = earlier.Questions[len(earlier.Questions)-kept:]
		}
	}
}
