// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package screen formats tables, conversations and progress lines. It removes control characters from all texts.
package screen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// DocsURL is the directory of the documentation.
const DocsURL = "https://github.com/delegation-dev/delegation-operator/blob/main/docs/"

// columnGap separates the columns of a table.
const columnGap = "  "

// minTextColumns is the narrowest space in which text is still worth showing.
const minTextColumns = 8

// Line converts untrusted text to one line without control characters, at most limit columns wide.
func Line(s string, limit int) string { return Cut(joinLines(s), limit) }

// joinLines is Line without a limit.
func joinLines(s string) string { return strings.Join(strings.Fields(Reveal(s)), " ") }

// Cut shortens a line to at most limit columns, and marks that with an ellipsis.
func Cut(s string, limit int) string {
	if displayWidth(s) <= limit {
		return s
	}

	return strings.TrimRight(fittingPrefix(s, limit-1), " ") + "…"
}

// wrapText wraps untrusted text and keeps its line breaks. With a limit below minTextColumns, it returns one line.
func wrapText(text string, limit int) []string {
	if limit < minTextColumns {
		return []string{joinLines(text)}
	}

	var lines []string
	for _, line := range strings.Split(strings.TrimSpace(Reveal(text)), "\n") {
		lines = append(lines, wrap(joinLines(line), limit)...)
	}

	return lines
}

// wrap breaks a line into lines of at most limit columns, at spaces where possible. A limit below minTextColumns
// disables wrapping.
func wrap(s string, limit int) []string {
	var lines []string
	for limit >= minTextColumns && displayWidth(s) > limit {
		end := strings.LastIndex(fittingPrefix(s, limit+1), " ")
		if end <= 0 {
			end = len(fittingPrefix(s, limit))
		}

		lines = append(lines, strings.TrimRight(s[:end], " "))
		s = strings.TrimLeft(s[end:], " ")
	}

	return append(lines, s)
}

// fittingPrefix returns the longest prefix of s that is at most limit columns wide.
func fittingPrefix(s string, limit int) string {
	used := 0
	for i, r := range s {
		used += runeWidth(r)
		if used > limit {
			return s[:i]
		}
	}

	return s
}

// displayWidth returns the number of terminal columns that a line occupies.
func displayWidth(s string) int {
	columns := 0
	for _, r := range s {
		columns += runeWidth(r)
	}

	return columns
}

func runeWidth(r rune) int {
	if unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf) {
		return 0
	}

	kind := width.LookupRune(r).Kind()
	if kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}

	return 1
}

// Table reduces each cell to one line and aligns the rows. Unlike text/tabwriter, it handles wide characters.
func Table(rows [][]string) string {
	widths := columnWidths(rows)

	var out strings.Builder
	for _, row := range rows {
		line := ""
		for i, cell := range row {
			cell = textutil.CleanLine(cell)
			line += cell + strings.Repeat(" ", widths[i]-displayWidth(cell)) + columnGap
		}
		out.WriteString(strings.TrimRight(line, " ") + "\n")
	}

	return out.String()
}

func columnWidths(rows [][]string) map[int]int {
	widths := map[int]int{}
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], displayWidth(textutil.CleanLine(cell)))
		}
	}

	return widths
}

// fitLastColumn shortens or empties the last column so that the table fits into limit columns. The other columns stay
// whole, because users copy names from them.
func fitLastColumn(rows [][]string, limit int) {
	widths := columnWidths(rows)
	last := len(widths) - 1

	available := limit
	for i := range last {
		available -= widths[i] + len(columnGap)
	}

	for _, row := range rows {
		if available < minTextColumns {
			row[last] = ""
		} else {
			row[last] = Line(row[last], available)
		}
	}
}

// join joins the texts that aren't empty.
func join(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(texts), func(s string) bool { return s == "" }), separator)
}

// Time formats a time in the user's time zone, which it names. It omits today's date.
func Time(at, now time.Time) string {
	at = at.In(now.Location())
	if at.Format(time.DateOnly) != now.Format(time.DateOnly) {
		return at.Format(time.DateTime + " MST")
	}

	return at.Format(time.TimeOnly + " MST")
}

// Size formats a number of bytes, such as "1.5 KiB". It returns an empty string for zero.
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

// CallResult formats how a call to an agent has ended: its code, and the detail if there is one.
func CallResult(result wire.Result) string {
	if result.Detail == "" {
		return cmp.Or(result.Code, string(result.Outcome))
	}
	return result.Code + ", " + textutil.CleanLine(result.Detail)
}

// Count formats a number with its noun, such as "2 jobs".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}

	return fmt.Sprintf("%d %ss", n, noun)
}
