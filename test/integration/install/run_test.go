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

// The manager runs with only the rendered flags and permissions: Roles in the selected namespace, which let it read credentials.
func TestRenderedManifestsWorkWithoutHelm(t *testing.T) {
	t.Parallel()
	s := startControlPlane(t).Space(t)
	s.Kubectl("create", "namespace", harness.OperatorNamespace)
	manifests := render(t, "--set=namespaces={"+s.Namespace+"},credentials.secrets=All,egress.allow={127.0.0.0/8}")
	s.Kubectl("apply", "--server-side", "-f", writeFile(t, "manifests.yaml", manifests))

	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartDeployment(harness.OperatorNamespace, deployment)
	s.Create(
		s.Secret("credentials", map[string]string{"token": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(),
		s.Reconciliation("d").Build(),
	)

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// Both releases have the same name, so their cluster-scoped objects must differ by the namespace.
func TestTwoReleasesWorkSideBySide(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	first := cluster.Space(t)
	second := cluster.Space(t)

	const values = "--set=egress.allow={127.0.0.0/8},notifier.enabled=true,notifier.subscriptions[0].recipients={slack:books}"
	cluster.helm("install", release, chart(t), "--create-namespace", values, "--set=namespaces={"+first.Namespace+"}")
	out, err := runHelm(t, "install", release, chart(t), "--kubeconfig", cluster.kubeconfig, "--namespace=second", "--create-namespace",
		values, "--set=namespaces={"+second.Namespace+"},crds.install=false,sharedRoles.create=false")
	if err != nil {
		t.Fatalf("installing the second release: %v\n%s", err, out)
	}

	// The admission policies of the first release also cover the namespace and the manager of the second.
	byAnna := writeFile(t, "run.yaml", `apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {generateName: run-}
spec: {author: anna, agentRef: {name: finance}, message: {parts: [{text: Reconcile}]}}`)
	asSecondManager := "--as=system:serviceaccount:second:" + deployment
	second.Kubectl("create", "rolebinding", "edda", "--clusterrole=delegation-operator-edit", "--user=edda")
	awaitRefusal(t, second, `set it to "edda"`, "create", "-f", byAnna, "--as=edda")
	awaitRefusal(t, second, "ConfigMaps that a Delegation owns", "create", "configmap", "settings", asSecondManager)

	out, err = first.TryKubectl("get", "delegations", asSecondManager)
	if err == nil {
		t.Errorf("the second manager reads the namespace of the first, want a refusal: %s", out)
	}

	// Each manager serves its own namespace.
	agent := harness.StartAgent(t)
	for namespace, s := range map[string]*harness.Space{harness.OperatorNamespace: first, "second": second} {
		s.StartDeployment(namespace, deployment)
		s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("job").MessageID(namespace).Build())
	}
	first.AwaitPhase("job", v1alpha1.PhaseCompleted)
	second.AwaitPhase("job", v1alpha1.PhaseCompleted)
	agent.Require(harness.OperatorNamespace, 1, 1)
	agent.Require("second", 1, 1)
}

func TestNotifierChangesOnlyItsAnnotation(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	s := cluster.Space(t)
	cluster.helm("install", release, chart(t),
		"--create-namespace", "--set=notifier.enabled=true,notifier.subscriptions[0].recipients={slack:books}")

	job := s.Reconciliation("job").Suspended().Build()
	job.Annotations = map[string]string{"note": "kept"}
	job.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	s.Create(job)

	const asNotifier = "--as=system:serviceaccount:" + harness.OperatorNamespace + ":delegation-operator-notifier"
	forbidden := map[string]string{
		"the spec":            `{"spec":{"suspend":false}}`,
		"spec and annotation": `{"spec":{"cancel":true},"metadata":{"annotations":{"a2a.delegation.dev/notified":"{}"}}}`,
		"another annotation":  `{"metadata":{"annotations":{"a2a.delegation.dev/hint":"now"}}}`,
		"all annotations":     `{"metadata":{"annotations":null}}`,
		"a label":             `{"metadata":{"labels":{"team":"books"}}}`,
		"the finalizers":      `{"metadata":{"finalizers":null}}`,
		"the owner":           `{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":"gone","uid":"uid-1"}]}}`,
	}
	for name, patch := range forbidden {
		t.Run("it can't change "+name, func(t *testing.T) {
			awaitRefusal(t, s.In(t), "the notifier may change only", "patch", "delegation", "job", "--type=merge", "--patch", patch, asNotifier)
		})
	}

	// The refusals have shown that the policy is in force.
	t.Run("it can write its own annotation", func(t *testing.T) {
		const patch = `{"metadata":{"annotations":{"a2a.delegation.dev/notified":"{}"}}}`
		s.In(t).Kubectl("patch", "delegation", "job", "--type=merge", "--dry-run=server", "--patch", patch, asNotifier)
	})
}

func TestSecondReplicaTakesOverTheLease(t *testing.T) {
	t.Parallel()
	cluster := startControlPlane(t)
	s := cluster.Space(t)
	cluster.helm("install", release, chart(t),
		"--create-namespace", "-f", filepath.Join(chart(t), "values-ha.yaml"), "--set=egress.allow={127.0.0.0/8}")
	agent := harness.StartAgent(t)

	first := s.StartDeployment(harness.OperatorNamespace, deployment)
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("first").Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	firstHolder := leaseHolder(t, s)

	s.StartDeployment(harness.OperatorNamespace, deployment)
	first.Stop()
	s.Create(s.Reconciliation("second").Build())

	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	if holder := leaseHolder(t, s); holder == firstHolder {
		t.Errorf("the Lease is still held by %s, want the second replica", holder)
	}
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

// releaseStubs replace what a release publishes with its source in the checkout. They accept only the chart's version.
// The docs use them after make prepare-release.
const releaseStubs = `
version=$(sed -n 's/^version: //p' charts/delegation-operator/Chart.yaml)
downloads=` + releases + `/download/v$version
echo "` + publicRegistry + `/delegation-operator/manager:$version" >pushed
helm() {
	if [[ "${*:3:3}" == "oci://` + publicRegistry + `/charts/delegation-operator --version $version" ]]; then
		set -- "$1" "$2" charts/delegation-operator "${@:6}"
	fi
	[[ $* != *oci://* ]] || { echo "the release has no such chart: $*" >&2; return 1; }
	command helm "$@"
}
kubectl() {
	case $* in
	"krew install --no-update-index --manifest-url $downloads/delegation.yaml") ;;
	*https://*) echo "the release has no such file: $*" >&2; return 1 ;;
	*) command kubectl "$@" ;;
	esac
}
`

// requirePushedImage fails unless the manager's Deployment has the image that the commands have pushed, or else the release's.
const requirePushedImage = `
kubectl get deployment -n delegation-operator-system ` + deployment + ` -o jsonpath='{..image}' | grep -Fxf pushed
`

// createJob creates a job as soon as its CRD is served.
const createJob = `
kubectl wait --for=condition=Established crd/delegations.a2a.delegation.dev
kubectl create -f - <<END
apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {name: earlier}
spec: {agentRef: {name: finance}, message: {parts: [{text: Hello}]}}
END
`

// requireJob fails unless the job of createJob still exists.
const requireJob = `
kubectl get delegation earlier
`

// The sh blocks of each section run on a new cluster. TestRelease runs the commands of the release notes.
func TestTheDocumentedCommands(t *testing.T) {
	t.Parallel()

	section := func(page, heading string) string { return strings.Join(readCommands(t, page, heading), "") }
	// The first block sets the variables: to the published image if there is one, and otherwise to a build from source.
	getImage := readCommands(t, "docs/install.md", "Get the image")[0]
	install := readCommands(t, "docs/install.md", "Helm")[0]
	move := section("docs/install.md", "Move to another namespace")
	scripts := map[string]string{
		"README":              getImage + section("README.md", "Install") + requirePushedImage,
		"Build from source":   section("docs/install.md", "Get the image") + install + requirePushedImage,
		"Helm":                getImage + section("docs/install.md", "Helm"),
		"Move":                getImage + install + createJob + move + requireJob,
		"Kustomize":           getImage + section("docs/install.md", "Kustomize") + requirePushedImage,
		"Selected namespaces": getImage + section("charts/delegation-operator/README.md", "Selected namespaces") + requirePushedImage,
	}
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			checkout := t.TempDir()
			for _, dir := range []string{"charts", "config"} {
				must(t, os.CopyFS(filepath.Join(checkout, dir), os.DirFS(filepath.Join(harness.Root(t), dir))))
			}
			cluster := startControlPlane(t)

			runShell(t, checkout, stubs+releaseStubs+script, "KUBECONFIG="+cluster.kubeconfig, "ROOT="+harness.Root(t))
		})
	}
}

