// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

func TestAgentAddSuggestsOnlyTheMissingRoleBinding(t *testing.T) {
	var agent v1alpha1.RemoteAgent
	writer := conditions.Writer{Conditions: &agent.Status.Conditions, Now: time.Now()}
	writer.Report(v1alpha1.ReasonAccessDenied, "access is denied. To fix this, bind a ClusterRole")

	streams, _, _, stderr := genericiooptions.NewTestIOStreams()
	command := agentConnection{plugin: &plugin{IOStreams: streams}}
	if err := command.requireReady(&agent); err == nil {
		t.Fatal("the agent counts as ready")
	}

	if got := stderr.String(); !strings.Contains(got, "bind a ClusterRole") || strings.Contains(got, "agent set") {
		t.Errorf("want only the RoleBinding as a remedy:\n%s", got)
	}
}

func TestAgentSetHasEveryFlagOfAgentAdd(t *testing.T) {
	p := &plugin{output: genericclioptions.NewPrintFlags("")}
	set := p.setAgent().Flags()

	p.addAgent().Flags().VisitAll(func(flag *pflag.Flag) {
		if set.Lookup(flag.Name) == nil {
			t.Errorf("agent set lacks --%s", flag.Name)
		}
	})
}

func TestAnAgentsTokenIsNotSentToTheAPIServer(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the plugin requested %s", r.URL)
	}))
	defer server.Close()

	for _, command := range []string{"agent add a https://a.example.com", "agent set a"} {
		streams, _, _, stderr := genericiooptions.NewTestIOStreams()
		args := strings.Fields(command + " --token s3cret --insecure-skip-tls-verify --server " + server.URL)

		code := Run(t.Context(), args, genericclioptions.NewConfigFlags(false), streams)

		if code != 1 || !strings.Contains(stderr.String(), "use --bearer-from-file") {
			t.Errorf("%s: exit code %d, want 1 and the right flag:\n%s", command, code, stderr)
		}
	}
}
