// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	backupSection  = "Back up a namespace"
	restoreSection = "Restore a backup"

	backedUpKinds = "a2a,delegationreceipts,configmaps,secrets"
)

func TestDocumentedRestoreLosesNothingAndSendsNothingTwice(t *testing.T) {
	t.Parallel()
	backups := map[string]string{
		"from the documented backup":          documented(t, backupSection),
		"from YAML with managedFields":        "kubectl get " + backedUpKinds + " -o yaml --show-managed-fields >backup.yaml",
		"from YAML without UIDs and versions": "kubectl get " + backedUpKinds + " -o yaml | " + removeIdentity + " >backup.yaml",
	}
	for name, backupCommand := range backups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartScriptedAgent(t, harness.Switches{NoList: true}) // can't recognize a duplicate
			manager := s.StartManager()
			s.Create(s.RemoteAgent(agent.URL).Bearer("token", "token").Build(), s.Secret("token", map[string]string{"token": "secret"}))
			s.Create(s.Schedule("@yearly", s.Script("yearly", "now").Build()))
			deleted := s.Script("deleted", "now").MessageID("deleted")
			s.Create(deleted.Build())
			s.AwaitPhase("deleted", v1alpha1.PhaseCompleted)
			s.Kubectl("delete", "delegation", "deleted")
			for _, tool := range tools {
				tool.submit(t, s, "finished", "now size=100000")
				tool.submit(t, s, "waiting", "now ask=Pay?")
				tool.submit(t, s, "running", "hold")
				s.AwaitPhase(tool.job("finished"), v1alpha1.PhaseCompleted)
				s.AwaitQuestion(tool.job("waiting"), 1)
				s.AwaitPhase(tool.job("running"), v1alpha1.PhaseWorking)
			}
			manager.Stop()
			before := contents(t, s)

			backup := takeBackup(t, s, backupCommand)
			loseNamespace(s)
			restoreBackup(t, s, backup)

			if diff := cmp.Diff(before, contents(t, s)); diff != "" {
				t.Fatalf("the namespace (-before +restored):\n%s", diff)
			}

			s.StartManager()
			s.Create(deleted.Build())
			s.AwaitPhase("deleted", v1alpha1.PhaseCompleted)
			agent.RequireTasks("deleted", "deleted")
			for _, tool := range tools {
				if tool.isRepeatable {
					tool.submit(t, s, "finished", "now size=100000")
					tool.submit(t, s, "waiting", "now ask=Pay?")
					tool.submit(t, s, "running", "hold")
				}
				s.Create(s.Reply(tool.job("reply"), tool.job("waiting"), "yes").Build())
				agent.Release(tool.job("running"))

				for _, state := range []string{"finished", "waiting", "running"} {
					d := s.AwaitPhase(tool.job(state), v1alpha1.PhaseCompleted)
					agent.RequireTasks(d.Name, d.Status.Delivery.MessageID)
					requireResult(t, s, d)
				}
			}
			agent.RequireReplies("Pay? yes", "Pay? yes", "Pay? yes", "Pay? yes")
		})
	}
}

func TestJobThatWasUnsentInItsBackupIsNotSentAgain(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{NoList: true}) // can't recognize a duplicate
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("pay", "now").MessageID("pay").Build())
	s.Kubectl("label", "delegation", "pay", "kustomize.toolkit.fluxcd.io/name=books") // tracked, and without notAfter
	backup := takeBackup(t, s, documented(t, backupSection))
	manager := s.StartManager()
	s.AwaitPhase("pay", v1alpha1.PhaseCompleted)
	manager.Stop()

	loseNamespace(s)
	restoreBackup(t, s, backup)
	s.StartManager()

	s.AwaitReason("pay", v1alpha1.ReasonOutcomeUnknown, "after its backup")
	s.Kubectl("delegation", "resolve", "pay", "--done")
	s.AwaitPhase("pay", v1alpha1.PhaseCompleted)
	agent.RequireTasks("pay", "pay")
}

// removeIdentity edits a YAML list as earlier versions of the page told users to.
const removeIdentity = `grep -vE '^    (uid|resourceVersion|creationTimestamp):'`

