// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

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
	const unavailable, detail = v1alpha1.ReasonCredentialsUnavailable, "ServiceAccount robot has no token"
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
			c.world.Result.Reason, c.world.Result.Detail = c.reason, detail
			_, status, _ := takeSteps(t, c.world.State)
			if status.LastError != c.want {
				t.Errorf("lastError is %q, want %q", status.LastError, c.want)
			}
			if c.want != detail && strings.Contains(fmt.Sprint(status), detail) {
				t.Errorf("the status shows the detail: %+v", status)
			}
		})
	}
}
