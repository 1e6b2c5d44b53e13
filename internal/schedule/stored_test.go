// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredRunNamesAndMessageIDs(t *testing.T) {
	tests := map[string]struct {
		agentNamespace string
		qualifier      string
		wantID         string
	}{
		"the ID begins with the namespace":       {wantID: "finance/close/2026-09-30T06:05Z"},
		"a qualifier follows the namespace":      {qualifier: "eu", wantID: "finance/eu/close/2026-09-30T06:05Z"},
		"a shared agent's ID gets no prefix yet": {agentNamespace: "agents", wantID: "close/2026-09-30T06:05Z"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			at := time.Date(2026, time.September, 30, 8, 5, 0, 0, time.FixedZone("CEST", 2*60*60))
			s := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: "finance", Name: "close"}}
			s.Spec.MessageIDQualifier = tc.qualifier
			s.Spec.Template.Spec.AgentRef.Namespace = tc.agentNamespace
			s.Status.MissedTimes = []metav1.Time{{Time: at}}

			run := newRun(s, at)
			backfill, err := NewBackfill(s, "2026-09-30")
			if err != nil {
				t.Fatal(err)
			}

			assert.Stored(t, "the run's name", run.Name, "close-20260930-0605z")
			assert.Stored(t, "the run's time", run.Annotations[v1alpha1.ScheduledTimeAnnotation], "2026-09-30T06:05:00Z")
			assert.Stored(t, "the run's messageId", run.Spec.MessageID, tc.wantID)
			assert.Stored(t, "the backfill's name", backfill.Name, "close-20260930-0605z-backfill")
			assert.Stored(t, "the backfill's messageId", backfill.Spec.MessageID, tc.wantID)
		})
	}
}
