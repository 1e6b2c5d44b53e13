// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var update = flag.Bool("update", false, "write the tables in docs/contributing from what the tests see")

// matrix collects the outcome of each flow for each column.
type matrix struct {
	mu    sync.Mutex
	cells map[[2]string]string
}

var results = &matrix{cells: map[[2]string]string{}}

func (m *matrix) add(flow, column, outcome string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cells[[2]string{flow, column}] = outcome
}

// compare checks a table in a page of docs/ against the outcomes, or with -update writes the table if the test has passed.
// The table has size cells. If some didn't run, because -run excludes them or an agent is missing, it compares nothing.
func (m *matrix) compare(t *testing.T, page string, size int, render func() string) {
	t.Helper()
	if ran := len(m.cells); ran < size {
		if *update {
			t.Errorf("%d of %d cells ran: the table is not written", ran, size)
		}
		t.Skipf("%d of %d cells ran: the table of docs/%s is not compared", ran, size, page)
	}
	tableBegin, tableEnd := "<!-- begin: written by make interop -->\n", "<!-- end -->\n"
	path := filepath.Join(harness.Root(t), "docs", page)
	doc, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(doc), tableBegin)
	written, after, ended := strings.Cut(rest, tableEnd)
	table := render()
	switch {
	case !found || !ended:
		t.Fatalf("%s has no place for the table", path)
	case *update && t.Failed():
		t.Error("the table is not written")
	case *update:
		if err := os.WriteFile(path, []byte(before+tableBegin+table+tableEnd+after), 0o600); err != nil {
			t.Fatal(err)
		}
	case written != table:
		t.Errorf("the table of docs/%s is not what was seen; write it with -update. Seen:\n%s", page, table)
	}
}

// table is what came of the flows in Markdown, in the order in which they are declared. What can't be as elsewhere has the
// number of its reason, which is listed below.
func (m *matrix) table() string {
	var out strings.Builder
	out.WriteString("| |")
	for _, c := range columns {
		out.WriteString(" " + c.name + " |")
	}
	out.WriteString("\n|---|" + strings.Repeat("---|", len(columns)) + "\n")
	var reasons []string
	for _, f := range flows {
		out.WriteString("| " + f.name + " |")
		for _, c := range columns {
			cell := m.cells[[2]string{f.name, c.name}]
			if e, differs := f.findException(c); differs {
				cell += fmt.Sprintf(" (%d)", number(&reasons, e.why))
			}
			out.WriteString(" " + cell + " |")
		}
		out.WriteString("\n")
	}
	for i, why := range reasons {
		fmt.Fprintf(&out, "\n%d. %s", i+1, why)
	}
	out.WriteString("\n")
	return out.String()
}

// number returns the number of a footnote, and adds the footnote if it is new.
func number(reasons *[]string, why string) int {
	i := slices.Index(*reasons, why)
	if i < 0 {
		i = len(*reasons)
		*reasons = append(*reasons, why)
	}
	return i + 1
}
