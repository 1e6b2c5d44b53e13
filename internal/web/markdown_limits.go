// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"regexp"
	"strings"
)

// Markdown beyond these limits can take quadratic time or memory, so it is displayed as plain text.
const (
	maxLines              = 20_000
	maxNesting            = 64
	maxDelimitersPerBlock = 2000
	maxTableCellsPerPage  = 20_000
)

// maxElementsPerPage bounds a page's memory use. One byte of Markdown can become a node of several hundred bytes.
const maxElementsPerPage = 50_000

// elementsPerURL accounts for a link being parsed, checked and sanitized.
const elementsPerURL = 10

// maxScannedBytesPerPage bounds the parser's time. For each unclosed delimiter, it may scan the rest of the line.
const maxScannedBytesPerPage = 200 << 20

// markdownCost is an upper estimate of what it takes to render a text.
type markdownCost struct {
	elements     int
	tableCells   int
	scannedBytes int64
}

func (c markdownCost) plus(text string) markdownCost {
	c.elements += estimateElements(text)
	c.tableCells += estimateTableCells(text)
	c.scannedBytes += estimateScannedBytes(text)
	return c
}

func (c markdownCost) fitsPage() bool {
	fitsMemory := c.elements <= maxElementsPerPage && c.tableCells <= maxTableCellsPerPage
	return fitsMemory && c.scannedBytes <= maxScannedBytesPerPage
}

// estimateTableCells includes the empty cells with which the parser pads short rows.
func estimateTableCells(text string) int {
	var cells, columns int
	for line := range strings.Lines(text) {
		if isBlank(line) {
			columns = 0
		}

		columns = max(columns, strings.Count(line, "|"))
		cells += columns
	}

	return cells
}

// estimateElements counts the lines, the URLs, and the characters that can open a nested block or an inline element.
func estimateElements(text string) int {
	elements := 0
	for line := range strings.Lines(text) {
		elements += 1 + estimateNesting(line) + countDelimiters(line)
	}
	for _, scheme := range addressSchemes {
		elements += elementsPerURL * strings.Count(text, scheme)
	}

	return elements
}

func estimateScannedBytes(text string) int64 {
	var scanned int64
	for line := range strings.Lines(text) {
		scanned += int64(countDelimiters(line)) * int64(len(line))
	}

	return scanned
}

func countDelimiters(line string) int {
	count := 0
	for _, delimiter := range "*_~[<>`" {
		count += strings.Count(line, string(delimiter))
	}

	return count
}

func isCheapToParse(text string) bool {
	if strings.Count(text, "\n") > maxLines {
		return false
	}

	var delimiters int
	var previous string
	var isRow bool
	for line := range strings.Lines(text) {
		if estimateNesting(line) > maxNesting {
			return false
		}

		// Each row of a table is a block.
		isRow = strings.HasPrefix(line, "|") && (isRow || beginsTable(previous, line))
		previous = line
		if isBlank(line) || isRow {
			delimiters = 0
		}
		delimiters += countDelimiters(line)
		if delimiters > maxDelimitersPerBlock {
			return false
		}
	}

	return true
}

var (
	headerRow    = regexp.MustCompile(`^\|([^|\\]*\|)+\s*$`)
	delimiterRow = regexp.MustCompile(`^\|( *:?-+:? *\|)+\s*$`)
)

// beginsTable recognizes only the usual syntax, for which the parser certainly makes a table.
func beginsTable(header, delimiter string) bool {
	hasSameColumns := strings.Count(header, "|") == strings.Count(delimiter, "|")
	return hasSameColumns && delimiterRow.MatchString(delimiter) && headerRow.MatchString(header)
}

func estimateNesting(line string) int {
	content := strings.TrimLeft(line, " \t>-+*.)0123456789")
	markers := strings.TrimSuffix(line, content)
	return strings.Count(markers, " ") + strings.Count(markers, ">") + 4*strings.Count(markers, "\t")
}

func isBlank(line string) bool { return strings.Trim(line, " \t\r\n") == "" }