func TestEveryProgramPrintsItsVersion(t *testing.T) {
	version := regexp.MustCompile(`^(v\d\S+|\(devel\))\n$`)

	for _, name := range []string{"manager", "kubectl-delegation", "dedup-proxy", "finance-agent"} {
		t.Run(name, func(t *testing.T) {
			out, err := exec.CommandContext(t.Context(), testenv.Binary(t, name), "--version").CombinedOutput()

			if err != nil || !version.Match(out) {
				t.Errorf("got the output %q and the error %v, want a match for %s", out, err, version)
			}
		})
	}
}

// awaitRefusal repeats a kubectl command as a dry run until it is refused, because a new policy takes effect with a delay.
func awaitRefusal(t *testing.T, s *harness.Space, refusal string, args ...string) {
	t.Helper()

	harness.Eventually(t, harness.Patience, "a policy to refuse with "+refusal, func(context.Context) (bool, string) {
		out, _ := s.TryKubectl(append(args, "--dry-run=server")...)
		return strings.Contains(out, refusal), out
	})
}

func leaseHolder(t *testing.T, s *harness.Space) string {
	t.Helper()

	lease := &coordinationv1.Lease{}
	key := client.ObjectKey{Namespace: harness.OperatorNamespace, Name: "delegation-operator.a2a.delegation.dev"}
	must(t, s.Client.Get(t.Context(), key, lease))

	if lease.Spec.HolderIdentity == nil {
		return ""
	}
	return *lease.Spec.HolderIdentity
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
	cmd.Dir = dir
	cmd.Stderr = &stderr
	path := "PATH=" + filepath.Dir(helmBinary(t)) + ":" + testenv.Assets(t) + ":" + os.Getenv("PATH")
	cmd.Env = slices.Concat(cmd.Environ(), helmHome(t), env, []string{path})

	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s\n%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
