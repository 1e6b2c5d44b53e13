// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func TestSampleReportMatchesGoldenFiles(t *testing.T) {
	report := reconcileSample(t)
	report.Postings = report.PlanPostings(nil)

	files := map[string]string{
		"report.md":   report.Markdown(),
		"report.csv":  report.CSV(),
		"summary.txt": report.Summary() + "\n",
	}
	for name, got := range files {
		t.Run(name, func(t *testing.T) {
			path := "testdata/" + name
			if *update {
				if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}

			if diff := cmp.Diff(readFile(t, path), got); diff != "" {
				t.Errorf("%s changed; run the test with -update to accept it (-want, +got):\n%s", path, diff)
			}
		})
	}
}

func TestReconcileExplainsEveryRow(t *testing.T) {
	tests := map[string]struct {
		// ledger and bank are the input of makeTable.
		ledger string
		bank   string
		// want has the category of each item, with the ids of its ledger entry and its bank line.
		want []string
	}{
		"empty tables have no items": {},
		"the same reference matches however far apart the dates are": {
			ledger: "01,A,INV-1,1.00,",
			bank:   "30,B,inv 1,1.00,",
			want:   []string{"matched:L1B1"},
		},
		"the nearest of two lines matches": {
			ledger: "10,A,R,1.00,",
			bank:   "01,A,R,1.00,;11,A,R,1.00,",
			want:   []string{"missing_in_ledger:B1", "matched:L1B2"},
		},
		"a line without a reference matches inside the window": {
			ledger: "01,A,R,1.00,",
			bank:   "04,B,,1.00,",
			want:   []string{"matched:L1B1"},
		},
		"a line without a reference doesn't match outside the window": {
			ledger: "01,A,R,1.00,",
			bank:   "05,A,,1.00,",
			want:   []string{"missing_in_bank:L1", "missing_in_ledger:B1"},
		},
		"contradicting references don't match": {
			ledger: "01,A,R,1.00,",
			bank:   "02,B,S,1.00,",
			want:   []string{"missing_in_bank:L1", "missing_in_ledger:B1"},
		},
		"the counterparty outweighs the date": {
			ledger: "01,A,,1.00,",
			bank:   "02,B,,1.00,;03,A,,1.00,",
			want:   []string{"matched:L1B2", "missing_in_ledger:B1"},
		},
		"an entry that is posted twice and paid once is a duplicate": {
			ledger: "01,A,R,1.00,;03,A,R,1.00,",
			bank:   "01,A,R,1.00,",
			want:   []string{"matched:L1B1", "duplicate:L2"},
		},
		"an entry that is posted twice and paid twice matches twice": {
			ledger: "01,A,R,1.00,;03,A,R,1.00,",
			bank:   "01,A,R,1.00,;03,A,R,1.00,",
			want:   []string{"matched:L1B1", "matched:L2B2"},
		},
		"a standing order is no duplicate": {
			ledger: "01,A,R,1.00,;15,A,R,1.00,",
			bank:   "01,A,R,1.00,",
			want:   []string{"matched:L1B1", "missing_in_bank:L2"},
		},
		"transposed digits are recognized": {
			ledger: "01,A,R,-1423.50,",
			bank:   "02,A,,-1243.50,",
			want:   []string{"transposed:L1B1"},
		},
		"opposite signs are no transposition": {
			ledger: "01,A,R,0.12,",
			bank:   "02,A,R,-0.21,",
			want:   []string{"difference:L1B1"},
		},
		"only charges are fees": {
			bank: "01,A,,-1.00,Card fee;02,A,,-1.00,Coffee;03,A,,1.00,fee refund",
			want: []string{"bank_fee:B1", "missing_in_ledger:B2", "missing_in_ledger:B3"},
		},
		"an adjustment is unusual from the limit on": {
			ledger: "01,,,-10000.00,adjustment;02,,,9999.99,adjustment",
			want:   []string{"unusual_adjustment:L1", "adjustment:L2"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			report := mustReconcile(t, makeTable(tc.ledger), makeTable(tc.bank))

			var got []string
			for _, item := range report.Items {
				got = append(got, string(item.Category)+":"+item.Entry.ID+item.Line.ID)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("items (-want, +got):\n%s", diff)
			}
		})
	}
}

