// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/child"
)

var (
	codeBlock    = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```\n(?:```text\n(.*?)^```\n)?")
	standInPort  = regexp.MustCompile(`127\.0\.0\.1:81\d\d\b`)
	standInStart = regexp.MustCompile(`(?m)^\t*finance-agent --listen (\S+) .*\n`)
)

// Block is a code block of a page.
type Block struct {
	Language string
	Code     string
	// Output is the text block that follows immediately, if there is one.
	Output string
}

// Section is the part of a page below a heading of the second level.
type Section struct {
	Title  string
	Blocks []Block
}

// ReadSections returns the sections that have code. The page's path is relative to the root of the repository.
func ReadSections(t testing.TB, page string) (sections []Section) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(Root(t), page))
	must(t, err)

	for _, text := range strings.Split(string(content), "\n## ")[1:] {
		section := Section{}
		section.Title, _, _ = strings.Cut(text, "\n")
		for _, match := range codeBlock.FindAllStringSubmatch(text, -1) {
			section.Blocks = append(section.Blocks, Block{Language: match[1], Code: match[2], Output: match[3]})
		}
		if len(section.Blocks) > 0 {
			sections = append(sections, section)
		}
	}
	return sections
}

// Terminal is the Bash of a user who follows a page. It has its own directory, namespace and ports.
type Terminal struct {
	// Namespace replaces the guides' namespace. PrepareGuide creates it.
	Namespace string

	t         testing.TB
	replacer  *strings.Replacer
	addresses map[string]string
	stdin     io.Writer
	output    *bufio.Scanner
}

// OpenTerminal starts Bash in a directory that looks like the repository after make demo. replace has pairs of a text
// of the page and the text to use instead.
func (s *Space) OpenTerminal(replace ...string) *Terminal {
	s.t.Helper()
	term := &Terminal{Namespace: s.Namespace + "-guide", t: s.t, addresses: map[string]string{}}
	term.replacer = strings.NewReplacer(append([]string{guideNamespace, term.Namespace}, replace...)...)

	term.startShell()
	term.Paste(fmt.Sprintf("ln -s %q/{bin,config,hack} .; mkdir .local; cp %q .local/kubeconfig",
		Root(s.t), s.Kubeconfig()))
	return term
}

// startShell runs Bash in an empty directory. When the test ends, it kills Bash and its background jobs.
func (term *Terminal) startShell() {
	t := term.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)

	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail")
	shell.Dir = t.TempDir()
	shell.Env = append(os.Environ(), "TMPDIR="+shell.Dir, "KUBECACHEDIR="+filepath.Join(shell.Dir, "cache"))
	shell.Env = append(shell.Env, "GOGC=800") // a short kubectl command spends much of its time collecting garbage
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	child.SignalWhenOrphaned(shell.SysProcAttr, syscall.SIGKILL)
	shell.Cancel = func() error { return syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }

	stdin, err := shell.StdinPipe()
	must(t, err)
	stdout, err := shell.StdoutPipe()
	must(t, err)
	shell.Stderr = shell.Stdout
	term.stdin = stdin
	term.output = bufio.NewScanner(stdout)

	must(t, shell.Start())
	t.Cleanup(func() {
		_ = shell.Cancel()
		_ = shell.Wait()
	})
}

// Localize returns a text of a page with the terminal's namespace, ports and replacements.
func (term *Terminal) Localize(text string) string {
	return term.replacer.Replace(standInPort.ReplaceAllStringFunc(text, func(address string) string {
		if term.addresses[address] == "" {
			term.addresses[address] = FreeAddress(term.t)
		}
		return term.addresses[address]
	}))
}

// Run pastes blocks of commands, and requires the output that the page shows below each.
func (term *Terminal) Run(blocks ...Block) {
	term.t.Helper()
	for _, block := range blocks {
		if block.Language != "sh" {
			term.t.Fatalf("this %s block is neither a command nor its output:\n%s", block.Language, block.Code)
		}

		output := term.pasteAndAwaitAgents(term.Localize(block.Code))
		term.RequireLines(output, block.Output)
	}
}

// pasteAndAwaitAgents is Paste, but waits after each command that starts a stand-in agent. On a busy machine, the next
// command could otherwise run before the agent listens.
func (term *Terminal) pasteAndAwaitAgents(commands string) string {
	term.t.Helper()
	var output string
	for {
		match := standInStart.FindStringSubmatchIndex(commands)
		if match == nil {
			return output + term.Paste(commands)
		}
		endOfLine := match[1]
		address := commands[match[2]:match[3]]

		output += term.Paste(commands[:endOfLine])
		AwaitListener(term.t, address)
		commands = commands[endOfLine:]
	}
}

// AwaitListener waits until a TCP address accepts connections.
func AwaitListener(t testing.TB, address string) {
	t.Helper()
	Eventually(t, Patience, "a server to listen on "+address, func(ctx context.Context) (bool, string) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return err == nil && conn.Close() == nil, fmt.Sprint(err)
	})
}

// RequireLines requires that each line that a page shows begins a line of the output. The number of spaces doesn't
// matter, … matches any text, and 15:04:05 UTC matches any time in any zone.
func (term *Terminal) RequireLines(output, shown string) {
	term.t.Helper()
	wildcards := strings.NewReplacer("…", ".*", "15:04:05 +UTC", `\d\d:\d\d:\d\d \S+`)
	for line := range strings.Lines(term.Localize(shown)) {
		pattern := wildcards.Replace(strings.Join(strings.Fields(regexp.QuoteMeta(line)), " +"))
		if !regexp.MustCompile(`(?m)^ *` + pattern).MatchString(output) {
			term.t.Errorf("the output lacks %q", line)
		}
	}
}

// Paste runs commands and returns their stdout and stderr. A failed command ends the test.
func (term *Terminal) Paste(commands string) string {
	term.t.Helper()
	const end = "end-of-block"
	// Bash reads its commands from stdin, so no command may read from there.
	_, _ = fmt.Fprintf(term.stdin, "{ :\n%s\n} </dev/null\necho %s\n", commands, end)

	start := time.Now()
	var output strings.Builder
	for term.output.Scan() {
		rest, isEnd := strings.CutSuffix(term.output.Text(), end)
		output.WriteString(rest)
		if isEnd {
			term.t.Logf("%s\nprinted in %s:\n%s", commands, time.Since(start), &output)
			return output.String()
		}
		output.WriteString("\n")
	}

	term.t.Fatalf("%s\nfailed:\n%s", commands, &output)
	return ""
}
