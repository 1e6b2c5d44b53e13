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
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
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

// The first release installs the admission policies. They also serve the namespace and the manager of the second one.
// Both have the same name, so their cluster-scoped objects must differ by the namespace.
func TestTwoReleasesWorkSideBySide(t *testing.T) {
	t.Parallel()
	p := start(t)
	first, s := p.Space(t), p.Space(t)
	const values = "--set=egress.allow={127.0.0.0/8},notifier.enabled=true,notifier.subscriptions[0].recipients={slack:books}"
	p.helm("install", release, chart(t), "--create-namespace", values, "--set=namespaces={"+first.Namespace+"}")
	if out, err := runHelm(t, "install", release, chart(t), "--kubeconfig", p.kubeconfig, "--namespace=second", "--create-namespace",
		values, "--set=namespaces={"+s.Namespace+"},crds.install=false,sharedRoles.create=false"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	file := write(t, "run.yaml", `apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {generateName: run-}
spec: {author: anna, agentRef: {name: finance}, message: {parts: [{text: Reconcile}]}}`)
	manager := "--as=system:serviceaccount:second:" + deployment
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
	if out, err := first.TryKubectl("get", "delegations", manager); err == nil {
		t.Errorf("the second manager reads the namespace of the first: %s", out)
	}

	agent := harness.StartAgent(t)
	for namespace, space := range map[string]*harness.Space{harness.OperatorNamespace: first, "second": s} {
		space.StartDeployment(namespace, deployment)
		space.Create(space.RemoteAgent(agent.URL).Build(), space.Reconciliation("job").MessageID(namespace).Build())
	}
	first.AwaitPhase("job", v1alpha1.PhaseCompleted)
	s.AwaitPhase("job", v1alpha1.PhaseCompleted)
	agent.Require(harness.OperatorNamespace, 1, 1)
	agent.Require("second", 1, 1)
}

func TestNotifierChangesOnlyItsAnnotation(t *testing.T) {
	t.Parallel()
	p := start(t)
	s := p.Space(t)
	p.helm("install", release, chart(t),
		"--create-namespace", "--set=notifier.enabled=true,notifier.subscriptions[0].recipients={slack:books}")
	job := s.Reconciliation("job").Suspended().Build()
	job.Annotations, job.Finalizers = map[string]string{"note": "kept"}, []string{v1alpha1.DeliveryFinalizer}
	s.Create(job)
	patch := func(text string) (string, error) {
		return s.TryKubectl("patch", "delegation", "job", "--type=merge", "--dry-run=server", "--patch", text,
			"--as=system:serviceaccount:"+harness.OperatorNamespace+":delegation-operator-notifier")
	}
	for _, text := range []string{
		`{"spec":{"suspend":false}}`,
		`{"spec":{"cancel":true},"metadata":{"annotations":{"a2a.delegation.dev/notified":"{}"}}}`,
		`{"metadata":{"annotations":{"a2a.delegation.dev/hint":"now"}}}`,
		`{"metadata":{"annotations":null}}`,
		`{"metadata":{"labels":{"team":"books"}}}`,
		`{"metadata":{"finalizers":null}}`,
		`{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":"gone","uid":"uid-1"}]}}`,
	} {
		harness.Eventually(t, harness.Patience, "the policy to refuse "+text, func(context.Context) (bool, string) {
			out, _ := patch(text)
			return strings.Contains(out, "the notifier may change only"), out
		})
	}
	if out, err := patch(`{"metadata":{"annotations":{"a2a.delegation.dev/notified":"{}"}}}`); err != nil {
		t.Errorf("the notifier can't write its annotation: %s", out)
	}
}

// Two replicas hold one lease. The one that works ends, and the other continues.
func TestReplicas(t *testing.T) {
	t.Parallel()
	p := start(t)
	s := p.Space(t)
	p.helm("install", release, chart(t),
		"--create-namespace", "-f", filepath.Join(chart(t), "values-ha.yaml"), "--set=egress.allow={127.0.0.0/8}")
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
	build) test "$2" = --tag; test -f "$4/Dockerfile"; echo "$3" >built ;;
	push) test "$2" = "$(cat built)"; cp built pushed ;;
	*) return 1 ;;
	esac
}
export -f docker
ln -s "$ROOT"/{Makefile,Dockerfile} .
go() { test "$1" = install; test -f "$ROOT/$2/main.go"; }
`

// requirePushedImage fails unless the manager's Deployment has the image that the commands have pushed.
const requirePushedImage = `
kubectl get deployment -n delegation-operator-system ` + deployment + ` -o jsonpath='{..image}' | grep -Fxf pushed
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
	_, section, _ := strings.Cut(string(readChartFile(t, "../../"+page)), "\n## "+heading+"\n")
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
