// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
)

const (
	maxEvidenceTokens = 200
	maxEvidenceRows   = 3
)

// token matches words, IDs, dates and amounts of at least five characters.
var token = regexp.MustCompile(`[-\w][-\w./]{3,}\w`)

// evidence is a row of an input table that the question refers to.
type evidence struct {
	File   string
	Row    int
	Header []string
	Cells  []cell
}

// cell is marked if its text occurs in the question.
type cell struct {
	Text   string
	Marked bool
}

// findEvidence looks up the question's IDs and amounts in the input tables. It returns the tokens that identify
// exactly one row, and those rows.
func findEvidence(question string, inputs []file) (marked sets.Set[string], found []evidence) {
	marked = sets.New[string]()
	words := slices.DeleteFunc(token.FindAllString(question, maxEvidenceTokens), func(word string) bool {
		return !strings.ContainsAny(word, "0123456789")
	})

	for _, f := range inputs {
		table := f.Table()
		cellsByRow := map[int][]cell{}

		for _, word := range words {
			row, ok := onlyRowWith(table, word)
			if !ok {
				continue
			}

			if cellsByRow[row] == nil {
				if len(found) == maxEvidenceRows {
					continue
				}
				cellsByRow[row] = newCells(table[row])
				found = append(found, evidence{File: f.Name, Row: row + 1, Header: table[0], Cells: cellsByRow[row]})
			}

			column := slices.Index(table[row], word)
			cellsByRow[row][column].Marked = true
			marked.Insert(word)
		}
	}

	return marked, found
}

// onlyRowWith returns the index of the row that contains a value, unless it is the header or there are several.
func onlyRowWith(table [][]string, value string) (int, bool) {
	hasValue := func(row []string) bool { return slices.Contains(row, value) }

	row := slices.IndexFunc(table, hasValue)
	return row, row > 0 && !slices.ContainsFunc(table[row+1:], hasValue)
}

func newCells(row []string) []cell {
	cells := make([]cell, len(row))
	for i, text := range row {
		cells[i].Text = text
	}
	return cells
}
