// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAgentAddStoresATokenAndGrantsAccessOnlyToIt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartAgent(t, "--bearer-token=s3cret")

	ran := sendToken(t, s, "s3cret", "agent add finance "+agent.URL+" --yes -o yaml", 0)

	if strings.Contains(ran.Stdout, "kind: Secret") {
		t.Errorf("the output has the Secret:\n%s", ran.Stdout)
	}
	secret := s.Kubectl("get", "remoteagent", "finance", "-o", "jsonpath={.spec.authentication.bearer.secretRef.name}")
	if names := s.Kubectl("get", "roles", "-o", "jsonpath={..resourceNames[*]}"); names != secret {
		t.Errorf("the manager may read %q, want %q", names, secret)
	}
	owners := s.Kubectl("get", "secrets,roles,rolebindings", "-o", "jsonpath={..ownerReferences[*].name}")
	if owners != "finance finance finance" {
		t.Errorf("the owners of the Secret, the Role and the RoleBinding are %q, want the RemoteAgent", owners)
	}
}

func TestWithoutConsentAnAdministratorGrantsAccess(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartAgent(t, "--bearer-token=s3cret")

	ran := sendToken(t, s, "s3cret", "agent add finance "+agent.URL, 6)

	s.Shell("set -e\n" + strings.Join(regexp.MustCompile(`kubectl create .*`).FindAllString(ran.Stderr, -1), "\n"))
	s.Kubectl("wait", "remoteagent/finance", "--for=condition=Ready")
}

func TestAgentSetReplacesAWrongToken(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartAgent(t, "--bearer-token=s3cret")
	sendToken(t, s, "mistyped", "agent add finance "+agent.URL+" --yes", 6)

	sendToken(t, s, "s3cret", "agent add finance "+agent.URL, 1)
	sendToken(t, s, "s3cret", "agent set finance", 0)
}

func TestATokenNeverOverwritesAnUnrelatedSecret(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const add = "agent add finance https://a.example.com"
	planned := sendToken(t, s, "s3cret", add+" --dry-run=client", 0)
	name := strings.TrimPrefix(strings.Fields(planned.Stdout)[0], "secret/")
	s.Create(s.Secret(name, map[string]string{"token": "unrelated"}))

	ran := sendToken(t, s, "s3cret", add, 1)

	assert.Contains(t, "the error", ran.Stderr, "doesn't belong")
	if agents := s.Kubectl("get", "remoteagent", "-o", "name"); agents != "" {
		t.Errorf("got the RemoteAgents %q; want none", agents)
	}
}

// sendToken runs a command with a token on standard input, and checks that it doesn't print that token.
func sendToken(t *testing.T, s *harness.Space, token, command string, wantCode int) harness.Ran {
	t.Helper()

	ran := s.Plugin(token+"\n", strings.Fields(command+" --bearer-from-file -")...)

	if ran.Code != wantCode {
		t.Fatalf("%s: exit code %d; want %d:\n%s", command, ran.Code, wantCode, ran.Output)
	}
	assert.Omits(t, "the output of "+command, ran.Output, token)
	return ran
}
