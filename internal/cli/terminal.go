// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// stdinArgument stands for standard input where a command takes a text or a file.
const stdinArgument = "-"

// maxLineBytes is below the length at which terminals silently cut a line: 1,024 bytes on macOS, and 4,096 on Linux.
const maxLineBytes = 1000

// errNoAnswer means that the user ended the input or interrupted the command instead of answering.
var errNoAnswer = errors.New("no answer")

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// terminalWidth returns the width of a terminal that can rewrite a line, and 0 for every other stream.
func terminalWidth(stream io.Writer) int {
	file, ok := stream.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return 0
	}

	columns, _, _ := term.GetSize(int(file.Fd())) // 0 after an error
	return columns
}

// readStdin reads the content for an argument "-". After that, the user's answers come from the controlling
// terminal, so that the last command of a pipeline can still ask them.
func (p *plugin) readStdin(ctx context.Context) ([]byte, error) {
	if p.hasReadStdin {
		return nil, errors.New("standard input can be read only once; use - for only one argument")
	}

	p.hasReadStdin = true
	if isTerminal(p.In) {
		p.note("Type the content, and end it with Ctrl+D.")
	}

	content, err := readInterruptibly(ctx, func() ([]byte, error) { return readLimited(p.In, "standard input") })
	if err != nil {
		return nil, err
	}

	if isTerminal(p.ErrOut) {
		keyboard, err := os.Open("/dev/tty")
		if err == nil {
			p.In = keyboard
		}
	}

	return content, nil
}

// canAsk reports whether a user sees the prompts and can answer them.
func (p *plugin) canAsk() bool {
	return isTerminal(p.In) && isTerminal(p.ErrOut) && isInForeground(p.In.(*os.File))
}

// discardInput drops the lines that were typed ahead, and reports whether there were any.
func (p *plugin) discardInput() (discarded bool) {
	for hasPendingLine(p.In.(*os.File)) {
		if _, err := readLine(p.In); err != nil {
			break
		}
		discarded = true
	}

	return discarded
}

// ask prints a prompt and returns the next line without the space around it, or errNoAnswer.
func (p *plugin) ask(ctx context.Context, prompt string) (string, error) {
	_, _ = fmt.Fprint(p.ErrOut, prompt+" ")
	line, err := readInterruptibly(ctx, func() ([]byte, error) { return readLine(p.In) })
	if err != nil {
		p.note("")
		return "", errNoAnswer
	}
	if len(line) > maxLineBytes {
		p.note("The terminal may have cut this long line. To send a long reply: %s", p.suggestLongReply())
		return "", errNoAnswer
	}

	return strings.TrimSpace(string(line)), nil
}

// readInterruptibly returns when ctx is canceled, even though a read from a file can't be canceled.
func readInterruptibly(ctx context.Context, read func() ([]byte, error)) ([]byte, error) {
	var content []byte
	done := make(chan error, 1)
	go func() {
		var err error
		content, err = read()
		done <- err
	}()

	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case err := <-done:
		return content, err
	}
}

// readLine reads byte by byte, because a buffer would swallow the answers to later prompts.
func readLine(in io.Reader) ([]byte, error) {
	var line []byte
	next := make([]byte, 1)
	for {
		_, err := io.ReadFull(in, next)
		if errors.Is(err, io.EOF) && len(line) > 0 {
			return line, nil
		}
		if err != nil {
			return nil, err
		}
		if next[0] == '\n' {
			return line, nil
		}

		line = append(line, next[0])
	}
}

// askYesOrNo reports whether the user answers yes.
func (p *plugin) askYesOrNo(ctx context.Context, question string) bool {
	answer, _ := p.ask(ctx, question+" [y/N]")
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes")
}

// askConfirmation returns an error unless the user answers yes or has given --yes. The error begins with
// consequence, such as "nothing was sent".
func (p *plugin) askConfirmation(ctx context.Context, question, consequence string) error {
	confirmed := p.yes || p.askYesOrNo(ctx, question)
	if confirmed {
		return nil
	}

	return errors.New(consequence + "; --yes skips the confirmation")
}

// suggestLongReply returns the command that reads a reply from a file.
func (p *plugin) suggestLongReply() string {
	return p.prompt.Kubectl("delegation reply", p.namespace, "NAME - < FILE")
}
