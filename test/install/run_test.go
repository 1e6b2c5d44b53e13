// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
	"github.com/delegation-dev/delegation-operator/test/testenv"
)

// What helm template prints can be applied by other means, and the manager that it describes works, with its flags and rights
// and no others: for some namespaces with Roles only, and credentials from their Secrets.
func TestWhatIsRenderedWorks(t *testing.T) {
	t.Parallel()
	p := start(t)
	s := p.Space(t)
	s.Kubectl("create", "namespace", harness.OperatorNamespace)
	text := render(t, "--set=namespaces={"+s.Namespace+"},credentials.secrets=All,egress.allow={127.0.0.0/8}")
	s.Kubectl("apply", "--server-side", "-f", write(t, "manifests.yaml", text))
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartDeployment(harness.OperatorNamespace, deployment)
	s.Create(s.Secret("credentials", map[string]string{"token": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// The first release installs the admission policies. They also serve the namespace and the manager of a second release.
func TestTwoReleasesShareThePolicies(t *testing.T) {
	t.Parallel()
	p := start(t)
	s := p.Space(t)
	p.helm("install", release, chart(t), "--create-namespace", "--set=namespaces={default}")
	if out, err := runHelm(t, "install", "second", chart(t), "--kubeconfig", p.kubeconfig, "--namespace=second", "--create-namespace",
		"--set=namespaces={"+s.Namespace+"},crds.install=false,sharedRoles.create=false"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	file := write(t, "run.yaml", `apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {generateName: run-}
spec: {author: anna, agentRef: {name: finance}, message: {parts: [{text: Reconcile}]}}`)
	manager := "--as=system:serviceaccount:second:second-" + deployment
	s.Kubectl("create", "rolebinding", "edda", "--clusterrole=delegation-operator-edit", "--user=edda")
	for refusal, args := range map[string][]string{
		`set it to "edda"`:                  {"create", "-f", file, "--as=edda"},
		"ConfigMaps that a Delegation owns": {"create", "configmap", "settings", manager},
	} {
		harness.Eventually(t, harness.Patience, "a policy to refuse", func(context.Context) (bool, string) {
			out, _ := s.TryKubectl(append(args, "--dry-run=server")...)
			return strings.Contains(out, refusal), out
		})
	}
	s.Kubectl("create", "-f", file, manager)
}

// Two replicas hold one lease. The one that works ends, and the other goes on.
func TestReplicas(t *testing.T) {
	t.Parallel()
	p := start(t)
	s := p.Space(t)
	p.helm("install", release, chart(t), "--create-namespace", "-f", filepath.Join(chart(t), "values-ha.yaml"), "--set=egress.allow={127.0.0.0/8}")
	agent := harness.StartAgent(t)
	first := s.StartDeployment(harness.OperatorNamespace, deployment)
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("first").Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	holder := lease(t, s)
	s.StartDeployment(harness.OperatorNamespace, deployment)
	first.Stop()
	s.Create(s.Reconciliation("second").Build())
	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	if next := lease(t, s); next == holder {
		t.Errorf("the lease is still held by %s", next)
	}
}

// lease returns who holds it.
func lease(t *testing.T, s *harness.Space) string {
	t.Helper()
	l := &coordinationv1.Lease{}
	key := client.ObjectKey{Namespace: harness.OperatorNamespace, Name: "delegation-operator.a2a.delegation.dev"}
	if err := s.Client.Get(t.Context(), key, l); err != nil {
		t.Fatal(err)
	}
	if l.Spec.HolderIdentity == nil {
		return ""
	}
	return *l.Spec.HolderIdentity
}

// stubs replace the commands that would compile. They check that the sources exist and that the image was built before it is
// pushed. The job "image" of the GitHub workflow runs the real build.
const stubs = `
docker() {
	case $1 in
	build) test "$2" = --tag; test -f "$ROOT/$4/Dockerfile"; built=$3 ;;
	push) test "$2" = "$built"; pushed=$2 ;;
	*) return 1 ;;
	esac
}
go() { test "$1" = install; test -f "$ROOT/$2/main.go"; }
`

// requirePushedImage fails unless the manager's Deployment has the image that the commands have pushed.
const requirePushedImage = `
kubectl get deployment -n delegation-operator-system ` + deployment + ` -o jsonpath='{..image}' | grep -Fx "$pushed"
`

// The sh blocks of each section run on a new cluster. TestRelease runs the commands of the release notes.
func TestTheDocumentedCommands(t *testing.T) {
	t.Parallel()
	section := func(page, heading string) string { return strings.Join(readCommands(t, page, heading), "") }
	build := section("docs/install.md", "Build from source")
	for name, script := range map[string]string{
		"README":              section("README.md", "Install") + requirePushedImage,
		"Helm":                build + section("docs/install.md", "Helm"),
		"Kustomize":           build + section("docs/install.md", "Kustomize") + requirePushedImage,
		"Selected namespaces": build + section("charts/delegation-operator/README.md", "Selected namespaces") + requirePushedImage,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, name := range []string{"charts", "config"} {
				if err := os.CopyFS(filepath.Join(dir, name), os.DirFS(filepath.Join(harness.Root(t), name))); err != nil {
					t.Fatal(err)
				}
			}
			runShell(t, dir, stubs+script, "KUBECONFIG="+start(t).kubeconfig, "ROOT="+harness.Root(t))
		})
	}
}

func TestEveryProgramPrintsItsVersion(t *testing.T) {
	for _, name := range []string{"manager", "kubectl-delegation", "dedup-proxy", "finance-agent"} {
		out, err := exec.CommandContext(t.Context(), testenv.Binary(t, name), "--version").CombinedOutput()
		if err != nil || !regexp.MustCompile(`^(v\d\S+|\(devel\))\n$`).Match(out) {
			t.Errorf("%s --version: %v\n%s", name, err, out)
		}
	}
}

// readCommands returns the sh blocks of a page's section.
func readCommands(t *testing.T, page, heading string) []string {
	t.Helper()
	_, section, _ := strings.Cut(string(read(t, "../../"+page)), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var blocks []string
	for _, match := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```$").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return blocks
}

// runShell runs a script with kubectl and bin/tools in its PATH, and returns its trimmed standard output.
func runShell(t *testing.T, dir, script string, env ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Stderr = dir, &stderr
	path := "PATH=" + filepath.Dir(helmBinary(t)) + ":" + testenv.Assets(t) + ":" + os.Getenv("PATH")
	cmd.Env = slices.Concat(cmd.Environ(), helmHome(t), env, []string{path})
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s\n%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