// tool is a command with which users create jobs. Each leaves different annotations and field managers.
type tool struct {
	name string
	// args are kubectl's arguments for a manifest. The plugin has none.
	args         string
	isRepeatable bool
}

var tools = []tool{
	{name: "apply", args: "apply", isRepeatable: true},
	{name: "server-side", args: "apply --server-side", isRepeatable: true},
	{name: "create", args: "create"},
	{name: "plugin"},
}

func (tool tool) job(state string) string { return tool.name + "-" + state }

// submit creates a job or applies it again. A manifest has an integer that a float64 would round, as jq 1.6 does.
func (tool tool) submit(t *testing.T, s *harness.Space, state, script string) {
	t.Helper()
	name := tool.job(state)
	if tool.args == "" {
		s.Kubectl("delegation", "create", name, "--agent", harness.AgentName, "--text", name+" "+script)
		return
	}

	s.Shell(fmt.Sprintf(`kubectl %s -f - <<EOF
apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {name: %s}
spec:
  agentRef: {name: %s}
  message: {parts: [{text: %q}, {data: {invoice: 9007199254740993}}]}
EOF`, tool.args, name, harness.AgentName, name+" "+script))
}

func requireResult(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	want := "result of " + d.Status.Delivery.MessageID
	if got := s.Plugin("", "result", d.Name); got.Code != 0 || !strings.Contains(got.Stdout, want) {
		t.Errorf("the result of %s is %.200q, with the exit code %d; want %q", d.Name, got.Output, got.Code, want)
	}
}

// contents returns the namespace's objects by kind and name, without the metadata that belongs to one cluster.
func contents(t *testing.T, s *harness.Space) map[string]any {
	t.Helper()
	list := &unstructured.UnstructuredList{}
	must(t, json.Unmarshal([]byte(s.Kubectl("get", backedUpKinds, "-o", "json")), list))

	objects := map[string]any{}
	for _, o := range list.Items {
		o.SetUID("")
		o.SetResourceVersion("")
		o.SetGeneration(0)
		o.SetCreationTimestamp(metav1.Time{})
		o.SetOwnerReferences(nil)
		objects[o.GetKind()+"/"+o.GetName()] = o.Object
	}
	return objects
}

// documented returns the commands of a section of the backup page.
func documented(t *testing.T, title string) string {
	t.Helper()
	for _, section := range harness.ReadSections(t, "docs/operate/backup.md") {
		if section.Title == title {
			return section.Blocks[0].Code
		}
	}

	t.Fatalf("the backup page has no section %q with code", title)
	return ""
}

// takeBackup runs commands that write one file, and returns its path.
func takeBackup(t *testing.T, s *harness.Space, commands string) string {
	t.Helper()
	dir := t.TempDir()
	s.Shell(fmt.Sprintf("set -euo pipefail; cd %q\n%s", dir, commands))

	files, err := os.ReadDir(dir)
	must(t, err)
	return filepath.Join(dir, files[0].Name())
}

// restoreBackup runs the documented commands on a file, and checks that no object keeps an owner of the old cluster.
func restoreBackup(t *testing.T, s *harness.Space, path string) {
	t.Helper()
	commands := strings.ReplaceAll(documented(t, restoreSection), "backup.json", filepath.Base(path))
	s.Shell(fmt.Sprintf("set -euo pipefail; cd %q\n%s", filepath.Dir(path), commands))

	if owners := s.Kubectl("get", backedUpKinds, "-o", "jsonpath={.items[*].metadata.ownerReferences}"); owners != "" {
		t.Errorf("restored objects have the owners %s; want none, or the garbage collector deletes them", owners)
	}
}

// loseNamespace removes all that a backup holds, as the loss of etcd does. Stop the manager first.
func loseNamespace(s *harness.Space) {
	s.Wipe()
	s.Shell(`kubectl get a2a -o name | xargs kubectl patch --type=merge -p '{"metadata":{"finalizers":null}}'`)
	s.Kubectl("delete", backedUpKinds, "--all")
}
