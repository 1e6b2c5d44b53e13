// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"
	"time"

	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

func TestAgentAddSuggestsOnlyTheMissingRoleBinding(t *testing.T) {
	var agent v1alpha1.RemoteAgent
	writer := conditions.Writer{Conditions: &agent.Status.Conditions, Now: time.Now()}
	writer.Report(v1alpha1.ReasonAccessDenied, "access is denied. To fix this, bind a ClusterRole")

	streams, _, _, stderr := genericiooptions.NewTestIOStreams()
	command := addAgentCommand{plugin: &plugin{IOStreams: streams}}
	if err := command.requireReady(&agent); err == nil {
		t.Fatal("the agent counts as ready")
	}

	if got := stderr.String(); !strings.Contains(got, "bind a ClusterRole") || strings.Contains(got, "delete") {
		t.Errorf("want only the RoleBinding as a remedy:\n%s", got)
	}
}
