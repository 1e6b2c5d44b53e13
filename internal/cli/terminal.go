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
func (p *plugin) readStdin(ctx context.Context) ([]byte, error) {
	if p.hasReadStdin {
		return nil, errors.New("standard input can be read only once; give - to one argument")
	}
	p.hasReadStdin = true
	if isTerminal(p.In) {
		p.note("Type the content, and end it with Ctrl+D.")
	}
	content, err := readInterruptibly(ctx, func() ([]byte, error) { return readLimited(p.In, "standard input") })
	if err == nil && isTerminal(p.ErrOut) {
		if keyboard, err := os.Open("/dev/tty"); err == nil {
			p.In = keyboard
		}
	}
	return content, err
}

// canAsk reports whether a person sees the prompts and can answer them.
func (p *plugin) canAsk() bool {
	return isTerminal(p.In) && isTerminal(p.ErrOut) && isInForeground(p.In.(*os.File))
}

// discardInput drops the lines that wait at the terminal, and reports whether there were any.
func (p *plugin) discardInput() (hasDiscarded bool) {
	for hasPendingLine(p.In.(*os.File)) {
		if _, err := readLine(p.In); err != nil {
			break
		}
		hasDiscarded = true
	}
	return hasDiscarded
}

// ask prints a prompt and returns the next line without the space around it, or errNoAnswer.
func (p *plugin) ask(ctx context.Context, prompt string) (string, error) {
	_, _ = fmt.Fprint(p.ErrOut, prompt+" ")
	line, err := readInterruptibly(ctx, func() ([]byte, error) { return readLine(p.In) })
	switch {
	case err != nil:
		p.note("")
		return "", errNoAnswer
	case len(line) > maxLineBytes:
		p.note("The terminal may have cut this long line. To send a long reply: kubectl delegation reply NAME - < FILE")
		return "", errNoAnswer
	}
	return strings.TrimSpace(string(line)), nil
}

// readInterruptibly returns when ctx ends, which doesn't end a read from a file.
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
func readLine(in io.Reader) (line []byte, _ error) {
	for next := make([]byte, 1); ; line = append(line, next[0]) {
		switch _, err := io.ReadFull(in, next); {
		case err == nil && next[0] == '\n', errors.Is(err, io.EOF) && len(line) > 0:
			return line, nil
		case err != nil:
			return nil, err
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
