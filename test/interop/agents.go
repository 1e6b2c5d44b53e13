// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package interop tests the operator against agents that are built on the official SDKs. The text of a message
// selects what they do: js/behaviour.mjs has the list.
package interop

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// Kind is an SDK. Its value is the agent's program, relative to the root of the repository.
type Kind string

// The SDKs. None of their servers deduplicates.
const (
	JS   Kind = "test/interop/js/agent.mjs"    // A2A 1.0 over JSON-RPC and HTTP+JSON
	JSv0 Kind = "test/interop/js/agent-v0.mjs" // A2A 0.3 over JSON-RPC and HTTP+JSON
	Go   Kind = "bin/interop-goagent"          // A2A 1.0 over JSON-RPC, HTTP+JSON and gRPC
)

// Agent is an agent that runs for one test.
type Agent struct {
	*harness.Agent
	t testing.TB
}

// Start runs an agent until the test ends, and waits until it listens.
func Start(t testing.TB, kind Kind) *Agent {
	t.Helper()

	program := filepath.Join(harness.Root(t), string(kind))
	if kind != Go {
		return &Agent{Agent: harness.StartAgentProgram(t, findNode(t, program), program), t: t}
	}

	if _, err := os.Stat(program); err != nil {
		t.Fatalf("%v: run `make interop-deps`", err)
	}
	return &Agent{Agent: harness.StartAgentProgram(t, program), t: t}
}

// findNode returns the path of Node.js, and requires that the program's packages are installed.
func findNode(t testing.TB, program string) string {
	t.Helper()

	node, err := exec.LookPath("node")
	if err == nil {
		_, err = os.Stat(filepath.Join(filepath.Dir(program), "node_modules", ".package-lock.json"))
	}
	if err != nil {
		need.Installed(t, fmt.Errorf("install Node.js 26 or newer with npm, and run `make interop-deps` (%w)", err))
	}
	return node
}

// StartProxy runs a deduplicating proxy with a SQLite table in front of an agent, and returns the proxy's base URL.
func StartProxy(t testing.TB, agentURL string) string {
	t.Helper()
	store := "--store=sqlite:" + filepath.Join(t.TempDir(), "dedup.db")
	return harness.StartDedupProxy(t, agentURL, store, "--consistency-delay=1s").URL
}

// Interface returns the interface with a protocol binding from the agent's card.
func (a *Agent) Interface(binding string) v1alpha1.AgentInterface {
	a.t.Helper()

	ra := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: a.URL}}
	var options agentclient.CardOptions
	card, err := agentclient.FetchCard(a.t.Context(), agentclient.Network{}, ra, auth.Credentials{}, options)
	if err != nil {
		a.t.Fatal(err)
	}

	for _, i := range card.Interfaces {
		if i.ProtocolBinding == binding {
			return i
		}
	}

	a.t.Fatalf("the card of the agent %s has no interface %s: %+v", a.URL, binding, card.Interfaces)
	return v1alpha1.AgentInterface{}
}

// Release lets a waiting task finish.
func (a *Agent) Release(task string) {
	a.t.Helper()
	a.Request(http.MethodPost, "/admin/release/"+task, "", nil)
}
