// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// largeText is too large for a manifest.
var largeText = strings.Repeat("4711,Müller\r\n", 21_000)

func writeInput(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// getFileConfigMap returns the ConfigMap of a message's last part.
func getFileConfigMap(t *testing.T, s *harness.Space, delegation string) *corev1.ConfigMap {
	t.Helper()
	parts, cm := s.Get(delegation).Spec.Message.Parts, &corev1.ConfigMap{}
	key := client.ObjectKey{Namespace: s.Namespace, Name: parts[len(parts)-1].ValueFrom.ConfigMapKeyRef.Name}
	if err := s.Client.Get(t.Context(), key, cm); err != nil {
		t.Fatal(err)
	}
	return cm
}

// expectOwnedFile checks that the garbage collector would delete a Delegation's largeText with it, and not before.
func expectOwnedFile(t *testing.T, s *harness.Space, delegation string) *corev1.ConfigMap {
	t.Helper()
	cm := getFileConfigMap(t, s, delegation)
	if len(cm.OwnerReferences) != 1 || cm.OwnerReferences[0].UID != s.Get(delegation).UID || !ptr.Deref(cm.Immutable, false) ||
		string(cm.BinaryData["content"]) != largeText {
		t.Errorf("want an immutable ConfigMap of %s with the file: %+v", delegation, cm.ObjectMeta)
	}
	return cm
}

func TestAgentGetsLargeFilesAndLinksAfterAnInterruptedCreate(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	binary, received := strings.Repeat("\xff\x00", 512<<10), make(chan *a2a.Message, 8)
	s.Create(s.RemoteAgent(harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		received <- call.Message
		return harness.AnswerCompletedTask(call)
	})).Build())
	create := "create x --agent finance --url https://example.com/scans.pdf --file " + writeInput(t, "größe.bin", binary) +
		" --file " + writeInput(t, "ledger.csv", largeText)
	requireOutput(t, s, create, 0, "x created")
	s.Delete(getFileConfigMap(t, s, "x")) // as if the plugin was killed before its last write
	s.StartManager()
	s.AwaitReason("x", v1alpha1.ReasonWaitingForObjects, "x-file-")

	requireOutput(t, s, create+" --wait", 0, "Completed")
	expectOwnedFile(t, s, "x")
	if len(received) != 1 {
		t.Fatalf("the agent got %d messages", len(received))
	}
	p := (<-received).Parts
	if len(p) != 4 || p[0].URL() != "https://example.com/scans.pdf" || string(p[1].Raw()) != binary || p[1].Filename != "größe.bin" ||
		p[2].Text() != "File ledger.csv:" || p[3].Text() != largeText || p[3].MediaType != "text/csv" {
		t.Errorf("the agent got other content, in %d parts", len(p))
	}
}

func TestEachDelegationOwnsItsLargeFile(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	file := " --file " + writeInput(t, "ledger.csv", largeText)
	const create = "create x --agent finance --message-id m --label team=books,app.kubernetes.io/instance=git"
	requireOutput(t, s, create+file, 0, "x created")
	first := expectOwnedFile(t, s, "x")
	if len(first.Labels) != 1 || first.Labels["team"] != "books" {
		t.Errorf("the ConfigMap has the labels %v", first.Labels)
	}
	expectOutput(t, s, create+file, 0, "x unchanged")
	expectOutput(t, s, create+" --file "+writeInput(t, "ledger.csv", largeText+"1"), 1, "different spec.message")
	if uids := s.Kubectl("get", "configmaps", "-o", "jsonpath={.items[*].metadata.uid}"); uids != string(first.UID) {
		t.Errorf("a repeated create has written ConfigMaps: %s", uids)
	}

	requireOutput(t, s, "create copy --from x", 0, "created")
	requireOutput(t, s, "refine x Again"+file, 0, "created")
	put(t, s, s.Delegation("asks").Build(), asking())
	requireOutput(t, s, "reply asks Here"+file, 0, "created")
	s.Delete(s.Get("x")) // no garbage collector runs, so its ConfigMap is still there
	requireOutput(t, s, create+file, 0, "x created")
	for _, name := range []string{"x", "copy", "x-refine-1", "asks-reply-1"} {
		expectOwnedFile(t, s, name)
	}
}

func TestRefinementOfAConfidentialJobIsConfidential(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	job := s.Delegation("x").With(func(spec *v1alpha1.DelegationSpec) { spec.Output.Store = v1alpha1.OutputBucket }).Build()
	put(t, s, job, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "t"})
	requireOutput(t, s, "refine x Again", 0, "created")
	if store := s.Get("x-refine-1").Spec.Output.Store; store != v1alpha1.OutputBucket {
		t.Errorf("the refinement's results go to %s", store)
	}
}

