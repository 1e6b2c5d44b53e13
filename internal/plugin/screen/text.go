// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package screen formats tables, trees and progress lines. It removes control characters from all texts.
package screen

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/width"

	"github.com/delegation-dev/delegation-operator/internal/agent"
)

// Line makes one line of a text from outside: no control characters, at most limit columns wide.
func Line(s string, limit int) string { return cut(agent.CleanLine(s), limit) }

// cut shortens a line to at most limit columns, and marks that with an ellipsis.
func cut(s string, limit int) string {
	used, short := 0, ""
	for i, r := range s {
		if used < limit {
			short = s[:i]
		}
		if used += countColumns(string(r)); used > limit {
			return strings.TrimRight(short, " ") + "…"
		}
	}
	return s
}

// countColumns returns how wide a terminal shows a line.
func countColumns(s string) (n int) {
	for _, r := range s {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide, kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}

// Table makes one line of each cell and aligns the rows. Unlike text/tabwriter it knows wide characters.
func Table(rows [][]string) string {
	widths := map[int]int{}
	for _, row := range rows {
		for i := range row {
			row[i] = agent.CleanLine(row[i])
			widths[i] = max(widths[i], countColumns(row[i]))
		}
	}
	var out strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			row[i] += strings.Repeat(" ", widths[i]-countColumns(cell))
		}
		out.WriteString(strings.TrimRight(strings.Join(row, "  "), " ") + "\n")
	}
	return out.String()
}

// join joins the texts that aren't empty.
func join(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(texts), func(s string) bool { return s == "" }), separator)
}

// Size is a number of bytes for people; empty for none.
func Size(n int64) string {
	switch {
	case n <= 0:
		return ""
	case n < 1<<10:
		return fmt.Sprintf("%d B", n)
	case n < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

// Count is a number with its noun.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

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
