// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// controlCharacters are those that the hostile texts of the tests contain.
const controlCharacters = "\x1b\u009b\u202e\x07"

func TestWatchOfManyJobsRewritesOneLineOfCounts(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	done := inPhase(v1alpha1.PhaseCompleted)
	createBatch(t, s, inPhase(v1alpha1.PhaseWorking), done, done, done, done, done)

	tty := startTerminal(t, s, "kubectl delegation watch")
	tty.await("5 of 6 finished: 5 Completed, 1 Working")
	s.Kubectl("patch", "dlg", "job-1", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed"}}`)
	shown := tty.requireExit(exitFailed)

	want := regexp.MustCompile(`^(\r\x1b\[K\d\d:\d\d:\d\d \S+  [^\r\n]+){2}\r\n1 of 6 did not complete:\r\n +job-1 +Failed`)
	if !want.MatchString(shown) {
		t.Errorf("the terminal shows %q, want a match of %s", shown, want)
	}
}

func TestWaitAsksTheQuestionAtTheTerminal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build())
	createSeptember(t, s)

	const prompt = "Your reply"
	create := func(t *testing.T, name string) *terminal {
		return startTerminal(t, s.In(t), "echo Reconcile September 2026 | kubectl delegation create "+name+" --agent finance --text - "+
			"--from-configmap september/ledger.csv --from-configmap september/bank.csv --wait >report.md && head -1 report.md")
	}
	expectReplies := func(t *testing.T, job string, want int) {
		t.Helper()
		expectCount(t, s.In(t).Kubectl("get", "dlg", "-o", "name"), "/"+job+"-reply-", want)
	}

	t.Run("the reply is sent, also at the end of a pipeline", func(t *testing.T) {
		tty := create(t, "now")

		tty.answer(prompt, "approve")

		tty.await("# Reconciliation of 2026-09")
		expectCount(t, tty.requireExit(exitSuccess), "asks:", 1)
		expectReplies(t, "now", 1)
	})

	t.Run("a line that was typed before the question is not sent", func(t *testing.T) {
		tty := create(t, "early")

		tty.answer("", "kubectl get pods")
		tty.answer(prompt, "")

		tty.requireExit(exitQuestion)
		expectReplies(t, "early", 0)
	})

	t.Run("pasted lines are not sent", func(t *testing.T) {
		tty := create(t, "pasted")

		tty.answer(prompt, "kubectl get pods\nkubectl get nodes")

		tty.await("kubectl delegation reply pasted")
		tty.requireExit(exitQuestion)
		expectReplies(t, "pasted", 0)
	})

	t.Run("a job that is canceled while the prompt is open counts as failed", func(t *testing.T) {
		tty := create(t, "canceled")
		tty.await(prompt)

		expectOutput(t, s.In(t), "cancel canceled", exitSuccess)
		tty.answer("later):", "")

		tty.requireExit(exitFailed)
	})

	t.Run("a background job doesn't ask", func(t *testing.T) {
		tty := startTerminal(t, s.In(t), "set -m; kubectl delegation create --agent finance --text Reconcile "+
			"--from-configmap september/ledger.csv --from-configmap september/bank.csv --wait & wait $!")

		tty.requireExit(exitQuestion)
	})

	t.Run("help doesn't read standard input", func(t *testing.T) {
		startTerminal(t, s.In(t), "kubectl delegation create --file - --help").requireExit(exitSuccess)
	})

	t.Run("the wait continues if a colleague replies first", func(t *testing.T) {
		tty := create(t, "late")
		tty.await(prompt)

		expectOutput(t, s.In(t), "reply late approve --wait", exitSuccess)
		tty.answer("later):", "reject")

		tty.await("Your reply wasn't sent")
		tty.await("# Reconciliation of 2026-09")
		tty.requireExit(exitSuccess)
		expectReplies(t, "late", 1)
	})
}

func TestReplyWithOnlyANamePrompts(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("x").Build(), asking())
	const prompt = "Your reply (Enter to reply later):"

	t.Run("a pipe gets a suggestion instead", func(t *testing.T) {
		tty := startTerminal(t, s.In(t), "kubectl delegation reply x | cat")

		tty.await("To reply: kubectl delegation reply x --digest")
		tty.requireExit(exitSuccess)
	})

	t.Run("an empty line postpones the reply", func(t *testing.T) {
		tty := startTerminal(t, s.In(t), "kubectl delegation reply x")

		tty.answer(prompt, "")

		tty.requireExit(exitQuestion)
	})

	t.Run("only the first of two prompts sends its reply", func(t *testing.T) {
		s := s.In(t)
		late := startTerminal(t, s, "kubectl delegation reply x")
		late.await(prompt)

		first := startTerminal(t, s, "kubectl delegation reply x")
		first.await("asks: Pay?")
		first.answer(prompt, "only half")
		first.requireExit(exitSuccess)

		late.answer("", "all of it")
		late.await("wasn't sent")
		late.requireExit(exitError)

		assert.Equal(t, "reply", *s.Get("x-reply-1").Spec.Message.Parts[0].Text, "only half")
	})
}

