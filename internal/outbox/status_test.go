// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// statusIn is a status in a phase for a reason, with the conditions named that are True.
func statusIn(phase v1alpha1.Phase, reason string, conditions ...string) *v1alpha1.DelegationStatus {
	s := &v1alpha1.DelegationStatus{Phase: phase}
	if slices.Contains(conditions, v1alpha1.ConditionDelivered) {
		s.Delivery.State = v1alpha1.DeliveryAccepted
	}
	if reason == v1alpha1.ReasonAbandoned {
		s.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon}
	}
	meta.SetStatusCondition(&s.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason})
	for _, c := range conditions {
		meta.SetStatusCondition(&s.Conditions, metav1.Condition{Type: c, Status: metav1.ConditionTrue, Reason: reason})
	}
	return s
}

func TestCompare(t *testing.T) {
	const delivered, finished = v1alpha1.ConditionDelivered, v1alpha1.ConditionFinished
	none := &v1alpha1.DelegationStatus{}
	sending := statusIn(v1alpha1.PhaseSending, v1alpha1.ReasonRecovering)
	working := statusIn(v1alpha1.PhaseWorking, "Working", delivered)
	found := statusIn(v1alpha1.PhaseWorking, "Working", delivered)
	found.RecoveredBy = v1alpha1.RecoveredByLookup
	asked := statusIn(v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown)
	abandoned := statusIn(v1alpha1.PhaseUnknown, v1alpha1.ReasonAbandoned, finished)
	for _, c := range []struct {
		name      string
		old, next *v1alpha1.DelegationStatus
		want      Changes
	}{
		{"an empty status that stays empty has no change", none, none, Changes{}},
		{"the first status counts as a move", none, sending, Changes{HasMoved: true}},
		{"the same status has no change", working, working, Changes{}},
		{"a bound task counts as delivered", none, working, Changes{HasMoved: true, IsDelivered: true}},
		{"a task that a lookup finds counts as delivered and recovered", sending, found,
			Changes{HasMoved: true, IsDelivered: true, RecoveredBy: v1alpha1.RecoveredByLookup}},
		{"a task that was found earlier has no change", found, found, Changes{}},
		{"a message that becomes Unknown counts as unknown", sending, asked, Changes{HasMoved: true, IsUnknown: true}},
		{"a message that a person abandons counts as finished", asked, abandoned, Changes{HasMoved: true, IsFinished: true}},
		{"an Unknown message whose task is found counts as delivered and recovered", asked, found,
			Changes{HasMoved: true, IsDelivered: true, RecoveredBy: v1alpha1.RecoveredByLookup}},
		{"another body under the messageId counts as a mismatch", sending, statusIn(v1alpha1.PhaseRejected, CodeDigestMismatch, finished),
			Changes{HasMoved: true, HasMismatch: true, IsFinished: true}},
		{"a message that the first response completes counts as delivered and finished", none, statusIn(v1alpha1.PhaseCompleted, "Completed", delivered, finished),
			Changes{HasMoved: true, IsDelivered: true, IsFinished: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := Compare(c.old, c.next); got != c.want {
				t.Errorf("%+v, want %+v", got, c.want)
			}
		})
	}
}

func TestRecoveredEvent(t *testing.T) {
	s := &v1alpha1.DelegationStatus{TaskID: "t-5a", FirstAttemptTime: stampTime(start)}
	for by, want := range map[v1alpha1.Recovery]string{
		"":                             "",
		v1alpha1.RecoveredByResolution: "",
		v1alpha1.RecoveredByLookup:     "the message was found among the agent's tasks: task t-5a",
		v1alpha1.RecoveredByReplay:     "the identical message was sent again, and the agent responded with what it made of the first copy: task t-5a",
	} {
		got := ""
		if e := (Changes{RecoveredBy: by}).RecoveredEvent(s); e != nil {
			got = e.Message
		}
		if got != want {
			t.Errorf("%s: %q, want %q", by, got, want)
		}
	}
}

// TestWrongCredentials checks the command for rejected credentials. Those of another namespace aren't named.
func TestWrongCredentials(t *testing.T) {
	for _, c := range []struct {
		name, namespace string
		identity        Identity
		says, keeps     string
	}{
		{"rejected credentials from a Secret name the command that replaces them", "", Identity{SecretCommand: ": kubectl patch secret -n books finance-token"},
			"immediately: kubectl patch secret -n books finance-token", ""},
		{"a rejected ServiceAccount is named with its audience", "", Identity{ServiceAccount: "robot", Audience: "https://finance.example.com"},
			`robot for audience https://finance.example.com`, "Secret"},
		{"missing credentials name the command that edits the RemoteAgent", "", Identity{}, "kubectl edit remoteagent -n books finance", "Secret"},
		{"rejected credentials of another namespace name only the owner", "agents", Identity{SecretCommand: ": kubectl patch secret -n books finance-token"},
			`the owner of RemoteAgent finance in namespace agents`, "finance-token"},
	} {
		w := newWorld()
		w.Delegation.Spec.AgentRef.Name, w.Delegation.Spec.AgentRef.Namespace = "finance", c.namespace
		w.Agent.Identity = c.identity
		decision, _ := newDecision(w.State)
		got := decision.explainCredentials(&Result{}).Message
		if !strings.Contains(got, c.says) || c.keeps != "" && strings.Contains(got, c.keeps) {
			t.Errorf("%s: the message is %q, want %q in it and not %q", c.name, got, c.says, c.keeps)
		}
	}
}

func TestLastErrorHidesDetailsOfAnotherNamespace(t *testing.T) {
	const unavailable, detail = CodeCredentialsUnavailable, "ServiceAccount robot has no token"
	sent := func() *world { return newWorld().journalled(1).result(SendMessage, NotSent) }
	for _, c := range []struct {
		name                         string
		world                        *world
		agentNamespace, reason, want string
	}{
		{"the owner sees the detail", sent(), "books", unavailable, detail},
		{"a tenant sees only the reason after an attempt", sent(), "agents", unavailable, unavailable},
		{"a tenant sees only the reason after a lookup", newWorld().result(ListTasks, NotSent), "agents", unavailable, unavailable},
		{"a tenant doesn't see the address that failed", sent(), "agents", "ConnectionFailed", "ConnectionFailed"},
		{"a tenant sees why the agent refused its message", sent().result(SendMessage, Refused), "agents", "InvalidParams", detail},
	} {
		t.Run(c.name, func(t *testing.T) {
			spec := &c.world.Delegation.Spec
			spec.AgentRef.Namespace, spec.MessageID, spec.ContextID = c.agentNamespace, "books/m-71", "books/c-71"
			c.world.Result.Code, c.world.Result.Detail = c.reason, detail
			_, status, _ := takeSteps(t, c.world.State)
			if status.Delivery.LastError.Message != c.want {
				t.Errorf("lastError is %q, want %q", status.Delivery.LastError.Message, c.want)
			}
			if c.want != detail && strings.Contains(fmt.Sprint(status), detail) {
				t.Errorf("the status shows the detail: %+v", status)
			}
		})
	}
}
