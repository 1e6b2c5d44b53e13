// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// largeText is too large for a manifest.
var largeText = strings.Repeat("4711,Müller\r\n", 21_000)

func TestAgentGetsLargeFilesAndLinksAfterAnInterruptedCreate(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	binary := strings.Repeat("\xff\x00", 512<<10)
	received := make(chan *a2a.Message, 8)
	s.Create(s.RemoteAgent(harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		received <- call.Message
		return harness.AnswerCompletedTask(call)
	})).Build())

	create := "create x --agent finance --url https://example.com/scans.pdf --file " + writeInput(t, "größe.bin", binary) +
		" --file " + writeInput(t, "ledger.csv", largeText)
	requireOutput(t, s, create, exitSuccess, "x created")
	s.Delete(fileConfigMap(t, s, "x")) // as if the plugin was killed before its last write
	s.StartManager()
	s.AwaitReason("x", v1alpha1.ReasonWaitingForObjects, "x-file-")

	requireOutput(t, s, create+" --wait", exitSuccess, "Completed")

	expectOwnedFile(t, s, "x")
	if len(received) != 1 {
		t.Fatalf("the agent got %d messages, want 1", len(received))
	}
	parts := (<-received).Parts
	if len(parts) != 4 {
		t.Fatalf("the message has %d parts, want 4", len(parts))
	}
	assert.Equal(t, "link", parts[0].URL(), "https://example.com/scans.pdf")
	assert.Equal(t, "digest of the binary file", digest(string(parts[1].Raw())), digest(binary))
	assert.Equal(t, "name of the binary file", parts[1].Filename, "größe.bin")
	assert.Equal(t, "heading of the text file", parts[2].Text(), "File ledger.csv:")
	assert.Equal(t, "digest of the text file", digest(parts[3].Text()), digest(largeText))
	assert.Equal(t, "media type of the text file", parts[3].MediaType, "text/csv")
}

func TestEachDelegationOwnsItsLargeFile(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	file := " --file " + writeInput(t, "ledger.csv", largeText)
	const create = "create x --agent finance --message-id m --label team=books,app.kubernetes.io/instance=git"

	requireOutput(t, s, create+file, exitSuccess, "x created")

	first := expectOwnedFile(t, s, "x")
	assert.Equal(t, "labels of the ConfigMap", first.Labels, map[string]string{"team": "books"})

	// A repeated create writes no ConfigMap.
	expectOutput(t, s, create+file, exitSuccess, "x unchanged")
	expectOutput(t, s, create+" --file "+writeInput(t, "ledger.csv", largeText+"1"), exitError, "different spec.message")
	assert.Equal(t, "ConfigMaps", s.Kubectl("get", "configmaps", "-o", "jsonpath={.items[*].metadata.uid}"), string(first.UID))

	// A copy, a refinement, a reply and a later job of the same name each get their own.
	requireOutput(t, s, "create copy --from x", exitSuccess, "created")
	requireOutput(t, s, "refine x Again"+file, exitSuccess, "created")
	createWithStatus(t, s, s.Delegation("asks").Build(), asking())
	requireOutput(t, s, "reply asks Here"+file, exitSuccess, "created")
	s.Delete(s.Get("x")) // no garbage collector runs, so its ConfigMap is still there
	requireOutput(t, s, create+file, exitSuccess, "x created")

	for _, name := range []string{"x", "copy", "x-refine-1", "asks-reply-1"} {
		expectOwnedFile(t, s, name)
	}
}

func TestManifestWithALargeFileCanBeApplied(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	create := "create x --agent finance --message-id m --file " + writeInput(t, "ledger.csv", largeText)
	expectOutput(t, s, create+" --dry-run=server", exitSuccess, "configmap/x-file-", "x created (server dry run)")

	manifest := expectOutput(t, s, create+" --dry-run=client -o yaml", exitSuccess, "--server-side").Stdout
	s.Kubectl("apply", "--server-side", "-f", writeInput(t, "x.yaml", manifest))
	expectOutput(t, s, create, exitSuccess, "x unchanged")

	configMap := fileConfigMap(t, s, "x")
	assert.Equal(t, "digest of the file", digest(string(configMap.BinaryData["content"])), digest(largeText))
	assert.Equal(t, "owners of the ConfigMap", configMap.OwnerReferences, nil)

	t.Run("a planted ConfigMap of that name is never sent", func(t *testing.T) {
		s := s.In(t)
		s.Delete(s.Get("x"))
		s.Delete(configMap)
		s.Create(s.ConfigMap(configMap.Name, map[string]string{"content": "planted"}))

		expectOutput(t, s, create, exitError, "nothing was created", "exists with other content")

		assert.Equal(t, "number of Delegations", len(s.Delegations()), 0)
	})
}

