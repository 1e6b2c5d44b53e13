// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A merge would send one agent's token to another agent.
func TestAgentAddNeverChangesARemoteAgent(t *testing.T) {
	t.Parallel()
	const (
		vendorA = "https://a.example.com"
		vendorB = "https://b.example.com"
	)

	tests := map[string]struct {
		given func(existing *harness.RemoteAgentBuilder)
		args  string
	}{
		"another URL is refused": {
			given: func(existing *harness.RemoteAgentBuilder) { existing.Bearer("a", "token") },
			args:  vendorB,
		},
		"another token is refused": {
			args: vendorA + " --bearer-from-secret a/token",
		},
		"the same card is refused if the endpoint is another": {
			given: func(existing *harness.RemoteAgentBuilder) {
				existing.Endpoint(vendorA).With(func(spec *v1alpha1.RemoteAgentSpec) { spec.CardURL = vendorB })
			},
			args: vendorB,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := cluster.Space(t)
			existing := s.RemoteAgent(vendorA)
			if tc.given != nil {
				tc.given(existing)
			}
			ra := existing.Build()
			s.Create(ra)
			setAgentStatus(t, s, ra, vendorA, metav1.ConditionFalse)

			expectOutput(t, s, "agent add "+ra.Name+" "+tc.args, exitError, "exists with another URL or other credentials", "agent set")

			assert.Equal(t, "generation", s.Kubectl("get", "remoteagent", ra.Name, "-o", "jsonpath={.metadata.generation}"), "1")
		})
	}
}

func TestAgentAddReportsOnlyWhatItHasObserved(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	const advice = "For production, put dedup-proxy in front"

	t.Run("a lookup is reported as untested", func(t *testing.T) {
		url := harness.StartScriptedAgent(t, harness.Switches{}).URL

		expectOutput(t, s.In(t), "agent add untested "+url, exitSuccess,
			"tries to look the task up", "hasn't tested", "agent probe", advice)
	})

	t.Run("an agent of A2A 0.3 can't list tasks", func(t *testing.T) {
		url := startLegacyAgent(t, rpcTaskNotFound)

		expectOutput(t, s.In(t), "agent add archive "+url, exitSuccess, "the job becomes Unknown", "can't list tasks", advice)
	})

	t.Run("an agent that doesn't speak its card's version gets a warning", func(t *testing.T) {
		url := startLegacyAgent(t, rpcMethodNotFound)

		expectOutput(t, s.In(t), "agent add mislabeled "+url, exitSuccess, "warning:", "jobs will probably fail")
	})

	t.Run("an agent that responds to the ping with a server error gets a warning", func(t *testing.T) {
		url := harness.StartAgent(t, "--status-for=GetTask:500:-1").URL

		expectOutput(t, s.In(t), "agent add broken "+url, exitSuccess, "warning: the agent responded with a server error")
	})
}

func TestAgentAddPrintsAManifestForGit(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const add = "agent add finance " + unusedURL + " --bearer-from-secret finance/token"

	ran := expectOutput(t, s, add+" --dry-run=client -o yaml", exitSuccess, "kind: RemoteAgent", "key: token")

	assert.Omits(t, "stdout", ran.Stdout, "status", "namespace")
}

func TestAgentAddSaysWhyAnAgentIsNotReady(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	add := "agent add finance http://" + harness.FreeAddress(t)

	expectOutput(t, s, add+" --timeout 1s", exitInProgress, "no manager", "kubectl delegation check")

	s.StartManager()
	expectOutput(t, s, add, exitNeedsCorrection, "is NotReady", "refused", "the port")
}

func TestAgentSetAsksBeforeCredentialsGoToAnotherHost(t *testing.T) {
	t.Parallel()

	// No manager runs, so the wait after a change times out.
	tests := map[string]struct {
		flags      string
		wantCode   int
		wantOutput string
	}{
		"another host needs consent": {
			flags:      "--url https://b.example.com",
			wantCode:   exitError,
			wantOutput: "nothing was changed",
		},
		"--yes gives consent": {
			flags:      "--url https://b.example.com --yes",
			wantCode:   exitInProgress,
			wantOutput: "configured",
		},
		"another path needs no consent": {
			flags:      "--url https://a.example.com/v2",
			wantCode:   exitInProgress,
			wantOutput: "configured",
		},
		"the host that gets a new token is named": {
			flags:      "--bearer-from-secret b/token",
			wantCode:   exitInProgress,
			wantOutput: "the new token to https://a.example.com:443",
		},
		"a new token needs no consent": {
			flags:      "--url https://b.example.com --bearer-from-secret b/token",
			wantCode:   exitInProgress,
			wantOutput: "configured",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			s.Create(s.RemoteAgent("https://a.example.com").Bearer("a", "token").Named("a").Build())

			expectOutput(t, s, "agent set a --timeout 1ms "+tc.flags, tc.wantCode, tc.wantOutput)
		})
	}
}

