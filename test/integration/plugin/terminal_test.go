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
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// terminal is a pseudo-terminal in which a shell command runs, as if a user had typed it.
type terminal struct {
	t     *testing.T
	shell *exec.Cmd
	pty   *os.File
	// chunks has what the command prints. It is closed when the command has ended.
	chunks chan string
	// shown is all output so far, and unread is its end after the last awaited text.
	shown, unread string
}

func startTerminal(t *testing.T, s *harness.Space, command string) *terminal {
	t.Helper()
	shell := s.Command("bash", "-c", command)
	shell.Dir, shell.Env = t.TempDir(), append(shell.Env, "TERM=xterm")
	file, err := pty.StartWithSize(shell, &pty.Winsize{Cols: 80, Rows: 24})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	tty := &terminal{t: t, shell: shell, pty: file, chunks: make(chan string, 1024)}
	go func() {
		defer close(tty.chunks)
		for buffer := make([]byte, 4096); ; {
			n, err := file.Read(buffer)
			if err != nil {
				return
			}
			tty.chunks <- string(buffer[:n])
		}
	}()
	return tty
}

// await reads the output up to a text.
func (tty *terminal) await(text string) {
	tty.t.Helper()
	for !strings.Contains(tty.unread, text) {
		chunk, ok := <-tty.chunks
		if !ok {
			tty.t.Fatalf("the command ended without showing %q:\n%s", text, tty.shown)
		}
		tty.shown, tty.unread = tty.shown+chunk, tty.unread+chunk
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
	if _ = tty.shell.Wait(); tty.shell.ProcessState.ExitCode() != code {
		tty.t.Fatalf("exit code %d, want %d\n%s", tty.shell.ProcessState.ExitCode(), code, tty.shown)
	}
	return tty.shown
}

func TestWatchOfManyJobsRewritesOneLineOfCounts(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	done, working := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted}, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking}
	putBatch(t, s, working, done, done, done, done, done)
	tty := startTerminal(t, s, "kubectl delegation watch")
	tty.await("5 of 6 finished: 5 Completed, 1 Working")
	s.Kubectl("patch", "dlg", "job-1", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Failed"}}`)
	want := regexp.MustCompile(`^(\r\x1b\[K\d\d:\d\d:\d\d \S+  [^\r\n]+){2}\r\n1 of 6 did not complete:\r\n +job-1 +Failed`)
	if shown := tty.requireExit(2); !want.MatchString(shown) {
		t.Errorf("the terminal shows %q", shown)
	}
}

func TestWaitAsksTheQuestionAtTheTerminal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.ConfigMap("september", map[string]string{
		"ledger.csv": sample(t, "ledger.csv"), "bank.csv": sample(t, "bank.csv"),
	}))
	const prompt = "Your reply"
	create := func(t *testing.T, name string) *terminal {
		return startTerminal(t, s.In(t), "echo Reconcile September 2026 | kubectl delegation create "+name+" --agent finance --text - "+
			"--from-configmap september/ledger.csv --from-configmap september/bank.csv --wait >report.md && head -1 report.md")
	}
	requireReplies := func(t *testing.T, job string, want int) {
		if names := s.In(t).Kubectl("get", "dlg", "-o", "name"); strings.Count(names, "/"+job+"-reply-") != want {
			t.Errorf("want %d replies to %s among:\n%s", want, job, names)
		}
	}
	t.Run("the reply is sent, also at the end of a pipeline", func(t *testing.T) {
		tty := create(t, "now")
		tty.answer(prompt, "approve")
		tty.await("# Reconciliation of 2026-09")
		if shown := tty.requireExit(0); strings.Count(shown, "asks:") != 1 {
			t.Errorf("want the question once:\n%s", shown)
		}
		requireReplies(t, "now", 1)
	})
	t.Run("a line that was typed before the question is not sent", func(t *testing.T) {
		tty := create(t, "early")
		tty.answer("", "kubectl get pods")
		tty.answer(prompt, "")
		tty.requireExit(3)
		requireReplies(t, "early", 0)
	})
	t.Run("pasted lines are not sent", func(t *testing.T) {
		tty := create(t, "pasted")
		tty.answer(prompt, "kubectl get pods\nkubectl get nodes")
		tty.await("kubectl delegation reply pasted")
		tty.requireExit(3)
		requireReplies(t, "pasted", 0)
	})
	t.Run("the job is canceled while the prompt is open", func(t *testing.T) {
		tty := create(t, "canceled")
		tty.await(prompt)
		expectOutput(t, s.In(t), "cancel canceled", 0)
		tty.answer("later):", "")
		tty.requireExit(2)
	})
	t.Run("a background job doesn't ask", func(t *testing.T) {
		startTerminal(t, s.In(t), "set -m; kubectl delegation create --agent finance --text Reconcile "+
			"--from-configmap september/ledger.csv --from-configmap september/bank.csv --wait & wait $!").requireExit(3)
	})
	t.Run("help doesn't read standard input", func(t *testing.T) {
		startTerminal(t, s.In(t), "kubectl delegation create --file - --help").requireExit(0)
	})
	t.Run("a colleague replies first", func(t *testing.T) {
		tty := create(t, "late")
		tty.await(prompt)
		expectOutput(t, s.In(t), "reply late approve --wait", 0)
		tty.answer("later):", "reject")
		tty.await("Your reply wasn't sent")
		tty.await("# Reconciliation of 2026-09")
		tty.requireExit(0)
		requireReplies(t, "late", 1)
	})
}

