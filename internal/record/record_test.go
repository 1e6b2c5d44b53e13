// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"os"
	"regexp"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestReadNamesTheState(t *testing.T) {
	type (
		spec   = v1alpha1.DelegationSpec
		status = v1alpha1.DelegationStatus
		sent   = v1alpha1.DeliveryStatus
	)
	const (
		none     = ""
		attempt1 = `{"number":1,"body":"b","deadline":"2026-09-30T12:00:00Z"}`
		attempt2 = `{"number":2,"body":"b","deadline":"2026-09-30T12:00:00Z"}`
		ended    = `{"end":{"phase":"Undelivered","reason":"Undelivered","time":"2026-09-30T12:00:00Z"}}`
		retried  = `{"retry":{"number":1,"earlierTasks":1,"earlierAttempts":1}}`
	)
	refused := status{Phase: v1alpha1.PhasePending, Attempts: 1, Delivery: sent{State: v1alpha1.DeliveryNotAccepted}}
	resent := status{Phase: v1alpha1.PhaseSending, Attempts: 1, Delivery: sent{
		State: v1alpha1.DeliveryInDoubt, Resolution: &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1},
	}}
	failed := status{Phase: v1alpha1.PhaseFailed, TaskID: "t-1", State: v1alpha1.TaskStateFailed}
	duplicated := failed
	duplicated.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-2"}}
	requestRetryOf := func(messageID string) spec {
		return spec{MessageID: "m-1", RetryRequest: &v1alpha1.RetryRequest{Number: 1, MessageID: messageID}}
	}
	for _, c := range []struct {
		name      string
		journal   string
		spec      spec
		status    status
		lifecycle Lifecycle
		delivery  Delivery
	}{
		{"a new Delegation", none, spec{}, status{}, Active, Fresh},
		{"an attempt without an outcome", attempt1, spec{}, status{}, Active, InDoubt},
		{"a refused attempt", attempt1, spec{}, refused, Active, NotAccepted},
		{"an attempt after a refused one", attempt2, spec{}, refused, Active, InDoubt},
		{"a restore has dropped the journal and the status", none, spec{Attempted: true}, status{}, Active, InDoubt},
		{"a restore has dropped the journal after a refusal", none, spec{}, refused, Active, InDoubt},
		{"a restore has dropped the task that a lookup found", `{"foundAt":"e"}`, spec{}, status{}, Active, InDoubt},
		{"a restore has dropped an end", ended, spec{}, status{}, Active, EndedLocally},
		{"a damaged journal", "{", spec{}, status{}, Active, Unreadable},
		{"a recovery has failed", attempt1, spec{}, status{Phase: v1alpha1.PhaseUnknown, Attempts: 1}, Active, Unknown},
		{"the user has decided to resend", attempt1, spec{}, resent, Active, Resending},
		{"the resend has begun", attempt2, spec{}, resent, Active, InDoubt},
		{"a running task", attempt1, spec{}, status{Phase: v1alpha1.PhaseWorking, TaskID: "t-1"}, Active, Accepted},
		{"a failed job", attempt1, spec{}, failed, Done, TaskEnded},
		{"a failed job with a second task", attempt1, spec{}, duplicated, CancelingDuplicates, TaskEnded},
		{"a request for a retry", attempt1, requestRetryOf("m-1"), failed, RetryRequested, TaskEnded},
		{"a request about another message", attempt1, requestRetryOf("m-0"), failed, Done, TaskEnded},
		{"a retry that the status doesn't show", retried, spec{}, failed, RetryBegun, TaskEnded},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := &v1alpha1.Delegation{Spec: c.spec, Status: c.status}
			if c.journal != none {
				d.Annotations = map[string]string{v1alpha1.JournalAnnotation: c.journal}
			}
			if r := Read(d); r.Lifecycle != c.lifecycle || r.Delivery != c.delivery {
				t.Errorf("the state is %s and %s; want %s and %s", r.Lifecycle, r.Delivery, c.lifecycle, c.delivery)
			}
			if IsFinished(d) != c.lifecycle.IsFinished() || IsDone(d) != (c.lifecycle == Done) {
				t.Errorf("IsFinished is %t and IsDone %t for the lifecycle %s", IsFinished(d), IsDone(d), c.lifecycle)
			}
		})
	}
}

func TestDesignDrawsTheStatesOfTheCode(t *testing.T) {
	findAll := func(pattern, text string) (found []string) {
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
			found = append(found, match[1])
		}
		return found
	}
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for _, typeName := range []string{"Lifecycle", "Delivery"} {
		declared := sets.New(findAll(`(\w+) `+typeName+` = "`, read("record.go"))...)
		drawn := sets.New[string]()
		for _, diagram := range findAll("%% record."+typeName+"\n([^`]*)", read("../../docs/contributing/design.md")) {
			drawn.Insert(findAll(`(\w+) -->`, diagram)...).Insert(findAll(`--> (\w+)`, diagram)...)
		}
		if declared.Len() == 0 || !drawn.Equal(declared) {
			t.Errorf("the diagram of %s has the states %v; want %v", typeName, sets.List(drawn), sets.List(declared))
		}
	}
}
