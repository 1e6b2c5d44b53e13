// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func TestAgentThatRefusesToListTasksHoldsNothingBack(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	for name, switches := range map[string]harness.Switches{
		"anonymous": {ListError: harness.UnauthenticatedError},
		"forbidden": {ListStatus: http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, switches)
			awaitDescription := func(text string) {
				t.Helper()
				harness.Eventually(t, harness.Patience, "agent describe to say: "+text, func(context.Context) (bool, string) {
					out := s.Plugin("", "agent", "describe", name).Output
					return strings.Contains(out, text), out
				})
			}
			s.Create(s.RemoteAgent(agent.URL).Named(name).AttemptTimeout(5*time.Second).Build(),
				s.Script(name+"-id", "now").Agent(name).MessageID(name).Build(),
				s.Script(name+"-context", "now").Agent(name).ContextID(name).Build(),
				s.Refinement(name+"-refines", name+"-id", "again now").Agent(name).Build())
			for _, job := range []string{"-id", "-context", "-refines"} {
				s.AwaitPhase(name+job, v1alpha1.PhaseCompleted)
			}
			awaitDescription("After a lost response the Delegation becomes Unknown")

			switches.DropResponses = true
			agent.Set(switches)
			s.Create(s.Script(name+"-lost", "now").Agent(name).MessageID(name + "-lost").Build())
			s.AwaitReason(name+"-lost", v1alpha1.ReasonOutcomeUnknown, "refuses to list its tasks", "spec.authentication")
			agent.RequireTasks(name+"-lost", name+"-lost")

			agent.Set(harness.Switches{})
			s.Create(s.Script(name+"-later", "now").Agent(name).MessageID(name + "-later").Build())
			awaitDescription("the operator searches the agent's tasks")
		})
	}
}

// Credentials that are wrong for every call say nothing about lookups, however the agent words its refusal.
func TestMessageIsLookedUpWhenTheCredentialsAreAcceptedAgain(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	for name, switches := range map[string]harness.Switches{
		"unauthorized":    {ListStatus: http.StatusUnauthorized, SendStatus: http.StatusUnauthorized},
		"forbidden":       {ListStatus: http.StatusForbidden, SendStatus: http.StatusForbidden},
		"unauthenticated": {ListError: harness.UnauthenticatedError, SendStatus: http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, harness.Switches{})
			job := s.Script(name, "now").Agent(name).MessageID(name)
			s.Create(s.Secret(name, map[string]string{"token": "old-token"}),
				s.RemoteAgent(agent.URL).Named(name).Bearer(name, "token").Build(), job.Build())
			earlier := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
			s.Delete(earlier)
			s.AwaitGone(earlier)

			agent.Set(switches)
			s.Create(job.Build())
			s.AwaitReason(name, v1alpha1.ReasonAuthenticationFailed)
			agent.Set(harness.Switches{SendStatus: switches.SendStatus}) // no send may slip in between a refused lookup and this
			s.Kubectl("patch", "secret", name, "--type=merge", "-p", `{"stringData":{"token":"new-token"}}`)
			if d := s.AwaitPhase(name, v1alpha1.PhaseCompleted); d.Status.TaskID != earlier.Status.TaskID {
				t.Errorf("%s; want task %s", harness.Describe(d), earlier.Status.TaskID)
			}
		})
	}
}
