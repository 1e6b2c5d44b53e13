// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"encoding/json"
	"os"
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
	skipIfShort(t)
	t.Parallel()
	const current = ""
	next := buildNextRelease(t)
	s, agent := cluster.Space(t), harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(15*time.Second).Lookup(v1alpha1.LookupBestEffort, time.Second).Build())
	manager := s.StartManager()
	send := func(name string) *harness.HeldMessage {
		held := relay.Hold()
		s.Create(s.Reconciliation(name).MessageID(name).Build())
		harness.AwaitClosed(t, held.Arrived, name+" to be on the wire")
		return held
	}
	switchTo := func(binary, prefix string) {
		arrived := send(prefix + "-arrived")
		send(prefix + "-lost")
		manager.Kill()
		arrived.Forward(t)
		s.ManagerBinary = binary
		manager = s.StartManager()
	}
	requireOneTask := func(name string, by v1alpha1.Recovery, received int) {
		t.Helper()
		if d := s.AwaitPhase(name, v1alpha1.PhaseCompleted); d.Status.RecoveredBy != by {
			t.Errorf("%s was recovered by %q; want %q", name, d.Status.RecoveredBy, by)
		}
		agent.Require(name, received, 1) // also fails if the bodies differ
	}

	switchTo(next, "old")
	requireOneTask("old-arrived", v1alpha1.RecoveredByReplay, 2)
	requireOneTask("old-lost", v1alpha1.RecoveredByReplay, 1)

	switchTo(current, "new")
	requireOneTask("new-arrived", v1alpha1.RecoveredByLookup, 1)
	s.AwaitReason("new-lost", v1alpha1.ReasonJournalInvalid, "a newer manager")
	agent.Require("new-lost", 0, 0)

	manager.Stop()
	s.ManagerBinary = next
	s.StartManager()
	requireOneTask("new-lost", v1alpha1.RecoveredByReplay, 1)
}

// buildNextRelease builds a manager with one more encoding, which adds metadata to messages.
func buildNextRelease(t *testing.T) string {
	t.Helper()
	dir, root, overlay := t.TempDir(), harness.Root(t), map[string]string{}
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	insert := func(file, after, code string) {
		path := filepath.Join(root, file)
		source, err := os.ReadFile(path)
		head, tail, isFound := strings.Cut(string(source), after)
		if !isFound {
			t.Fatalf("%s doesn't contain %q (%v)", file, after, err)
		}
		overlay[path] = write(filepath.Base(file), []byte(head+after+code+tail))
	}
	insert("internal/record/journal.go", "const LatestEncoding = ", "1 + ")
	insert("internal/message/message.go", "setDigestMetadata(request.Message, content)",
		`; if envelope.Encoding == record.LatestEncoding { request.Message.SetMeta("release", "next") }`)
	config, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "-C", root, "build", "-overlay", write("overlay.json", config), "-o", dir, "./cmd/manager")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(dir, "manager")
}
