// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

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

// errNoAnswer means that the person ended the input or interrupted the command instead of answering.
var errNoAnswer = errors.New("no answer")

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// measureColumns returns the width of a terminal that can rewrite a line, and 0 for every other stream.
func measureColumns(stream io.Writer) int {
	file, ok := stream.(*os.File)
	if !ok || os.Getenv("TERM") == "dumb" {
		return 0
	}
	columns, _, _ := term.GetSize(int(file.Fd())) // 0 after an error
	return columns
}

// readStdin reads the content for an argument "-". After that, the person's answers come from the controlling
// terminal, so that the last command of a pipeline can still ask them.
func (p *plugin) readStdin() ([]byte, error) {
	if p.hasReadStdin {
		return nil, errors.New("standard input can be read only once; give - to one argument")
	}
	p.hasReadStdin = true
	content, err := readLimited(p.In, "standard input")
	if isTerminal(p.ErrOut) {
		if keyboard, err := os.Open("/dev/tty"); err == nil {
			p.In = keyboard
		}
	}
	return content, err
}

// canAsk reports whether a person sees the prompts and can answer them.
func (p *plugin) canAsk() bool { return isTerminal(p.In) && isTerminal(p.ErrOut) }

// ask prints a prompt and returns the next line without the space around it, or errNoAnswer.
func (p *plugin) ask(ctx context.Context, prompt string) (string, error) {
	_, _ = fmt.Fprint(p.ErrOut, prompt+" ")
	lines := make(chan string, 1)
	go func() { // an interrupt doesn't end the read
		defer close(lines)
		if line, ok := readLine(p.In); ok {
			lines <- strings.TrimSpace(line)
		}
	}()
	select {
	case <-ctx.Done():
	case line, ok := <-lines:
		if ok {
			return line, nil
		}
	}
	p.note("")
	return "", errNoAnswer
}

// readLine reads byte by byte, because a buffer would swallow the answers to later prompts. It returns false if the
// input had ended before.
func readLine(in io.Reader) (string, bool) {
	var line []byte
	for next := make([]byte, 1); ; line = append(line, next[0]) {
		if _, err := io.ReadFull(in, next); err != nil || next[0] == '\n' {
			return string(line), err == nil || len(line) > 0
		}
	}
}

// askYesOrNo reports whether the person answers yes.
func (p *plugin) askYesOrNo(ctx context.Context, question string) bool {
	answer, _ := p.ask(ctx, question+" [y/N]")
	return strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes")
}

// askConfirmation returns an error unless the person answers yes or has given --yes. The error begins with
// consequence, such as "nothing was sent".
func (p *plugin) askConfirmation(ctx context.Context, question, consequence string) error {
	if p.yes || p.askYesOrNo(ctx, question) {
		return nil
	}
	return errors.New(consequence + "; --yes skips the confirmation")
}
