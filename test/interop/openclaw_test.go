// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// openClawURL has OpenClaw's default port, which is free in the test's network namespace.
const openClawURL = "http://127.0.0.1:18789"

// TestOpenClaw follows docs/openclaw.md with the real OpenClaw and a scripted model.
func TestOpenClaw(t *testing.T) {
	requireIsolation(t)

	shop := newShellShop(t)
	s := cluster.Space(t)
	guide := harness.ReadSections(t, "docs/openclaw.md")
	token := startOpenClaw(t, s, shop, guide[:2])

	s.StartManager()
	term := s.OpenTerminal("https://openclaw.example.com", openClawURL)
	term.Paste(fmt.Sprintf("export KUBECONFIG=$PWD/.local/kubeconfig PATH=$PWD/bin:%q:$PATH TOKEN=%q", testenv.Assets(t), token))
	for _, section := range guide[2:] {
		term.Run(section.Blocks...)
	}

	for _, job := range s.Delegations() {
		order := strings.TrimPrefix(job.Name, "ship-")
		if runs := shop.runs("ship", order); runs != 1 {
			t.Errorf("order %s was shipped %d times; want once", order, runs)
		}

		want := "Order " + order + " is done."
		if got := job.Status.Result.Preview; got != want {
			t.Errorf("the result of %s is %q; want %q", job.Name, got, want)
		}
	}

	s.Create(s.Message("refund", "Refund order 1").Agent("openclaw").Build())
	result := s.AwaitPhase("refund", v1alpha1.PhaseCompleted).Status.Result.Preview
	if runs := shop.runs("refund", "1"); runs != 0 || !strings.Contains(result, "denied") {
		t.Errorf("a program that the guide doesn't allow ran %d times, with the result %q; want it denied", runs, result)
	}
}

// startOpenClaw follows the sections that configure the gateway, runs it until the test ends, and returns the operator's token.
func startOpenClaw(t *testing.T, s *harness.Space, shop *shellShop, sections []harness.Section) string {
	t.Helper()
	model := httptest.NewServer(shop)
	t.Cleanup(model.Close)
	env := openClawEnv(t, model.URL)

	term := s.OpenTerminal("/usr/local/bin/ship", shop.program("ship"))
	for _, variable := range env {
		term.Paste(fmt.Sprintf("export %q", variable))
	}
	for _, section := range sections {
		term.Run(section.Blocks...)
	}

	gateway := harness.StartProcess(t, "env", append(env, "openclaw", "gateway", "run")...)
	// On a busy machine, OpenClaw takes longer than Patience to load its modules.
	harness.Eventually(t, 4*harness.Patience, "OpenClaw to be ready", func(context.Context) (bool, string) {
		if !gateway.Running() {
			t.Fatal("OpenClaw ended before it was ready")
		}
		return strings.Contains(gateway.Output(), "[gateway] ready"), "other lines"
	})
	return term.Paste(`printf %s "$TOKEN"`)
}

// openClawEnv returns the environment of an OpenClaw that has a home directory of its own, a model, and no channel yet.
func openClawEnv(t *testing.T, modelURL string) []string {
	t.Helper()
	home := t.TempDir()
	state := filepath.Join(home, ".openclaw")
	must(t, os.CopyFS(state, os.DirFS("testdata/openclaw")))

	return []string{
		"HOME=" + home,
		"OPENCLAW_STATE_DIR=" + state,
		"OPENCLAW_CONFIG_PATH=" + filepath.Join(state, "openclaw.json"),
		"NO_COLOR=1",
		"MODEL_URL=" + modelURL,
		"PATH=" + filepath.Join(harness.Root(t), "test/interop/openclaw/node_modules/.bin") + ":" + os.Getenv("PATH"),
	}
}

// shellShop has the programs ship and refund, which record their runs, and serves a model that calls them with the exec tool.
type shellShop struct {
	t   *testing.T
	dir string
}

func newShellShop(t *testing.T) *shellShop {
	t.Helper()
	const script = "#!/bin/sh\necho run >>\"$0-$1.runs\"\necho \"Order $1 is done.\"\n"
	shop := &shellShop{t: t, dir: t.TempDir()}
	for _, name := range []string{"ship", "refund"} {
		must(t, os.WriteFile(shop.program(name), []byte(script), 0o700))
	}
	return shop
}

func (s *shellShop) program(name string) string { return filepath.Join(s.dir, name) }

func (s *shellShop) runs(program, order string) int {
	lines, _ := os.ReadFile(s.program(program) + "-" + order + ".runs") // the first run creates the file
	return strings.Count(string(lines), "\n")
}

// ServeHTTP streams a response of OpenAI's Chat Completions API.
func (s *shellShop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Messages []chatMessage
		Tools    []struct{ Function struct{ Name string } }
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	// The configuration turns toolSearch off, so the request lists every tool that the model can call.
	for _, tool := range request.Tools {
		if tool.Function.Name != "exec" {
			s.t.Errorf("OpenClaw offers the tool %s, which the guide doesn't allow", tool.Function.Name)
		}
	}

	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = io.WriteString(w, `data: {"choices": [`+s.nextTurn(request.Messages)+"]}\n\ndata: [DONE]\n\n")
}

type chatMessage struct {
	Role    string
	Content json.RawMessage
}

var shopRequest = regexp.MustCompile(`(Ship|Refund) order (\d+)`)

// nextTurn returns the model's choice as JSON. The model runs the program that the user asks for, and then repeats its output.
func (s *shellShop) nextTurn(messages []chatMessage) string {
	const (
		answer = `{"finish_reason": "stop", "delta": {"content": %s}}`
		call   = `{"finish_reason": "tool_calls", "delta": {"tool_calls": [{"id": "call1", "function": {"name": "exec", "arguments": %q}}]}}`
	)

	for _, message := range slices.Backward(messages) {
		if message.Role == "tool" {
			return fmt.Sprintf(answer, message.Content)
		}
		if match := shopRequest.FindStringSubmatch(string(message.Content)); match != nil {
			command := s.program(strings.ToLower(match[1])) + " " + match[2]
			return fmt.Sprintf(call, fmt.Sprintf(`{"command": %q}`, command))
		}
	}
	return fmt.Sprintf(answer, `"Hello from the shop."`)
}