func TestLargeFileLeavesNothingIfTheUserMayNotCreateConfigMaps(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), asking())
	s.Kubectl("create", "rolebinding", "anna", "--clusterrole=delegation-operator-approver", "--user=anna")
	awaitPermission(t, s, "anna", "delegations")
	file := " --as anna --file " + writeInput(t, "ledger.csv", largeText)

	for _, command := range []string{"create y --agent finance", "reply x Here"} {
		expectOutput(t, s, command+file, exitError, "nothing was created", `cannot create resource "configmaps"`, "--url")
	}
	expectOutput(t, s, "reply x Here --as anna --url https://example.com/ledger.csv", exitSuccess, "x-reply-1 created")

	assert.Equal(t, "Delegations", s.Kubectl("get", "dlg", "-o", "jsonpath={.items[*].metadata.name}"), "x x-reply-1")
}

func TestCreateWarnsOfFilesThatTheAgentDoesNotAccept(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := s.RemoteAgent(unusedURL).Build()
	s.Create(agent)
	s.Kubectl("patch", "remoteagent", agent.Name, "--subresource=status", "--type=merge", "--patch",
		`{"status":{"card":{"name":"scanner","skills":[{"id":"read","inputModes":["text/plain","image/*"]}]}}}`)

	tests := map[string]struct {
		file        string
		content     string
		wantWarning bool
	}{
		"an unlisted type causes a warning": {file: "contract.pdf", content: "%PDF-1.7", wantWarning: true},
		"a large binary causes a warning":   {file: "dump", content: strings.Repeat("\xff\x00", 200<<10), wantWarning: true},
		"a wildcard covers its subtypes":    {file: "receipt.png", content: "\x89PNG"},
		"plain text covers a table":         {file: "ledger.csv", content: largeText},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			path := writeInput(t, tc.file, tc.content)

			ran := expectOutput(t, s.In(t), "create --agent finance --file "+path, exitSuccess)

			if warned := strings.Contains(ran.Stderr, "lists only image/*, text/plain"); warned != tc.wantWarning {
				t.Errorf("warned: %t, want %t\n%s", warned, tc.wantWarning, ran.Stderr)
			}
		})
	}
}

// fileConfigMap returns the ConfigMap of a message's last part.
func fileConfigMap(t *testing.T, s *harness.Space, delegation string) *corev1.ConfigMap {
	t.Helper()

	parts := s.Get(delegation).Spec.Message.Parts
	key := client.ObjectKey{Namespace: s.Namespace, Name: parts[len(parts)-1].ValueFrom.ConfigMapKeyRef.Name}

	configMap := &corev1.ConfigMap{}
	if err := s.Client.Get(t.Context(), key, configMap); err != nil {
		t.Fatal(err)
	}

	return configMap
}

// expectOwnedFile checks that the garbage collector would delete a Delegation's largeText with it, and not before.
func expectOwnedFile(t *testing.T, s *harness.Space, delegation string) *corev1.ConfigMap {
	t.Helper()

	configMap := fileConfigMap(t, s, delegation)
	var owners []types.UID
	for _, owner := range configMap.OwnerReferences {
		owners = append(owners, owner.UID)
	}

	assert.Equal(t, "owners of "+configMap.Name, owners, []types.UID{s.Get(delegation).UID})
	assert.Equal(t, "immutability of "+configMap.Name, configMap.Immutable, new(true))
	assert.Equal(t, "digest of "+configMap.Name, digest(string(configMap.BinaryData["content"])), digest(largeText))

	return configMap
}
