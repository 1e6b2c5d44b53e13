// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/hack/demo/play"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// TestPythonTutorial follows docs/first-agent.md, and docs/python.md before the tutorial cleans up. It then tests the
// service's client with only the roles that its page has granted.
func TestPythonTutorial(t *testing.T) {
	if !slices.Contains(strings.Fields(*selectedAgents), "python-service") {
		requireAgent(t, "examples/python-adk")
	}

	r := startTutorial(t)
	steps := harness.ReadSections(t, "docs/first-agent.md")
	cleanUp := len(steps) - 1

	r.follow(steps[:cleanUp])
	r.follow(harness.ReadSections(t, "docs/python.md"))

	r.term.RequireLines(
		r.term.Paste(fmt.Sprintf(`grep '"msg":"decision"' %q | grep '"job":"refund-18-'`, r.managerLog)),
		`…"author":"orders:anna"`+"\n"+`…"jobAuthor":"system:serviceaccount:shop:orders"`,
	)

	agent := harness.StartScriptedAgent(t, harness.Switches{})
	r.term.Paste("kubectl delegation agent add scripted " + agent.URL)
	r.term.Paste("export FAULTS_URL=" + serveFaults(t, r.controlPlane, agent))
	r.term.Paste(servicePython + " test/interop/python/delegations_test.py --verbose")

	r.follow(steps[cleanUp:])
}

// TestPythonMCPGuide follows docs/guides/mcp.md with each framework.
func TestPythonMCPGuide(t *testing.T) {
	for f, program := range map[*framework]string{adkExample: "adk_agent.py", langGraphExample: "langgraph_agent.py"} {
		t.Run(f.name(), func(t *testing.T) {
			requireAgent(t, f.directory)
			r := startTutorial(t, "adk_agent.py", program)
			r.term.Paste(fmt.Sprintf("ln -sfn %q .local/agent", strings.TrimSuffix(pythonOf(t, f.directory), "/bin/python")))
			r.follow(harness.ReadSections(t, "docs/first-agent.md")[:2])

			r.follow(harness.ReadSections(t, harness.MCPGuidePage))
		})
	}
}

// serveFaults returns a URL at which the client's tests cause faults. A response means that the fault is over.
func serveFaults(t *testing.T, controlPlane controlplane.Options, agent *harness.ScriptedAgent) string {
	controlPlane.Out = io.Discard

	mux := http.NewServeMux()
	mux.HandleFunc("/forget-tasks", func(http.ResponseWriter, *http.Request) { agent.Forget() })
	mux.HandleFunc("/restart-api-server", func(_ http.ResponseWriter, r *http.Request) {
		if err := controlPlane.Stop(r.Context(), "kube-apiserver"); err != nil {
			t.Errorf("killing the API server: %v", err)
		}
		if err := controlplane.Up(r.Context(), controlPlane); err != nil {
			t.Errorf("restarting the API server: %v", err)
		}
	})

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// servicePython runs Python with the token of the service's ServiceAccount.
const servicePython = "KUBECONFIG=.local/service.kubeconfig .local/service/bin/python"

const writeServiceKubeconfig = `cp "$KUBECONFIG" .local/service.kubeconfig
	kubectl config --kubeconfig .local/service.kubeconfig set-credentials orders --token "$(kubectl create token orders)"
	kubectl config --kubeconfig .local/service.kubeconfig set-context --current --user orders`

// tutorial is a running demo, and the terminal of its user.
type tutorial struct {
	t            *testing.T
	space        *harness.Space
	term         *harness.Terminal
	controlPlane controlplane.Options
	managerLog   string
}

// startTutorial does what make demo and pip do for a user. replace has pairs of a page's text and the text to use.
func startTutorial(t *testing.T, replace ...string) *tutorial {
	t.Helper()

	demo := startDemo(t)
	config, err := clientcmd.BuildConfigFromFlags("", demo.Cluster.Kubeconfig)
	must(t, err)
	s := harness.NewClusterWith(config, harness.Nothing).Space(t)

	_, agentPort, _ := strings.Cut(harness.FreeAddress(t), ":")
	replace = append(replace, ":8000", ":"+agentPort, "=8000", "="+agentPort, ".local/service/bin/python", servicePython)
	replace = append(replace, "127.0.0.1:8200", "localhost:8200", "127.0.0.1:8001", "localhost:8001") // these ports are fixed
	term := s.OpenTerminal(replace...)
	_, modelPort, _ := strings.Cut(term.Localize("127.0.0.1:8100"), ":")
	term.Paste(fmt.Sprintf(`ln -s %q/{examples,test} .
		export PATH=$PWD/bin/conda-forge-python/bin:%q:$PATH PORT=%s`, harness.Root(t), testenv.Assets(t), modelPort))

	for name, directory := range map[string]string{"agent": "examples/python-adk", "service": "examples/python-service"} {
		term.Paste(fmt.Sprintf("ln -s %q .local/%s", strings.TrimSuffix(pythonOf(t, directory), "/bin/python"), name))
	}

	return &tutorial{
		t:            t,
		space:        s,
		term:         term,
		controlPlane: demo.Cluster,
		managerLog:   filepath.Join(demo.StateDir, "manager.log"),
	}
}

func startDemo(t *testing.T) play.Options {
	t.Helper()

	dir := t.TempDir()
	demo := play.Options{
		Root:     harness.Root(t),
		StateDir: filepath.Join(dir, "demo"),
		Out:      t.Output(),
		Cluster: controlplane.Options{
			StateDir:       filepath.Join(dir, "cluster"),
			Kubeconfig:     filepath.Join(dir, "cluster", "kubeconfig"),
			Assets:         testenv.Assets(t),
			ExitWithCaller: true,
			UnsafeNoFsync:  true,
		},
	}
	t.Cleanup(func() { _ = play.Down(context.WithoutCancel(t.Context()), demo) })
	must(t, play.Up(t.Context(), demo))
	return demo
}

func (r *tutorial) follow(sections []harness.Section) {
	for _, section := range sections {
		for _, block := range section.Blocks {
			r.run(block)
		}
	}
}

// requireExample requires that a page's Python is the end of one of the examples, which the page then runs.
func (r *tutorial) requireExample(code string) {
	programs, err := filepath.Glob(filepath.Join(harness.Root(r.t), "examples/python*/*.py"))
	must(r.t, err)

	for _, program := range programs {
		content, err := os.ReadFile(program)
		must(r.t, err)
		if strings.HasSuffix(string(content), code) {
			return
		}
	}
	r.t.Errorf("no example ends with this code of the page:\n%s", code)
}

func (r *tutorial) run(block harness.Block) {
	has := func(command string) bool { return strings.Contains(block.Code, command) }

	switch {
	case has("make demo"), has("pip install"), has("git+https"): // startTutorial has done that
	case block.Language == "python":
		r.requireExample(block.Code)
	case has("kubectl delegation watch"): // it ends with the exit code 3
		block.Code = "code=0\n" + strings.TrimSpace(block.Code) + " || code=$?\ntest $code = 3\n"
		r.term.Run(block)
	case has("kubectl create serviceaccount"):
		r.term.Run(block)
		r.term.Paste(writeServiceKubeconfig)
	case has("config/policy"):
		r.term.Run(block)
		r.space.AwaitApproverPolicy()
	default:
		r.term.Run(block)
	}
}