func TestReplyWithoutADigestAsksOnceAtTheTerminal(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		parts      []v1alpha1.ArtifactStatus
		flags      string
		wantPrompt string
		answer     string
		wantCode   int
	}{
		"a yes sends the reply": {
			wantPrompt: "Send this reply?",
			answer:     "y",
		},
		"an empty line declines": {
			wantPrompt: "Send this reply?",
			wantCode:   exitError,
		},
		"an incomplete question needs only one confirmation": {
			parts:      []v1alpha1.ArtifactStatus{{Name: "invoice.txt", Text: "100", Truncated: true}},
			wantPrompt: "Reply anyway?",
			answer:     "y",
		},
		"--digest skips the prompt": {flags: "--digest " + harness.AnyDigest},
		"--yes skips the prompt":    {flags: "--yes"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := cluster.Space(t)
			createWithStatus(t, s, s.Delegation("x").Build(), asking(tc.parts...))

			tty := startTerminal(t, s, "kubectl delegation reply x --approve "+tc.flags)
			tty.await("asks: Pay?")
			if tc.wantPrompt != "" {
				tty.answer(tc.wantPrompt+" [y/N]", tc.answer)
			}
			_, _ = tty.pty.WriteString("n\n") // declines any further prompt; the command may have ended
			shown := tty.requireExit(tc.wantCode)

			expectCount(t, shown, "Pay?", 1)
			isCreated := s.Kubectl("get", "dlg", "x-reply-1", "--ignore-not-found") != ""
			assert.Equal(t, "existence of the reply", isCreated, tc.wantCode == exitSuccess)
		})
	}
}

func TestApprovalAtTheTerminalTakesNoCondition(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startStrictAgent(t, s).setScript("drain", script{
		question: hitlMessage("Allow this call?",
			`{"type":"tool_approval_request","tools":[{"id":"a","call_id":"c","name":"drain_node","args":{}}]}`),
		reply: hitlMessage("approve", `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true}]}`),
	})
	tty := startTerminal(t, s, "kubectl delegation create --agent finance --text drain --wait")
	tty.await("call   drain_node")

	tty.answer("Type approve", "approve only in staging")
	tty.await("an approval takes no text")

	tty.answer("Type approve", "approve")
	tty.requireExit(exitSuccess)
}

func TestTerminalGetsNoControlCharactersInAnyFormat(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	// Without U+009B, which the library for YAML refuses to write.
	const evil = "clear\x1b[2J \u202eabc\x07"
	artifact := textArtifact("a.txt", evil)
	artifact.Title = evil
	createWithStatus(t, s, s.Delegation("evil").Build(), v1alpha1.DelegationStatus{
		Phase:    v1alpha1.PhaseInputRequired,
		Question: evil,
		Results:  v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{artifact}},
	})

	commands := []string{
		"get -o yaml",
		"get evil -o yaml",
		"get evil -o json",
		"get evil -o jsonpath={.status.question}",
		"get evil -o go-template={{.status.question}}",
		"artifacts evil -o yaml",
		"artifacts evil --show a.txt",
	}
	for _, command := range commands {
		shown := startTerminal(t, s, "kubectl delegation "+command).requireExit(exitSuccess)

		if !strings.Contains(shown, "clear") || strings.ContainsAny(shown, controlCharacters) {
			t.Errorf("%s shows %q, want the text without control characters", command, shown)
		}
	}

	t.Run("a pipe gets the content unchanged", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "artifacts evil --show a.txt", exitSuccess)

		assert.Equal(t, "standard output", ran.Stdout, evil)
	})
}

// terminal is a pseudo-terminal in which a shell command runs, as if a user had typed it.
type terminal struct {
	t     *testing.T
	shell *exec.Cmd
	pty   *os.File
	// chunks has what the command prints. It is closed when the command has ended.
	chunks chan string
	// shown is all output so far.
	shown string
	// unread is the output after the last awaited text.
	unread string
}

func startTerminal(t *testing.T, s *harness.Space, command string) *terminal {
	t.Helper()

	shell := s.Command("bash", "-c", command)
	shell.Dir = t.TempDir()
	shell.Env = append(shell.Env, "TERM=xterm")
	file, err := pty.StartWithSize(shell, &pty.Winsize{Cols: 80, Rows: 24})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })

	tty := &terminal{t: t, shell: shell, pty: file, chunks: make(chan string, 1024)}
	go tty.readOutput()

	return tty
}

func (tty *terminal) readOutput() {
	defer close(tty.chunks)

	buffer := make([]byte, 4096)
	for {
		n, err := tty.pty.Read(buffer)
		if err != nil {
			return
		}
		tty.chunks <- string(buffer[:n])
	}
}

// await reads the output up to a text.
func (tty *terminal) await(text string) {
	tty.t.Helper()

	for !strings.Contains(tty.unread, text) {
		chunk, ok := <-tty.chunks
		if !ok {
			tty.t.Fatalf("the command ended without showing %q:\n%s", text, tty.shown)
		}
		tty.shown += chunk
		tty.unread += chunk
	}

	_, tty.unread, _ = strings.Cut(tty.unread, text)
}

// answer types a line after a prompt has appeared.
func (tty *terminal) answer(prompt, line string) {
	tty.t.Helper()

	tty.await(prompt)
	if _, err := tty.pty.WriteString(line + "\n"); err != nil {
		tty.t.Fatal(err)
	}
}

// requireExit waits for the command's end, and returns all that it showed.
func (tty *terminal) requireExit(code int) string {
	tty.t.Helper()

	for chunk := range tty.chunks {
		tty.shown += chunk
	}
	_ = tty.shell.Wait() // the exit code is checked below

	if got := tty.shell.ProcessState.ExitCode(); got != code {
		tty.t.Fatalf("exit code %d, want %d\n%s", got, code, tty.shown)
	}

	return tty.shown
}