func TestCommandsNameEveryAddressAndAskBeforeTheFirstRequest(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	local := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the plugin requested %s without asking", r.URL)
	}))
	defer local.Close()

	ra := s.RemoteAgent(local.URL).Build()
	ra.Spec.Authentication = &v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
		TokenURL:        local.URL + "/token",
		ClientID:        "operator",
		ClientSecretRef: &v1alpha1.KeyReference{Name: "oauth", Key: "secret"},
	}}
	s.Create(s.Secret("oauth", map[string]string{"secret": "s3cret"}), ra)
	setAgentStatus(t, s, ra, local.URL+"/rpc", metav1.ConditionTrue)
	createBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "1"})

	for _, command := range []string{"agent probe " + ra.Name, "artifacts job-1 --from-agent --save " + t.TempDir()} {
		expectOutput(t, s, command, exitError, local.URL+"/token", local.URL+"/rpc", "nothing was sent")
	}
}

func TestTeamFindsASharedAgentWithTheViewerRole(t *testing.T) {
	t.Parallel()
	owner := cluster.Space(t)
	team := cluster.Space(t)
	owner.StartManager()
	owner.Create(owner.RemoteAgent(harness.StartAgent(t).URL).Build())
	owner.AwaitAgentReady("finance")

	list := "agent list --as ann -n " + owner.Namespace
	expectOutput(t, team, list, exitError, "the role delegation-operator-agent-viewer")

	owner.Kubectl("create", "rolebinding", "users", "--clusterrole=delegation-operator-agent-viewer", "--user=ann")
	harness.Eventually(t, harness.Patience, "the role to apply", func(context.Context) (bool, string) {
		ran := team.Plugin("", strings.Fields(list)...)
		return ran.Code == 0, ran.Output
	})

	expectOutput(t, team, list, exitSuccess, owner.Namespace+"/finance Ready", "Reconcile a month")
	expectOutput(t, team, "agent describe --as ann "+owner.Namespace+"/finance", exitSuccess, "Skill: Reconcile a month")
	expectOutput(t, team, "get --as ann -n "+owner.Namespace, exitError, "forbidden")
}

func TestAgentDescribeNeedsOnlyTheStatus(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	const closedPort = "http://127.0.0.1:1"
	s.Create(
		s.RemoteAgent(agent.URL).Build(),
		s.RemoteAgent(closedPort).Endpoint(closedPort).Named("down").Build(),
	)
	expectOutput(t, s, "agent describe finance", exitSuccess, "hasn't checked")

	manager := s.StartManager()
	s.AwaitAgentReady("finance")
	s.Create(s.Delegation("y").Agent("down").Build())
	s.AwaitAgentReason("finance", v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAsExpected)
	s.AwaitAgentReason("down", v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable)
	manager.Kill()
	agent.Kill()

	t.Run("a ready agent is described in full", func(t *testing.T) {
		screens := newScreens(t, s.In(t))

		screens.run("describe", exitSuccess, "agent", "describe", "finance")

		screens.compare()
	})

	t.Run("an agent that is down is shown with the cause", func(t *testing.T) {
		s := s.In(t)

		expectOutput(t, s, "agent describe down", exitSuccess, "Status: Unreachable", "connection refused", "look the task up")
		assert.Contains(t, "the output", collapseSpaces(s.Kubectl("get", "remoteagent", "down")), "down False", "connection refused")
	})

	t.Run("an outage needs no user", func(t *testing.T) {
		expectOutput(t, s.In(t), "get y --exit-code", exitInProgress)
	})

	t.Run("the example for another namespace names the agent's", func(t *testing.T) {
		shared := s.Namespace + "/finance"

		expectOutput(t, cluster.Space(t), "agent describe "+shared, exitSuccess, "create my-task --agent "+shared)
	})

	t.Run("the card's example is quoted for the shell", func(t *testing.T) {
		s := s.In(t)
		s.Kubectl("patch", "remoteagent", "finance", "--subresource=status", "--type=merge", "-p",
			`{"status":{"card":{"skills":[{"id":"a","examples":["it's $(false)'; false"]}]}}}`)

		ran := expectOutput(t, s, "agent describe finance", exitSuccess)

		_, example, _ := strings.Cut(ran.Stdout, "--text ")
		assert.Equal(t, "argument", strings.TrimSpace(s.Shell("printf %s "+example)), "it's $(false)'; false")
	})
}

// JSON-RPC error codes.
const (
	rpcTaskNotFound   = -32001
	rpcMethodNotFound = -32601
)

// startLegacyAgent starts an agent whose card says A2A 0.3, and that responds to each call with an error.
func startLegacyAgent(t *testing.T, errorCode int) string {
	t.Helper()

	legacy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = fmt.Fprint(w, `{"name":"Archive","url":"/rpc","protocolVersion":"0.3.0"}`)
			return
		}

		request, _ := io.ReadAll(r.Body)
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":{"code":%d,"message":"not found"}}`, gjson.GetBytes(request, "id").Raw, errorCode)
	}))
	t.Cleanup(legacy.Close)

	return legacy.URL
}
