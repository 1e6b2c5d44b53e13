// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
)

// fillSlots starts calls that get no response until one has to queue, and returns how many it has started.
func fillSlots(budgets *Budgets, namespace string, slot Slot) int {
	budgets.Wake = func(types.NamespacedName) {}

	for started := 0; ; started++ {
		name := types.NamespacedName{Namespace: namespace, Name: fmt.Sprint(slot, started)}
		if !budgets.TryAcquireSlot(name, slot) {
			return started
		}
		if slot.MessageBytes > 0 {
			budgets.ReleaseMessage(name, slot.MessageBytes)
		}
	}
}

func TestWaitingSendsLeaveRoomForOtherClasses(t *testing.T) {
	for _, s := range []struct {
		name                    string
		maxInFlight, namespaces int
		want                    [3]int
	}{
		{"at an agent", 4, 2, [3]int{4, 4, 16}},
		{"in a namespace", 1000, 1, [3]int{120, 40, 16}},
		{"in the manager", 1000, 10, [3]int{600, 200, 16}},
	} {
		t.Run(s.name, func(t *testing.T) {
			var budgets Budgets
			var got [3]int
			for i, class := range []SlotClass{JobSend, ReplySend, ShortCall} {
				for namespace := range s.namespaces {
					slot := Slot{Agent: "finance", Limits: admission.Limits{Sends: s.maxInFlight}, Class: class}
					got[i] += fillSlots(&budgets, fmt.Sprint(namespace), slot)
				}
			}

			if got != s.want {
				t.Errorf("jobs, replies and short calls got %v slots, want %v", got, s.want)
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

func TestHangingRepliesOfOneNamespaceBlockNoOtherUnderTheDefault(t *testing.T) {
	var budgets Budgets
	reply := Slot{Agent: "finance", Class: ReplySend, Limits: admission.Limits{Sends: 4, OneSendPerNamespace: true}}
	fillSlots(&budgets, "books", reply)

	started := fillSlots(&budgets, "travel", reply)

	if started != 1 {
		t.Errorf("the other namespace has started %d replies, want 1", started)
	}
}
