// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// wantPlan describes a plan. It identifies runs by their scheduled times.
type wantPlan struct {
	create  string
	cancel  []string
	last    string
	missed  string
	next    string
	event   string
	reason  v1alpha1.Reason
	stalled bool
	// until is checked only if it is set.
	until string
	// message is a substring of the Ready condition's message.
	message string
}

func checkPlan(t *testing.T, b *builder, plan Plan, want wantPlan) {
	t.Helper()

	ready := readyCondition(t, plan)
	got := wantPlan{
		last:    formatMinute(plan.Status.LastScheduleTime),
		missed:  formatMinute(plan.Status.LastMissedTime),
		next:    formatMinute(plan.Status.NextScheduleTime),
		reason:  v1alpha1.Reason(ready.Reason),
		stalled: meta.IsStatusConditionTrue(plan.Status.Conditions, v1alpha1.ConditionStalled),
	}
	if plan.Create != nil {
		got.create = scheduledTime(b, record.Summarize(plan.Create))
	}
	for _, run := range plan.Cancel {
		got.cancel = append(got.cancel, scheduledTime(b, run))
	}
	if len(plan.Events) > 0 {
		got.event = plan.Events[0].Reason
	}

	if diff := cmp.Diff(want, got, cmp.AllowUnexported(want), cmpopts.IgnoreFields(want, "until", "message")); diff != "" {
		t.Errorf("plan (-want +got):\n%s", diff)
	}
	if !strings.Contains(ready.Message, want.message) {
		t.Errorf("the message %q lacks %q", ready.Message, want.message)
	}
	if want.until != "" && !plan.Until.Equal(at(t, want.until)) {
		t.Errorf("the plan holds until %s, want %s", formatTime(plan.Until), want.until)
	}
	if isReady := ready.Status == metav1.ConditionTrue; isReady == got.stalled {
		t.Errorf("Ready is %t and Stalled is %t, want exactly one of them", isReady, got.stalled)
	}
}

func readyCondition(t *testing.T, plan Plan) *metav1.Condition {
	t.Helper()

	ready := meta.FindStatusCondition(plan.Status.Conditions, v1alpha1.ConditionReady)
	if ready == nil {
		t.Fatalf("the conditions are %+v, want Ready among them", plan.Status.Conditions)
	}

	return ready
}

func scheduledTime(b *builder, run *record.Summary) string {
	when, _ := timeOf(b.s, run)
	return when.Format(messageIDTimeLayout)
}

func formatMinute(m *metav1.Time) string {
	if m == nil {
		return ""
	}
	return m.UTC().Format(messageIDTimeLayout)
}

func checkCreatesRun(t *testing.T, plan Plan) {
	t.Helper()

	if plan.Create == nil {
		t.Errorf("the plan creates no run, want one; the status is %+v", plan.Status)
	}
}

func checkCreatesNoRun(t *testing.T, plan Plan) {
	t.Helper()

	if plan.Create != nil {
		t.Errorf("the plan creates a run, want none; the status is %+v", plan.Status)
	}
}

// checkDeletes checks that the plan deletes exactly the given runs, in any order.
func checkDeletes(t *testing.T, plan Plan, want ...*v1alpha1.Delegation) {
	t.Helper()

	if diff := cmp.Diff(names(summarize(want...)), names(plan.Delete), cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Errorf("deleted runs (-want +got):\n%s", diff)
	}
}