func TestReplyWithOnlyANamePrompts(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("x").Build(), asking())
	const prompt = "Your reply (Enter to reply later):"

	piped := startTerminal(t, s, "kubectl delegation reply x | cat")
	piped.await("To reply: kubectl delegation reply x --digest")
	piped.requireExit(0)

	postponed := startTerminal(t, s, "kubectl delegation reply x")
	postponed.answer(prompt, "")
	postponed.requireExit(3)

	late := startTerminal(t, s, "kubectl delegation reply x")
	late.await(prompt)

	first := startTerminal(t, s, "kubectl delegation reply x")
	first.await("asks: Pay?")
	first.answer(prompt, "only half")
	first.requireExit(0)

	late.answer("", "all of it")
	late.await("wasn't sent")
	late.requireExit(1)

	if text := *s.Get("x-reply-1").Spec.Message.Parts[0].Text; text != "only half" {
		t.Errorf("the reply is %q", text)
	}
}

func TestReplyWithoutADigestAsksOnceAtTheTerminal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	truncated := v1alpha1.ArtifactStatus{Name: "invoice.txt", Text: "100", Truncated: true}
	for _, c := range []struct {
		name, flags, prompt, answer string
		parts                       []v1alpha1.ArtifactStatus
		code                        int
	}{
		{name: "confirmed", prompt: "Send this reply?", answer: "y"},
		{name: "declined", prompt: "Send this reply?", code: 1},
		{name: "incomplete", prompt: "Reply anyway?", answer: "y", parts: []v1alpha1.ArtifactStatus{truncated}},
		{name: "with-digest", flags: "--digest " + harness.AnyDigest},
		{name: "with-yes", flags: "--yes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := s.In(t)
			put(t, s, s.Delegation(c.name).Build(), asking(c.parts...))
			tty := startTerminal(t, s, "kubectl delegation reply "+c.name+" --approve "+c.flags)
			tty.await("asks: Pay?")
			if c.prompt != "" {
				tty.answer(c.prompt+" [y/N]", c.answer)
			}
			_, _ = tty.pty.WriteString("n\n") // declines any further prompt; the command may have ended
			shown := tty.requireExit(c.code)
			isCreated := s.Kubectl("get", "dlg", c.name+"-reply-1", "--ignore-not-found") != ""
			if strings.Count(shown, "Pay?") != 1 || isCreated != (c.code == 0) {
				t.Errorf("created: %t; the terminal shows %q", isCreated, shown)
			}
		})
	}
}

func TestApprovalAtTheTerminalTakesNoCondition(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startStrictAgent(t, s).Store("drain", script{
		hitlMessage("Allow this call?", `{"type":"tool_approval_request","tools":[{"id":"a","call_id":"c","name":"drain_node","args":{}}]}`),
		hitlMessage("approve", `{"type":"tool_approval_response","approvals":[{"id":"a","approved":true}]}`),
	})
	tty := startTerminal(t, s, "kubectl delegation create --agent finance --text drain --wait")
	tty.await("call   drain_node")
	tty.answer("Type approve", "approve only in staging")
	tty.await("An approval takes no text")
	tty.answer("Type approve", "approve")
	tty.requireExit(0)
}

// A terminal gets no commands from agents in any format. A pipe gets the content unchanged.
func TestHostileFormatsOnATerminal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	// Without U+009B, which the library for YAML refuses to write.
	const evil = "clear\x1b[2J \u202eabc\x07"
	put(t, s, s.Delegation("evil").Build(), v1alpha1.DelegationStatus{
		Phase: v1alpha1.PhaseInputRequired, Question: evil,
		Results: v1alpha1.Results{Artifacts: []v1alpha1.ArtifactStatus{{
			Name:   "a.txt",
			Title:  evil,
			Text:   evil,
			Size:   int64(len(evil)),
			Digest: digest(evil),
		}}},
	})
	for _, args := range []string{
		"get evil -o yaml", "get -o yaml", "get evil -o json", "get evil -o jsonpath={.status.question}",
		"get evil -o go-template={{.status.question}}", "artifacts evil -o yaml", "artifacts evil --show a.txt",
	} {
		shown := startTerminal(t, s, "kubectl delegation "+args).requireExit(0)
		if !strings.Contains(shown, "clear") || strings.ContainsAny(shown, "\x1b\u009b\u202e\x07") {
			t.Errorf("kubectl delegation %s shows %q", args, shown)
		}
	}
	if ran := expectOutput(t, s, "artifacts evil --show a.txt", 0); ran.Stdout != evil {
		t.Errorf("a pipe gets %q", ran.Stdout)
	}
}