func TestManifestWithALargeFileCanBeApplied(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Build())
	create := "create x --agent finance --message-id m --file " + writeInput(t, "ledger.csv", largeText)
	expectOutput(t, s, create+" --dry-run=server", 0, "configmap/x-file-", "x created (server dry run)")
	manifest := expectOutput(t, s, create+" --dry-run=client -o yaml", 0, "--server-side").Stdout
	s.Kubectl("apply", "--server-side", "-f", writeInput(t, "x.yaml", manifest))
	expectOutput(t, s, create, 0, "x unchanged")
	cm := getFileConfigMap(t, s, "x")
	if string(cm.BinaryData["content"]) != largeText || cm.OwnerReferences != nil {
		t.Errorf("want the file, as the manifest has it: %+v", cm.ObjectMeta)
	}

	s.Delete(s.Get("x"))
	s.Delete(cm)
	s.Create(s.ConfigMap(cm.Name, map[string]string{"content": "planted"}))
	expectOutput(t, s, create, 1, "nothing was created", "exists with other content")
	if left := s.Delegations(); len(left) > 0 {
		t.Errorf("%s would send the planted content", left[0].Name)
	}
}

func TestLargeFileLeavesNothingIfTheUserMayNotCreateConfigMaps(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("x").Build(), asking())
	s.Kubectl("create", "rolebinding", "anna", "--clusterrole=delegation-operator-approver", "--user=anna")
	harness.Eventually(t, harness.Patience, "the role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", "create", "delegations", "--as=anna")
		return err == nil, out
	})
	file := " --as anna --file " + writeInput(t, "ledger.csv", largeText)
	for _, command := range []string{"create y --agent finance", "reply x Here"} {
		expectOutput(t, s, command+file, 1, "nothing was created", `cannot create resource "configmaps"`, "--url")
	}
	expectOutput(t, s, "reply x Here --as anna --url https://example.com/ledger.csv", 0, "x-reply-1 created")
	if left := s.Delegations(); len(left) != 2 {
		t.Errorf("there are %d Delegations, want the job and one reply", len(left))
	}
}

func TestWatchAndWebUIWarnOfAMissingResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const cause, fetch = "it is too large to be kept in the cluster", "truncated --from-agent --save truncated"
	complete := func(name string, entry v1alpha1.ArtifactStatus, omitted *v1alpha1.OmittedArtifacts) {
		put(t, s, s.Delegation(name).Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "t", StartTime: new(metav1.Now()),
			Results: v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{entry}, OmittedArtifacts: omitted}})
	}
	small := v1alpha1.ArtifactStatus{Name: "a.txt", Text: "a", Size: 1, Digest: digest("a")}
	complete("truncated", v1alpha1.ArtifactStatus{Name: "report.pdf", Size: 5 << 20, Truncated: true},
		&v1alpha1.OmittedArtifacts{Truncated: 1, Message: cause})
	complete("unlisted", small, &v1alpha1.OmittedArtifacts{Unlisted: 1, Message: cause})
	complete("stored", small, nil)

	ran := expectOutput(t, s, "watch", 0, "truncated: a result is missing (report.pdf): "+cause,
		fetch, "unlisted: a result is missing: "+cause)
	if strings.Count(ran.Stderr, "warning") != 2 {
		t.Errorf("want two warnings:\n%s", ran.Stderr)
	}
	expectOutput(t, s, "artifacts unlisted --save "+t.TempDir(), 1, "aren't saved")
	p := startPage(t, s)
	for _, page := range []string{"inbox/", "conversation/"} {
		p.expect(page+"truncated", "Warning: a result is missing (report.pdf): "+cause, fetch)
		p.expectNot(page+"stored", "is missing")
	}
}

func TestCreateWarnsOfFilesThatTheAgentDoesNotAccept(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := s.RemoteAgent("http://127.0.0.1:1").Build()
	s.Create(agent)
	s.Kubectl("patch", "remoteagent", agent.Name, "--subresource=status", "--type=merge", "--patch",
		`{"status":{"card":{"name":"scanner","skills":[{"id":"read","inputModes":["text/plain","image/*"]}]}}}`)

	for _, c := range []struct {
		name, content string
		warns         bool
	}{
		{"contract.pdf", "%PDF-1.7", true},
		{"dump", strings.Repeat("\xff\x00", 200<<10), true},
		{"receipt.png", "\x89PNG", false},
		{"ledger.csv", largeText, false},
	} {
		ran := s.Plugin("", "create", "--agent", agent.Name, "--file", writeInput(t, c.name, c.content))
		if ran.Code != 0 || strings.Contains(ran.Stderr, "lists only image/*, text/plain") != c.warns {
			t.Errorf("%s: %+v; want a warning: %t", c.name, ran, c.warns)
		}
	}
}
