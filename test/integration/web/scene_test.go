// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	approver   = "delegation-operator-approver"
	editor     = "delegation-operator-edit"
	viewer     = "delegation-operator-view"
	fileReader = "file-reader"
)

// scene is a namespace in which anna and ben may read and reply.
type scene struct {
	*harness.Space
	t *testing.T
}

func newScene(t *testing.T) scene {
	t.Helper()
	return newSceneIn(t, cluster.Space(t))
}

func newSceneIn(t *testing.T, space *harness.Space) scene {
	t.Helper()

	s := scene{Space: space, t: t}
	s.grant("anna", approver, editor, viewer)
	s.grant("ben", approver)

	return s
}

func (s scene) grant(user string, roles ...string) {
	for _, role := range roles {
		s.Kubectl("create", "rolebinding", user+"-"+role, "--clusterrole", role, "--user", user)
	}
}

// startFinance starts the operator and the finance agent, and stores the demo's tables in the ConfigMap september.
func (s scene) startFinance() {
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartAgent(s.t).URL).Build())
	s.Kubectl("create", "configmap", "september", "--from-file", filepath.Join(harness.Root(s.t), "config", "samples", "data"))
}

func (s scene) reconciliation(name string) *harness.DelegationBuilder {
	return s.Delegation(name).FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv")
}

// ask creates a Delegation and waits for its agent's question.
func (s scene) ask(b *harness.DelegationBuilder) *v1alpha1.Delegation {
	d := b.Build()
	s.Create(d)
	return s.AwaitPhase(d.Name, v1alpha1.PhaseInputRequired)
}

// startWebUI runs the plugin without a kubeconfig, as the chart does, and returns the address that it prints.
func (s scene) startWebUI(flags ...string) (string, *harness.Process) {
	flags = append([]string{"ui", "--kubeconfig", os.DevNull, "--server", config.Host, "--insecure-skip-tls-verify"}, flags...)
	p := harness.StartProcess(s.t, testenv.Binary(s.t, "kubectl-delegation"), flags...)
	return s.awaitAddress(p), p
}

func (s scene) awaitAddress(p *harness.Process) string {
	var addresses []string
	harness.Eventually(s.t, harness.Patience, "one address", func(context.Context) (bool, string) {
		if !p.Running() {
			s.t.Fatal(p.Output())

		}
		addresses = regexp.MustCompile(`http://\S+`).FindAllString(p.Output(), -1)
		return len(addresses) == 1, p.Output()
	})

	return addresses[0]
}

// webUIOf starts a user's local web UI and returns its address.
func (s scene) webUIOf(user string) string {
	address, _ := s.startWebUI("--token", issueToken(user, time.Hour), "-n", s.Namespace)
	return address
}

// rootOf opens the one-time address of a local web UI, and returns the root of its pages.
func rootOf(t *testing.T, address string) string {
	t.Helper()

	root, _, _ := strings.Cut(request(t, address, "").url, "inbox/")
	return root
}

// linkOf starts a user's web UI, and returns a function that makes the address of a path such as inbox/NAME.
func (s scene) linkOf(user string) func(path string) string {
	root := rootOf(s.t, s.webUIOf(user))

	return func(path string) string { return s.linkBelow(root, path) }
}

func (s scene) linkBelow(root, path string) string {
	page, rest, _ := strings.Cut(path, "/")
	return strings.TrimSuffix(root+page+"/"+s.Namespace+"/"+rest, "/")
}

// createWithStatus creates a Delegation with a status. moreStatus has further JSON members, each followed by a comma.
// It needs a scene without a manager.
func (s scene) createWithStatus(b *harness.DelegationBuilder, phase v1alpha1.Phase, reason v1alpha1.Reason, moreStatus string) {
	d := b.Build()
	s.Create(d)

	ready := fmt.Sprintf(
		`{"type":"Ready","status":"False","reason":%q,"message":"because of %[1]s","lastTransitionTime":"2026-01-01T00:00:00Z"}`, reason)
	status := fmt.Sprintf(`{"status":{"observedGeneration":1,"phase":%q,%s"conditions":[%s]}}`, phase, moreStatus, ready)
	s.Kubectl("patch", "dlg", d.Name, "--subresource=status", "--type=merge", "-p", status)
}

