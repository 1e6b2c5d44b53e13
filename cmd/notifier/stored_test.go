// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/argoproj/notifications-engine/pkg/services"
	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// If a key or a signature changed, the notifier would send its notifications again after an upgrade.
func TestStoredRecord(t *testing.T) {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{UID: "uid-1"}}
	n := &notifier{state: state{signingKey: []byte("key")}}
	m := &notification{event: event{key: "question-1"}, recipient: "slack:finance", delegation: &summary{}}
	m.delegation.UID = d.UID

	wantStored(t, "the recipient's key", recordKey(d, m.recipient), "53904694dacf")
	wantStored(t, "the entry", n.signedEntry(m), "question-1.9a025cb897ec304c")
	wantStored(t, "the event's ID", m.id(m.delegation), "uid-1/question-1")
	wantStored(t, "the name of the signing key", signingKeyName, "signing-key")
}

func TestStoredEventKeys(t *testing.T) {
	tests := map[string]struct {
		given func(*v1alpha1.Delegation)
		want  string
	}{
		"a question": {
			given: func(d *v1alpha1.Delegation) { d.Status.Questions = []v1alpha1.Question{{Number: 2}} },
			want:  "question-2",
		},
		"a repeated question of a retry, with an uncertain number": {
			given: func(d *v1alpha1.Delegation) {
				d.Status.Delivery.Retry = 1
				d.Status.Questions = []v1alpha1.Question{{Number: 2, Repeated: true, Time: metav1.Unix(1790000000, 0)}}
				d.Status.Questions[0].Internal.NumberUncertain = true
			},
			want: "retry-1-question-2-repeated-at-1790000000",
		},
		"an unknown outcome": {
			given: func(d *v1alpha1.Delegation) {
				d.Status.Phase = v1alpha1.PhaseUnknown
				d.Status.Attempts = 3
				d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: "OutcomeUnknown"}}
			},
			want: "stalled-OutcomeUnknown-3",
		},
		"a failure": {
			given: func(d *v1alpha1.Delegation) {
				d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: "EarlierDeliveryUnknown"}}
			},
			want: "failure",
		},
		"a completion": {
			given: func(d *v1alpha1.Delegation) {
				d.Status.Phase = v1alpha1.PhaseCompleted
				d.Status.CompletionTime = new(metav1.Unix(1790000000, 0))
			},
			want: "completed",
		},
		"a resolution": {
			given: func(d *v1alpha1.Delegation) {
				d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionDone, Attempt: 3}
			},
			want: "resolution-3-Done",
		},
		"a user's retry": {
			given: func(d *v1alpha1.Delegation) {
				const journal = `{"format":1,"retry":{"number":1,"started":"2026-09-30T12:00:00Z","request":2}}`
				d.Annotations = map[string]string{v1alpha1.JournalAnnotation: journal}
			},
			want: "retry-request-2",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{}
			tc.given(d)

			var keys []string
			for _, e := range allEvents(d) {
				keys = append(keys, e.key)
			}

			wantStored(t, "the key", strings.Join(keys, " "), tc.want)
		})
	}
}

func TestStoredKeyOfAReply(t *testing.T) {
	e := (&reply{uid: "uid-2"}).newEvent("", metav1.Now().Time)

	wantStored(t, "the key", e.key, "reply-uid-2")
	wantStored(t, "the event's ID", e.id(&summary{}), "uid-2/reply")
}

// If the key changed, a delivery that is repeated after an upgrade would open a second alert.
func TestStoredDedupKey(t *testing.T) {
	d := &summary{}
	d.UID = "uid-1"
	service := &pagerDuty{notificationID: event{key: "retry-1-failure"}.id(d)}
	service.ServiceKeys = map[string]string{"on-call": "key"}

	body, err := service.encodeEvent(&services.PagerDutyV2Notification{}, "on-call")
	must(t, err)

	wantStored(t, "the dedup_key", gjson.GetBytes(body, "dedup_key").Str, "uid-1/retry-1-failure")
}

func TestStoredRouteKey(t *testing.T) {
	wantStored(t, "the key", hashKey("slack:finance", string(onQuestion), "finance", "team=a"), "d33b5c667e1a")
}

func wantStored(t *testing.T, what, got, want string) {
	t.Helper()

	if got != want {
		t.Errorf("%s is %q, want %q. This is a stored format: see docs/contributing/formats.md", what, got, want)
	}
}
