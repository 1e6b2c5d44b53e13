// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestReadNamesTheState(t *testing.T) {
	const (
		attempt1 = `{"number":1,"body":"b","deadline":"2026-09-30T12:00:00Z"}`
		attempt2 = `{"number":2,"body":"b","deadline":"2026-09-30T12:00:00Z"}`
		ended    = `{"end":{"phase":"Undelivered","reason":"Undelivered","time":"2026-09-30T12:00:00Z"}}`
		retried  = `{"retry":{"number":1,"earlierTasks":1,"earlierAttempts":1}}`
	)

	cases := map[string]struct {
		journal       string
		spec          v1alpha1.DelegationSpec
		status        v1alpha1.DelegationStatus
		wantLifecycle Lifecycle
		wantDelivery  Delivery
	}{
		"a new Delegation is fresh": {wantLifecycle: Active, wantDelivery: Fresh},
		"an attempt without an outcome is in doubt": {
			journal:       attempt1,
			wantLifecycle: Active,
			wantDelivery:  InDoubt,
		},
		"a refused attempt isn't accepted": {
			journal:       attempt1,
			status:        refusedStatus(),
			wantLifecycle: Active,
			wantDelivery:  NotAccepted,
		},
		"an attempt after a refused one is in doubt": {
			journal:       attempt2,
			status:        refusedStatus(),
			wantLifecycle: Active,
			wantDelivery:  InDoubt,
		},
		"a message is in doubt if a restore has dropped the journal and the status": {
			spec:          v1alpha1.DelegationSpec{Attempted: true},
			wantLifecycle: Active,
			wantDelivery:  InDoubt,
		},
		"a message is in doubt if a restore has dropped the journal after a refusal": {
			status:        refusedStatus(),
			wantLifecycle: Active,
			wantDelivery:  InDoubt,
		},
		"a message is in doubt if a restore has dropped the task that a lookup found": {
			journal:       `{"foundAt":"e"}`,
			wantLifecycle: Active,
			wantDelivery:  InDoubt,
		},
		"an end in the journal survives a restore": {
			journal:       ended,
			wantLifecycle: Active,
			wantDelivery:  EndedLocally,
		},
		"a damaged journal is unreadable": {
			journal:       "{",
			wantLifecycle: Active,
			wantDelivery:  Unreadable,
		},
		"a failed recovery leaves the outcome unknown": {
			journal:       attempt1,
			status:        v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1},
			wantLifecycle: Active,
			wantDelivery:  Unknown,
		},
		"a decision to resend is pending until the next attempt": {
			journal:       attempt1,
			status:        resendStatus(),
			wantLifecycle: Active,
			wantDelivery:  Resending,
		},
		"a resend that has begun is in doubt": {
			journal:       attempt2,
			status:        resendStatus(),
			wantLifecycle: Active,
			wantDelivery:  InDoubt,
		},
		"a running task is accepted": {
			journal:       attempt1,
			status:        v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, TaskID: "t-1"},
			wantLifecycle: Active,
			wantDelivery:  Accepted,
		},
		"a failed job is done": {
			journal:       attempt1,
			status:        failedStatus(),
			wantLifecycle: Done,
			wantDelivery:  TaskEnded,
		},
		"a failed job cancels its second task": {
			journal:       attempt1,
			status:        failedStatus(v1alpha1.DuplicateTask{TaskID: "t-2"}),
			wantLifecycle: CancelingDuplicates,
			wantDelivery:  TaskEnded,
		},
		"a retry request reopens a failed job": {
			journal:       attempt1,
			spec:          requestRetryOf("m-1"),
			status:        failedStatus(),
			wantLifecycle: RetryRequested,
			wantDelivery:  TaskEnded,
		},
		"a retry request for another message is ignored": {
			journal:       attempt1,
			spec:          requestRetryOf("m-0"),
			status:        failedStatus(),
			wantLifecycle: Done,
			wantDelivery:  TaskEnded,
		},
		"a retry has begun even if only the journal shows it": {
			journal:       retried,
			status:        failedStatus(),
			wantLifecycle: RetryBegun,
			wantDelivery:  TaskEnded,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{Spec: tc.spec, Status: tc.status}
			if tc.journal != "" {
				d.Annotations = map[string]string{v1alpha1.JournalAnnotation: tc.journal}
			}

			got := Read(d)

			if got.Lifecycle != tc.wantLifecycle {
				t.Errorf("Lifecycle = %s, want %s", got.Lifecycle, tc.wantLifecycle)
			}
			if got.Delivery != tc.wantDelivery {
				t.Errorf("Delivery = %s, want %s", got.Delivery, tc.wantDelivery)
			}
			if want := tc.wantLifecycle.IsFinished(); IsFinished(d) != want {
				t.Errorf("IsFinished = %t, want %t", IsFinished(d), want)
			}
			if want := tc.wantLifecycle == Done; IsDone(d) != want {
				t.Errorf("IsDone = %t, want %t", IsDone(d), want)
			}
		})
	}
}

