// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestRecoveryIsAChangeOnlyOnce(t *testing.T) {
	recovered := &v1alpha1.DelegationStatus{RecoveredBy: v1alpha1.RecoveredByLookup}

	first := Compare(&v1alpha1.DelegationStatus{}, recovered)
	second := Compare(recovered, recovered)

	if first.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("the first write reports the recovery %q, want %q", first.RecoveredBy, v1alpha1.RecoveredByLookup)
	}
	if second.RecoveredBy != "" {
		t.Errorf("the second write reports the recovery %q, want none", second.RecoveredBy)
	}
}

func TestCompare(t *testing.T) {
	sending := statusWithReason(v1alpha1.PhaseSending, v1alpha1.ReasonRecovering)
	unknown := statusWithReason(v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown)
	working := statusWithReason(v1alpha1.PhaseWorking, v1alpha1.ReasonWorking, markDelivered)
	found := statusWithReason(v1alpha1.PhaseWorking, v1alpha1.ReasonWorking, markDelivered, markFoundByLookup)

	tests := map[string]struct {
		old  v1alpha1.DelegationStatus
		next v1alpha1.DelegationStatus
		want Changes
	}{
		"an empty status that stays empty has no change": {},
		"the first status counts as progress": {
			next: sending,
			want: Changes{Progressed: true},
		},
		"the same status has no change": {
			old:  working,
			next: working,
		},
		"a bound task counts as delivered": {
			next: working,
			want: Changes{Progressed: true, Delivered: true},
		},
		"a task that a lookup finds counts as delivered and recovered": {
			old:  sending,
			next: found,
			want: Changes{Progressed: true, Delivered: true, RecoveredBy: v1alpha1.RecoveredByLookup},
		},
		"a task that was found earlier has no change": {
			old:  found,
			next: found,
		},
		"a message that becomes Unknown counts as unknown": {
			old:  sending,
			next: unknown,
			want: Changes{Progressed: true, Unknown: true},
		},
		"a message that a user abandons counts as finished": {
			old:  unknown,
			next: statusWithReason(v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned),
			want: Changes{Progressed: true, Finished: true},
		},
		"an Unknown message whose task is found counts as delivered and recovered": {
			old:  unknown,
			next: found,
			want: Changes{Progressed: true, Delivered: true, RecoveredBy: v1alpha1.RecoveredByLookup},
		},
		"another body under the messageId counts as a mismatch": {
			old:  sending,
			next: statusWithReason(v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse, markDigestMismatch),
			want: Changes{Progressed: true, DigestMismatch: true, Finished: true},
		},
		"a messageId of another Delegation isn't a mismatch": {
			next: statusWithReason(v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse),
			want: Changes{Progressed: true, Finished: true},
		},
		"a message that the first response completes counts as delivered and finished": {
			next: statusWithReason(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, markDelivered),
			want: Changes{Progressed: true, Delivered: true, Finished: true},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Compare(&test.old, &test.next); got != test.want {
				t.Errorf("the changes are %+v, want %+v", got, test.want)
			}
		})
	}
}

func TestRecoveredEvent(t *testing.T) {
	tests := map[string]struct {
		recoveredBy v1alpha1.Recovery
		want        string
	}{
		"there is none without a recovery": {},
		"there is none for a user's resolution": {
			recoveredBy: v1alpha1.RecoveredByResolution,
		},
		"names the task that a lookup found": {
			recoveredBy: v1alpha1.RecoveredByLookup,
			want:        "the message was found among the agent's tasks: task t-5a",
		},
		"names the task that a replay returned": {
			recoveredBy: v1alpha1.RecoveredByReplay,
			want:        "the message was replayed, and the agent returned the outcome of the earlier attempt: task t-5a",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			status := &v1alpha1.DelegationStatus{
				TaskID:   "t-5a",
				Delivery: v1alpha1.DeliveryStatus{FirstAttemptTime: new(metav1.Date(2026, 9, 30, 12, 0, 0, 0, time.UTC))},
			}

			event := Changes{RecoveredBy: test.recoveredBy}.RecoveredEvent(status)

			got := ""
			if event != nil {
				got = event.Message
			}
			if got != test.want {
				t.Errorf("the Event's message is %q, want %q", got, test.want)
			}
		})
	}
}

// statusWithReason returns a status whose Ready condition is False for a reason.
func statusWithReason(
	phase v1alpha1.Phase,
	reason v1alpha1.Reason,
	changes ...func(*v1alpha1.DelegationStatus),
) v1alpha1.DelegationStatus {
	status := v1alpha1.DelegationStatus{
		Phase:      phase,
		Conditions: []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: string(reason)}},
	}
	for _, change := range changes {
		change(&status)
	}

	return status
}

func markDelivered(status *v1alpha1.DelegationStatus) {
	status.Delivery.State = v1alpha1.DeliveryAccepted
	meta.SetStatusCondition(&status.Conditions, metav1.Condition{
		Type:   v1alpha1.ConditionDelivered,
		Status: metav1.ConditionTrue,
		Reason: string(status.Reason()),
	})
}

func markFoundByLookup(status *v1alpha1.DelegationStatus) {
	status.RecoveredBy = v1alpha1.RecoveredByLookup
}

func markDigestMismatch(status *v1alpha1.DelegationStatus) {
	status.Delivery.LastError.Code = wire.CodeDigestMismatch
}
