// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package retry

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

type delegation = v1alpha1.Delegation

func TestDecideAfterTheFirstTry(t *testing.T) {
	now, record := time.Now(), Step{Record: true}
	for name, c := range map[string]struct {
		edit func(*delegation)
		want Step
	}{
		"retries failed task":  {func(*delegation) {}, record},
		"retries undelivered":  {func(d *delegation) { d.Status.Phase = v1alpha1.PhaseUndelivered }, record},
		"waits for backoff":    {func(d *delegation) { d.Spec.Retry.Backoff.Duration = time.Hour }, Step{Wait: time.Hour}},
		"skips lost task":      {edit: func(d *delegation) { d.Status.State = v1alpha1.TaskStateWorking }},
		"skips unknown":        {edit: func(d *delegation) { d.Status.Phase = v1alpha1.PhaseUnknown }},
		"skips unlisted phase": {edit: func(d *delegation) { d.Spec.Retry.When = []string{"Undelivered"} }},
		"skips expired":        {edit: func(d *delegation) { d.Spec.NotAfter = d.Status.CompletionTime }},
		"skips canceled":       {edit: func(d *delegation) { d.Spec.Cancel = true }},
		"skips reply":          {edit: func(d *delegation) { d.Spec.Continues = &v1alpha1.QuestionReference{} }},
		"stops at limit":       {edit: func(d *delegation) { d.Spec.Retry.Limit = 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			d := &delegation{Status: v1alpha1.DelegationStatus{
				Phase: v1alpha1.PhaseFailed, State: v1alpha1.TaskStateFailed, CompletionTime: &metav1.Time{Time: now},
			}}
			d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 1}
			c.edit(d)
			if got := Decide(now, d, d); got != c.want || IsActive(d) != (c.want != Step{}) {
				t.Errorf("got %+v, active %t; want %+v", got, IsActive(d), c.want)
			}
		})
	}
}

func TestRetryWaitsUntilDuplicateTasksAreCanceled(t *testing.T) {
	now := time.Now()
	d := &delegation{Status: v1alpha1.DelegationStatus{
		Phase: v1alpha1.PhaseFailed, State: v1alpha1.TaskStateFailed, CompletionTime: &metav1.Time{Time: now},
	}}
	d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 1}
	for _, isCanceled := range []bool{false, true} {
		d.Status.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-2", Canceled: isCanceled}}
		if got := Decide(now, d, d); got != (Step{Record: isCanceled}) || !IsActive(d) {
			t.Errorf("duplicate canceled: %t, got %+v, active %t", isCanceled, got, IsActive(d))
		}
	}
}

func TestLongNamesAndIDsStayValidAndDistinct(t *testing.T) {
	seen := map[string]bool{}
	for _, end := range []string{"a", "b"} {
		for _, n := range []int32{1, 10} {
			d := &delegation{}
			d.Name, d.Status.Retries = strings.Repeat("a.", 126)+end, n
			d.Spec.MessageID = "books/" + strings.Repeat("m", 193) + end
			try := BuildTry(d)
			id := try.Spec.MessageID
			if len(validation.IsDNS1123Subdomain(try.Name)) > 0 || NameOriginal(try) != d.Name || seen[try.Name] ||
				len(id) > 200 || !strings.HasPrefix(id, "books/") || seen[id] {
				t.Errorf("name %s, messageId %s", try.Name, id)
			}
			seen[try.Name], seen[id] = true, true
		}
	}
}

func TestTryAtSharedAgentKeepsNamespaceAndChosenContext(t *testing.T) {
	for context, want := range map[string]string{"books/c-uid": "", "books/close": "books/close"} {
		d := &delegation{}
		d.Namespace, d.UID, d.Spec.AgentRef.Namespace, d.Spec.ContextID, d.Status.Retries = "books", "uid", "hub", context, 2
		if s := BuildTry(d).Spec; s.MessageID != "books/uid-retry-2" || s.ContextID != want {
			t.Errorf("%s: messageId %q, contextId %q", context, s.MessageID, s.ContextID)
		}
	}
}

func TestTryCopiesTheMessageButNoDecisions(t *testing.T) {
	text := "Reconcile September"
	want := v1alpha1.DelegationSpec{Message: v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &text}}}, MessageID: "m-71-retry-1"}
	d := &delegation{Spec: v1alpha1.DelegationSpec{
		Message: want.Message, MessageID: "m-71", Cancel: true, Attempted: true, Suspend: true, Author: "anna", NotAfter: &metav1.Time{},
		Resolution: &v1alpha1.Resolution{}, Retry: &v1alpha1.RetryPolicy{}, TTLSecondsAfterFinished: new(int32(1)),
	}}
	d.Status.Retries = 1
	d.Labels = map[string]string{"batch": "7", "app.kubernetes.io/instance": "books", "kustomize.toolkit.fluxcd.io/name": "books"}
	try := BuildTry(d)
	if diff := cmp.Diff(want, try.Spec) + cmp.Diff(map[string]string{"batch": "7"}, try.Labels); diff != "" {
		t.Error(diff)
	}
}

// Otherwise a pause would reject the Delegations that wait for the result, and start the time to live.
func TestSuspendedRetryStaysPending(t *testing.T) {
	now := time.Now()
	d := &delegation{Status: v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUndelivered, CompletionTime: &metav1.Time{Time: now.Add(-time.Hour)}}}
	d.Spec.Retry, d.Spec.Suspend = &v1alpha1.RetryPolicy{Limit: 1}, true
	if step := Decide(now, d, d); step != (Step{}) || !IsPending(d, d) || !IsActive(d) || !IsSuspended(d, d) {
		t.Errorf("step %+v, pending %t, active %t, suspended %t", step, IsPending(d, d), IsActive(d), IsSuspended(d, d))
	}
	d.Spec.Suspend = false
	if step := Decide(now, d, d); !step.Record {
		t.Errorf("after the pause: %+v, want a new try", step)
	}
}