// createLostJob creates a failed job whose task the agent never reported as ended. It needs a scene without a manager.
func (s scene) createLostJob(name string) {
	s.Create(s.Delegation(name).With(titled("Pay the suppliers")).Build())
	s.Kubectl("patch", "dlg", name, "--subresource=status", "--type=merge", "-p",
		`{"status":{"phase":"Failed","taskId":"t-1","state":"TASK_STATE_WORKING","retryNeedsForce":true,`+
			`"delivery":{"state":"Accepted"},"completionTime":"2026-01-01T00:00:00Z"}}`)
}

// createJobInDoubt creates a job that has failed during a call of its expected tool. It needs a scene without a manager.
func (s scene) createJobInDoubt(name string) {
	job := s.Delegation(name).With(titled("Pay invoice 4711")).With(func(spec *v1alpha1.DelegationSpec) {
		spec.Expect = &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: "pay"}}}
	})
	s.createWithStatus(job, v1alpha1.PhaseFailed, v1alpha1.ReasonFailedAfterWork,
		`"taskId":"t-1","state":"TASK_STATE_FAILED","tools":[{"name":"pay","inDoubt":1}],`+
			`"retryNeedsForce":true,"delivery":{"state":"Accepted","internal":{"waitsFor":"Force"}},`)
}

// loseResponses makes Delegations whose outcome is unknown.
func (s scene) loseResponses(names ...string) {
	lossy := harness.StartAgent(s.t, "--dedup=false", fmt.Sprint("--lose-responses=", len(names)))
	s.Create(s.RemoteAgent(lossy.URL).Named("consolidation").AttemptTimeout(3*time.Second).Lookup(v1alpha1.LookupNone, time.Second).Build())
	for _, name := range names {
		s.Create(s.reconciliation(name).Agent("consolidation").With(titled("Import the trial balance")).Build())
	}

	for _, name := range names {
		s.AwaitPhase(name, v1alpha1.PhaseUnknown)
	}
}

// titled sets the first text of the message, which the web UI shows as the job's title.
func titled(text string) func(*v1alpha1.DelegationSpec) {
	return func(spec *v1alpha1.DelegationSpec) { spec.Message.Parts[0].Text = &text }
}

func needBrowser(t *testing.T) {
	t.Helper()

	_, noChromium := exec.LookPath("chromium")
	_, noModules := os.Stat("node_modules/playwright-core")
	if err := errors.Join(noChromium, noModules); err != nil {
		need.Installed(t, fmt.Errorf("%w: run apt-get install chromium npm, then make test-browser", err))
	}
}

func needFullRun(t *testing.T) {
	t.Helper()

	if !*full {
		t.Skip("make test-browser runs this check")
	}
	needBrowser(t)
}

// browse runs a function of checks.js. Its kubectl is an administrator's.
func (s scene) browse(check string, args ...string) {
	s.t.Helper()

	chromium, _ := exec.LookPath("chromium")
	node := exec.CommandContext(s.t.Context(), "node", append([]string{"checks.js", check}, args...)...)
	node.Env = append(os.Environ(), "CHROMIUM="+chromium, "KUBECONFIG="+s.Kubeconfig(), "NAMESPACE="+s.Namespace,
		"PATH="+filepath.Join(harness.Root(s.t), "bin")+":"+testenv.Assets(s.t)+":"+os.Getenv("PATH"))
	node.Stdout = s.t.Output()
	node.Stderr = node.Stdout

	if err := node.Run(); err != nil {
		s.t.Fatalf("%s: %v", check, err)
	}
}
