// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestProgressDropsTheStartTimeOnceTheJobIsBeingSent(t *testing.T) {
	job := all(delegation("change", "Restart").phase(v1alpha1.PhasePending, "WaitingForStart", "starts at 02:00"))[0]
	job.Annotations = map[string]string{v1alpha1.JournalAnnotation: `{"number":1,"body":"x","deadline":"2130-01-01T00:00:00Z"}`}

	assert.Equal(t, "the words", strings.Fields(Progress(job, false)), []string{"change", "Sending"})
}
