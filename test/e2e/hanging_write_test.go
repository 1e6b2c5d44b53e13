// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// hanging blocks one kind of write to one Delegation until release is closed.
type hanging struct {
	write   harness.Write
	name    string
	reached chan struct{}
	release chan struct{}
	// givenUp is set if the manager canceled a blocked write.
	givenUp atomic.Bool
}

func hang(write harness.Write, name string) *hanging {
	return &hanging{write: write, name: name, reached: make(chan struct{}, 1), release: make(chan struct{})}
}

func (h *hanging) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if write, ok := harness.WriteOf(r); ok && write == h.write && strings.Contains(r.URL.Path+"/", "/delegations/"+h.name+"/") {
			select {
			case h.reached <- struct{}{}:
			default:
			}
			select {
			case <-h.release:
			case <-r.Context().Done():
				h.givenUp.Store(true)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// await waits until a write hangs.
func (h *hanging) await(t *testing.T) {
	t.Helper()
	select {
	case <-h.reached:
	case <-time.After(harness.Patience):
		t.Fatalf("no %+v to %s", h.write, h.name)
	}
}

// A slow write to one Delegation doesn't delay other Delegations.
func TestHangingWriteHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]harness.Write{"journal write": harness.AmendDelegation, "status write": harness.UpdateStatus} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, h := cluster.Space(t), hang(write, "held")
			agent := harness.StartAgent(t)
			s.StartManagerBehind(s.StartAPIProxy(h.around))
			s.Create(s.RemoteAgent(agent.URL).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("held").Build())
			h.await(t)
			s.Create(s.Reconciliation("free").Build())
			s.AwaitPhase("free", v1alpha1.PhaseCompleted)
			if d := s.Get("held"); d.Status.TaskID != "" || h.givenUp.Load() {
				t.Errorf("the write did not hang all the time: %s", harness.Describe(d))
			}
			close(h.release)
			d := s.AwaitPhase("held", v1alpha1.PhaseCompleted)
			if r := agent.Record(d.Spec.MessageID); r.Received != 1 {
				t.Errorf("%s; want it once", r)
			}
		})
	}
}

// While a journal write with a messageId is pending, no other Delegation may send that id, even if it is older.
func TestPendingJournalWriteReservesItsMessageID(t *testing.T) {
	t.Parallel()
	for name, manifest := range map[string]bool{"messageId from the manifest": true, "generated messageId": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, h := cluster.Space(t), hang(harness.AmendDelegation, "younger")
			agent := harness.StartAgent(t, "--dedup=false")
			s.StartManagerBehind(s.StartAPIProxy(h.around))
			s.Create(s.RemoteAgent(agent.URL).Build())
			s.AwaitAgentReady(harness.AgentName)
			older, younger := s.Reconciliation("older").Build(), s.Reconciliation("younger").Build()
			older.Spec.Suspend = true
			s.Create(older)
			before := s.AwaitReason("older", v1alpha1.ReasonSuspended).CreationTimestamp
			time.Sleep(time.Until(before.Add(1100 * time.Millisecond))) // creation times are in seconds
			if manifest {
				younger.Spec.MessageID = s.Namespace + ".m"
			}
			s.Create(younger)
			h.await(t)
			id := cmp.Or(younger.Spec.MessageID, string(younger.UID))
			s.Kubectl("patch", "delegation", "older", "--type=merge", "--patch", `{"spec":{"messageId":"`+id+`","suspend":false}}`)
			s.Remains("older", 2*time.Second, "unsent", func(d *v1alpha1.Delegation) bool { return d.Annotations[v1alpha1.AttemptAnnotation] == "" })
			close(h.release)
			s.AwaitPhase("younger", v1alpha1.PhaseCompleted)
			if d := s.AwaitPhase("older", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "at the same endpoint") {
				t.Errorf("unexpected status: %s", harness.Describe(d))
			}
			if r := agent.Record(id); r.Received != 1 {
				t.Errorf("%s; want it once", r)
			}
		})
	}
}
