// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestListedTokensCoverAllTasksOfAJob(t *testing.T) {
	cases := map[string]struct {
		earlier, latest int64
		want            string
	}{
		"the tasks add up":                       {earlier: 100, latest: 20, want: "120"},
		"a task without a report leaves it open": {latest: 20, want: "20+"},
		"nothing is shown without any report":    {want: "-"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{}
			d.Status.TaskID = "task-2"
			d.Status.Tokens.Total = tc.latest
			d.Status.RetryHistory = []v1alpha1.RetryRecord{{TaskID: "task-1", Tokens: v1alpha1.TokenUsage{Total: tc.earlier}}}

			assert.Equal(t, "the cell", totalTokens(d), tc.want)
		})
	}
}