func TestUnreadableTableNamesTheProblem(t *testing.T) {
	tests := map[string]struct {
		ledger  string
		wantErr string
	}{
		"a column is missing": {
			wantErr: "ledger: no column entry_id",
		},
		"a date doesn't exist": {
			ledger:  makeTable("31,A,R,1.00,"),
			wantErr: "row 2: date",
		},
		"an amount has three decimals": {
			ledger:  makeTable("01,A,R,1.00,;01,A,R,1.000,"),
			wantErr: "row 3: amount",
		},
		"two rows have the same id": {
			ledger:  strings.ReplaceAll(makeTable("01,A,R,1.00,;01,A,R,1.00,"), "L2", "L1"),
			wantErr: "not unique",
		},
		"a row has too many fields": {
			ledger:  makeTable("01,A,R,1,00,"),
			wantErr: "wrong number of fields",
		},
		"the table has too many rows": {
			ledger:  makeTable(strings.Repeat("01,A,R,1.00,;", maxRows+1)),
			wantErr: "more than 5000 rows",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := Reconcile(tc.ledger, makeTable(""))

			if err == nil || !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("got the error %v, want %q", err, tc.wantErr)
			}
		})
	}
}

func TestPostingsCloseTheGapAfterRejection(t *testing.T) {
	report := reconcileSample(t)
	report.ApplyDecisions(map[string]Decision{"L-0274": {By: "Ada"}})

	ledger, bank := sumItems(report.Items)
	for _, posting := range report.PlanPostings(nil) {
		ledger.sum += posting.Amount
	}

	if ledger.sum != bank.sum {
		t.Errorf("the ledger has %s after the postings, want the bank's %s", ledger.sum, bank.sum)
	}
}

func TestCSVReportEscapesFormulas(t *testing.T) {
	report := mustReconcile(t, makeTable("01,=SUM(1),-2+3,-1.00,a|[b](c)<img>"), makeTable(""))

	const want = ",'=SUM(1),'-2+3,-1.00,"
	if got := report.CSV(); !strings.Contains(got, want) {
		t.Errorf("the CSV lacks %s:\n%s", want, got)
	}
}

func TestMarkdownReportEscapesMarkup(t *testing.T) {
	report := mustReconcile(t, makeTable("01,=SUM(1),-2+3,-1.00,a|[b](c)<img>"), makeTable(""))

	const want = `a\|\[b\](c)\<img>`
	if got := report.Markdown(); !strings.Contains(got, want) {
		t.Errorf("the Markdown lacks %s:\n%s", want, got)
	}
}

func reconcileSample(t *testing.T) *Report {
	t.Helper()
	return mustReconcile(t, readFile(t, "../../config/samples/data/ledger.csv"), readFile(t, "../../config/samples/data/bank.csv"))
}

func mustReconcile(t *testing.T, ledger, bank string) *Report {
	t.Helper()
	report, err := Reconcile(ledger, bank)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// makeTable expands rows of the form "day,counterparty,reference,amount,kind", separated by semicolons.
// The result serves as a ledger and as a bank statement, whose description is the kind.
func makeTable(rows string) string {
	table := "entry_id,line_id,account,date,counterparty,reference,amount,kind,description\n"
	for i, row := range strings.FieldsFunc(rows, func(r rune) bool { return r == ';' }) {
		description := row[strings.LastIndex(row, ",")+1:]
		table += fmt.Sprintf("L%d,B%[1]d,3300,2026-09-%s,%s\n", i+1, row, description)
	}
	return table
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
