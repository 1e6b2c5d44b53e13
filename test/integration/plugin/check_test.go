// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestCheckAndWaitNoticeAMissingManager(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	s.AwaitAuthorPolicy()

	wait := s.StartPlugin("create", "--agent", "finance", "--text", "Hello", "--wait")
	expectOutput(t, s, "check --timeout 1s", exitError, "CRDs yes", "Admission policies yes all 7", "Manager no no manager responded")
	wait.AwaitOutput("no manager has responded")

	s.StartManager()

	expectOutput(t, s, "check --timeout 1m", exitSuccess, "Manager yes", "approver policy")
	expectOutput(t, s, "check --as stranger", exitSuccess, "CRDs yes", "Admission policies unclear", "Manager unclear")
	assert.Equal(t, "schedules that check has left", s.Kubectl("get", "delegationschedules", "-o", "name"), "")
}

// The author policy exempts a trusted user, so that user's dry run shows nothing about the policy.
func TestCheckDoesNotBlameThePolicyForATrustedUser(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	user := "trusted-" + s.Namespace
	s.Kubectl("create", "clusterrole", user, "--verb=*", "--resource=delegations,delegationschedules")
	s.Kubectl("create", "clusterrolebinding", user, "--clusterrole="+user, "--user="+user)
	awaitPermission(t, s, user, "delegationschedules")

	expectOutput(t, s, "check --timeout 1m --as "+user, exitSuccess, "Admission policies unclear", "Manager yes")
}
