// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"io"
	"strings"
)

// Painter rewrites a block of lines in place on a terminal.
type Painter struct {
	Out   io.Writer
	shown int
}

// Paint replaces the previous lines. They must fit the terminal with a row to spare, since lines that have scrolled
// away can't be rewritten.
func (p *Painter) Paint(lines []string) error {
	var out strings.Builder
	if p.shown > 0 {
		fmt.Fprintf(&out, "\x1b[%dA", p.shown)
	}
	for _, line := range lines {
		out.WriteString("\r\x1b[K" + line + "\n")
	}
	if p.shown > len(lines) {
		// Erase the rest of the previous, longer block.
		out.WriteString("\x1b[J")
	}
	p.shown = len(lines)
	_, err := io.WriteString(p.Out, out.String())
	return err
}

// Fit keeps as many lines as a terminal can rewrite, and adds the number of the others.
func Fit(lines []string, rows int) []string {
	if len(lines) < rows || rows < 3 {
		return lines
	}
	kept := rows - 2
	return append(lines[:kept:kept], fmt.Sprintf("… and %d more", len(lines)-kept))
}
