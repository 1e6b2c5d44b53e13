// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Each manager is killed with two messages in flight: one arrives afterwards, and one is lost.
func TestUpgradeAndRollbackWithMessagesInFlight(t *testing.T) {
	t.Parallel()
	const currentRelease = "" // the harness's default
	nextRelease := buildNextRelease(t)
	f := startUpgradeFixture(t)

	// After the upgrade, the new manager replays both messages in their old encoding.
	f.killManagerWithMessagesInFlight(t, "old-arrived", "old-lost")
	f.startManager(nextRelease)

	f.requireRecoveredOnce(t, "old-arrived", v1alpha1.RecoveredByReplay, 2)
	f.requireRecoveredOnce(t, "old-lost", v1alpha1.RecoveredByReplay, 1)

	// After the rollback, the old manager can only look messages up, because it doesn't know their encoding.
	f.killManagerWithMessagesInFlight(t, "new-arrived", "new-lost")
	f.startManager(currentRelease)

	f.requireRecoveredOnce(t, "new-arrived", v1alpha1.RecoveredByLookup, 1)
	f.space.AwaitReason("new-lost", v1alpha1.ReasonJournalInvalid, "a newer manager")
	f.agent.Require("new-lost", 0, 0)

	// A second upgrade delivers the message that has waited.
	f.manager.Stop()
	f.startManager(nextRelease)

	f.requireRecoveredOnce(t, "new-lost", v1alpha1.RecoveredByReplay, 1)
}

// upgradeFixture is a manager that sends through a relay to an agent that deduplicates.
type upgradeFixture struct {
	space   *harness.Space
	agent   *harness.Agent
	relay   *harness.Relay
	manager *harness.Process
}

func startUpgradeFixture(t *testing.T) *upgradeFixture {
	t.Helper()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)

	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(15*time.Second).Lookup(v1alpha1.LookupBestEffort, time.Second).Build())
	return &upgradeFixture{space: s, agent: agent, relay: relay, manager: s.StartManager()}
}

func (f *upgradeFixture) startManager(binary string) {
	f.space.ManagerBinary = binary
	f.manager = f.space.StartManager()
}

// killManagerWithMessagesInFlight creates two jobs, and lets only the first one's message reach the agent.
func (f *upgradeFixture) killManagerWithMessagesInFlight(t *testing.T, arriving, lost string) {
	t.Helper()
	held := f.sendAndHold(t, arriving)
	f.sendAndHold(t, lost)

	f.manager.Kill()
	held.Forward(t)
}

func (f *upgradeFixture) sendAndHold(t *testing.T, name string) *harness.HeldMessage {
	t.Helper()
	held := f.relay.Hold()
	f.space.Create(f.space.Reconciliation(name).MessageID(name).Build())
	harness.AwaitClosed(t, held.Arrived, name+" to be on the wire")
	return held
}

// requireRecoveredOnce requires a job to complete with one task, and all copies of its message to have the same body.
func (f *upgradeFixture) requireRecoveredOnce(t *testing.T, name string, by v1alpha1.Recovery, received int) {
	t.Helper()
	requireRecoveredBy(t, f.space.AwaitPhase(name, v1alpha1.PhaseCompleted), by)
	f.agent.Require(name, received, 1)
}

// buildNextRelease builds a manager with one more encoding, which adds metadata to messages.
func buildNextRelease(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	root := harness.Root(t)
	insertions := []struct {
		file  string
		after string
		code  string
	}{
		{
			file:  "internal/record/journal.go",
			after: "const LatestEncoding = ",
			code:  "1 + ",
		},
		{
			file:  "internal/message/message.go",
			after: "setDigestMetadata(request.Message, content)",
			code:  `; if envelope.Encoding == record.LatestEncoding { request.Message.SetMeta("release", "next") }`,
		},
	}

	replacements := map[string]string{}
	for _, insertion := range insertions {
		head, tail, found := strings.Cut(readRepositoryFile(t, insertion.file), insertion.after)
		if !found {
			t.Fatalf("%s doesn't contain %q", insertion.file, insertion.after)
		}

		changed := filepath.Join(dir, filepath.Base(insertion.file))
		writeFile(t, changed, head+insertion.after+insertion.code+tail)
		replacements[filepath.Join(root, insertion.file)] = changed
	}

	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		t.Fatal(err)
	}
	overlayPath := filepath.Join(dir, "overlay.json")
	writeFile(t, overlayPath, string(overlay))

	build := exec.CommandContext(t.Context(), "go", "-C", root, "build", "-overlay", overlayPath, "-o", dir, "./cmd/manager")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the next release: %v\n%s", err, output)
	}
	return filepath.Join(dir, "manager")
}
