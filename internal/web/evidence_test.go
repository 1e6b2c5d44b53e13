// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"strings"
	"testing"
)

func TestEvidenceMarksOnlyCellsOfExactlyOneRow(t *testing.T) {
	table := file{Name: "a.csv", content: []byte("id,date,kind,amount\nL-001,2026-09-01,rent,5\nL-002,2026-09-01,accrual,-48.00\n")}
	const question = "The accrual L-002 of 2026-09-01 is -48.00. Not L-0010."

	marked, rows := findEvidence(question, []file{table})

	got := strings.NewReplacer("<mark>", "[", "</mark>", "]").Replace(string(renderLiteral(question, marked)))
	if want := "The accrual [L-002] of 2026-09-01 is [-48.00]. Not L-0010."; got != want {
		t.Errorf("the marked question is %q, want %q", got, want)
	}
	if len(rows) != 1 || rows[0].Row != 3 {
		t.Errorf("the rows are %+v, want only row 3", rows)
	}
}
