// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestWaitingSendsLeaveRoomForOtherClasses(t *testing.T) {
	type slots struct {
		jobs       int
		replies    int
		shortCalls int
	}

	tests := map[string]struct {
		maxInFlight int
		namespaces  int
		want        slots
	}{
		"at an agent":    {maxInFlight: 4, namespaces: 2, want: slots{jobs: 4, replies: 4, shortCalls: 16}},
		"in a namespace": {maxInFlight: 1000, namespaces: 1, want: slots{jobs: 120, replies: 40, shortCalls: 16}},
		"in the manager": {maxInFlight: 1000, namespaces: 10, want: slots{jobs: 600, replies: 200, shortCalls: 16}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var budgets Budgets
			fillClass := func(class SlotClass) (started int) {
				slot := Slot{Agent: "finance", Limits: admission.Limits{Sends: tc.maxInFlight}, Class: class}
				for namespace := range tc.namespaces {
					started += fillSlots(&budgets, fmt.Sprint(namespace), slot)
				}
				return started
			}

			var got slots
			got.jobs = fillClass(JobSend)
			got.replies = fillClass(ReplySend)
			got.shortCalls = fillClass(ShortCall)

			if got != tc.want {
				t.Errorf("got the slots %+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestLargeWaitingSendsLeaveMemoryForOtherReconciles(t *testing.T) {
	var budgets Budgets
	slot := Slot{Agent: "finance", Admitted: true, Class: JobSend, MessageBytes: 1 << 20}

	for _, namespace := range []string{"books", "travel", "sales", "legal"} {
		bytes := fillSlots(&budgets, namespace, slot) * slot.MessageBytes
		if bytes != maxSendBytesPerNamespace || bytes >= workers.MaxBytesPerNamespace {
			t.Errorf("the sends of %s hold %d bytes, want %d", namespace, bytes, maxSendBytesPerNamespace)
		}
	}
}

func TestUrgentReplies(t *testing.T) {
	tests := map[string]struct {
		limits admission.Limits
		want   int
	}{
		"exceed the default, up to their namespace's share": {limits: admission.Limits{Sends: 4, DefaultSends: true}, want: 40},
		"stay within a declared limit":                      {limits: admission.Limits{Sends: 4}, want: 4},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			reply := Slot{Agent: "finance", Class: ReplySend, Limits: tc.limits, Urgent: true}

			if got := fillSlots(&Budgets{}, "books", reply); got != tc.want {
				t.Errorf("%d replies got a slot, want %d", got, tc.want)
			}
		})
	}
}

func TestHangingRepliesOfOneNamespaceBlockNoOtherUnderTheDefault(t *testing.T) {
	var budgets Budgets
	reply := Slot{Agent: "finance", Class: ReplySend, Limits: admission.Limits{Sends: 4, DefaultSends: true}}
	fillSlots(&budgets, "books", reply)

	started := fillSlots(&budgets, "travel", reply)

	if started != 1 {
		t.Errorf("the other namespace has started %d replies, want 1", started)
	}
}

func TestAQueuedCallLearnsItsLimit(t *testing.T) {
	tests := map[string]struct {
		slot Slot
		// agents and namespaces count those whose calls take all the slots that they can get.
		agents     int
		namespaces int
		want       record.Limit
	}{
		"a lookup waits for the calls to its agent": {agents: 1, namespaces: 1, want: record.LimitAgentCalls},
		"a lookup waits for its namespace's calls":  {agents: 13, namespaces: 1, want: record.LimitNamespaceCalls},
		"a reply waits for maxInFlight": {
			slot:       Slot{Class: ReplySend, Limits: admission.Limits{Sends: 4}},
			agents:     1,
			namespaces: 1,
			want:       record.LimitMaxInFlight,
		},
		"a job waits for its namespace's sends": {
			slot:       Slot{Class: JobSend, Admitted: true},
			agents:     1,
			namespaces: 1,
			want:       record.LimitNamespaceSends,
		},
		"a job waits for the sends of all namespaces": {
			slot:       Slot{Class: JobSend, Admitted: true},
			agents:     1,
			namespaces: 6,
			want:       record.LimitManagerSends,
		},
		"a large message waits for memory": {
			slot:       Slot{Class: JobSend, Admitted: true, MessageBytes: 1 << 20},
			agents:     1,
			namespaces: 1,
			want:       record.LimitMessageMemory,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var budgets Budgets
			slot := tc.slot
			late := types.NamespacedName{Name: "late"}
			for namespace := range tc.namespaces {
				for agent := range tc.agents {
					late.Namespace = fmt.Sprint(namespace)
					slot.Agent = types.UID(fmt.Sprint(agent))
					fillSlots(&budgets, late.Namespace, slot)
				}
			}

			budgets.TryAcquireSlot(late, slot)

			if got := budgets.SlotLimit(late); got != tc.want {
				t.Errorf("the limit is %q, want %q", got, tc.want)
			}
		})
	}
}

// fillSlots starts calls that get no response until one has to queue, and returns how many it has started.
func fillSlots(budgets *Budgets, namespace string, slot Slot) int {
	budgets.Wake = func(types.NamespacedName) {}

	for started := 0; ; started++ {
		name := types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(slot, started)}
		acquired := budgets.TryAcquireSlot(name, slot)
		if !acquired {
			return started
		}
		if slot.MessageBytes > 0 {
			budgets.ReleaseMessage(name, slot.MessageBytes)
		}
	}
}
