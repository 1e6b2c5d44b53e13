// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// groundsPrefix begins what a model says before a question. The text of that question follows.
const groundsPrefix = "the grounds of "

// checkGrounds checks that a status has the model's words only beside their own question, and only until its reply.
func (s *sim) checkGrounds(d *v1alpha1.Delegation) {
	status := &d.Status
	if strings.Contains(status.Summary+status.Message(), groundsPrefix) {
		s.violate(promiseTruth, "%s reports the model's words as its state; it is %s", d.Name, formatStatus(d))
	}

	subject, hasWords := strings.CutPrefix(status.StateMessage, groundsPrefix)
	if !hasWords {
		return
	}

	question := status.LatestQuestion()
	isUnanswered := status.State.Interrupted() && question != nil && !question.IsReplied()
	if !isUnanswered || question.Preview != subject {
		s.violate(promiseTruth, "%s has the grounds of %q; it is %s", d.Name, subject, formatStatus(d))
	}
}