func TestIsWaiting(t *testing.T) {
	cases := map[string]struct {
		given func(*v1alpha1.Delegation)
		want  bool
	}{
		"a new job waits":         {given: func(*v1alpha1.Delegation) {}, want: true},
		"a suspended job doesn't": {given: func(d *v1alpha1.Delegation) { d.Spec.Suspend = true }},
		"a deleted job doesn't":   {given: func(d *v1alpha1.Delegation) { d.DeletionTimestamp = &metav1.Time{Time: start} }},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := newJob()
			tc.given(d)

			if got := Read(d).IsWaiting(); got != tc.want {
				t.Errorf("IsWaiting = %t, want %t", got, tc.want)
			}
		})
	}
}

func TestDeliveryDeadline(t *testing.T) {
	cases := map[string]struct {
		given func(*Record)
		want  time.Time
	}{
		"counts from the creation": {
			given: func(*Record) {},
			want:  start.Add(time.Hour),
		},
		"counts from an attempt that was made before a restore": {
			given: func(r *Record) { r.Attempt = &Attempt{Number: 1, First: start.Add(-time.Minute)} },
			want:  start.Add(59 * time.Minute),
		},
		"doesn't apply if it is unset":     {given: func(r *Record) { r.Spec.DeliveryDeadline.Duration = 0 }},
		"doesn't apply while it is paused": {given: func(r *Record) { r.Status.Delivery.Internal.DeadlinePaused = true }},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			r := Read(newJob())
			r.Spec.DeliveryDeadline.Duration = time.Hour
			tc.given(r)

			if got := r.DeliveryDeadline(); !got.Equal(tc.want) {
				t.Errorf("the deadline is %s, want %s", got, tc.want)
			}
		})
	}
}

func TestDesignDrawsTheStatesOfTheCode(t *testing.T) {
	code := readFile(t, "record.go")
	design := readFile(t, "../../docs/contributing/design.md")

	for _, typeName := range []string{"Lifecycle", "Delivery"} {
		t.Run(typeName, func(t *testing.T) {
			declared := sets.New(findAll(`(\w+) `+typeName+` = "`, code)...)
			if declared.Len() == 0 {
				t.Fatal("record.go declares no states")
			}

			drawn := sets.New[string]()
			for _, diagram := range findAll("%% record."+typeName+"\n([^`]*)", design) {
				drawn.Insert(findAll(`(\w+) -->`, diagram)...)
				drawn.Insert(findAll(`--> (\w+)`, diagram)...)
			}

			if diff := cmp.Diff(sets.List(declared), sets.List(drawn)); diff != "" {
				t.Errorf("states (-declared +drawn):\n%s", diff)
			}
		})
	}
}

// newJob returns a job with the messageId m-1 that hasn't been sent.
func newJob() *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Namespace = "books"
	d.Name = "reconcile"
	d.CreationTimestamp = metav1.NewTime(start)
	d.Spec.MessageID = "m-1"
	return d
}

func refusedStatus() v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhasePending,
		Attempts: 1,
		Delivery: v1alpha1.DeliveryStatus{State: v1alpha1.DeliveryNotAccepted},
	}
}

func resendStatus() v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhaseSending,
		Attempts: 1,
		Delivery: v1alpha1.DeliveryStatus{
			State:      v1alpha1.DeliveryInDoubt,
			Resolution: &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1},
		},
	}
}

func failedStatus(duplicates ...v1alpha1.DuplicateTask) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhaseFailed,
		TaskID:   "t-1",
		State:    v1alpha1.TaskStateFailed,
		Delivery: v1alpha1.DeliveryStatus{Duplicates: duplicates},
	}
}

// requestRetryOf returns the spec of the message m-1, with a request to retry the given message.
func requestRetryOf(messageID string) v1alpha1.DelegationSpec {
	return v1alpha1.DelegationSpec{MessageID: "m-1", RetryRequest: &v1alpha1.RetryRequest{Number: 1, MessageID: messageID}}
}

// findAll returns the first group of each match.
func findAll(pattern, text string) []string {
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func readFile(t *testing.T, path string) string {
	t.Helper()

	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	return string(text)
}
