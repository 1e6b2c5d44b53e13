// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the golden files")

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func mustReconcile(t *testing.T, ledger, bank string) *Report {
	t.Helper()
	report, err := Reconcile(ledger, bank)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func reconcileSample(t *testing.T) *Report {
	t.Helper()
	return mustReconcile(t, readFile(t, "../../config/samples/data/ledger.csv"), readFile(t, "../../config/samples/data/bank.csv"))
}

// makeTable expands rows of the form "day,counterparty,reference,amount,kind", separated by semicolons.
func makeTable(rows string) string {
	table := "entry_id,line_id,account,date,counterparty,reference,amount,kind,description\n"
	for i, row := range strings.FieldsFunc(rows, func(r rune) bool { return r == ';' }) {
		table += fmt.Sprintf("L%d,B%[1]d,3300,2026-09-%s%s\n", i+1, row, row[strings.LastIndex(row, ","):])
	}
	return table
}

func TestSampleReportMatchesGoldenFiles(t *testing.T) {
	r := reconcileSample(t)
	r.Postings = r.PlanPostings(nil)
	for name, got := range map[string]string{"report.md": r.Markdown(), "report.csv": r.CSV(), "summary.txt": r.Summary() + "\n"} {
		if *update {
			if err := os.WriteFile("testdata/"+name, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got != readFile(t, "testdata/"+name) {
			t.Errorf("%s changed; run the test with -update and review the difference", name)
		}
	}
}

func TestReconcileExplainsEveryRow(t *testing.T) {
	for _, test := range []struct{ name, ledger, bank, want string }{
		{"empty tables", "", "", ""},
		{"same reference far apart", "01,A,INV-1,1.00,", "30,B,inv 1,1.00,", "matched:L1B1"},
		{"nearest of two lines", "10,A,R,1.00,", "01,A,R,1.00,;11,A,R,1.00,", "missing_in_ledger:B1 matched:L1B2"},
		{"no reference inside the window", "01,A,R,1.00,", "04,B,,1.00,", "matched:L1B1"},
		{"no reference outside the window", "01,A,R,1.00,", "05,A,,1.00,", "missing_in_bank:L1 missing_in_ledger:B1"},
		{"contradicting references", "01,A,R,1.00,", "02,B,S,1.00,", "missing_in_bank:L1 missing_in_ledger:B1"},
		{"counterparty outweighs date", "01,A,,1.00,", "02,B,,1.00,;03,A,,1.00,", "matched:L1B2 missing_in_ledger:B1"},
		{"posted twice and paid once", "01,A,R,1.00,;03,A,R,1.00,", "01,A,R,1.00,", "matched:L1B1 duplicate:L2"},
		{"posted twice and paid twice", "01,A,R,1.00,;03,A,R,1.00,", "01,A,R,1.00,;03,A,R,1.00,", "matched:L1B1 matched:L2B2"},
		{"standing order", "01,A,R,1.00,;15,A,R,1.00,", "01,A,R,1.00,", "matched:L1B1 missing_in_bank:L2"},
		{"transposed digits", "01,A,R,-1423.50,", "02,A,,-1243.50,", "transposed:L1B1"},
		{"opposite signs", "01,A,R,0.12,", "02,A,R,-0.21,", "difference:L1B1"},
		{
			"only charges are fees",
			"",
			"01,A,,-1.00,Card fee;02,A,,-1.00,Coffee;03,A,,1.00,fee refund",
			"bank_fee:B1 missing_in_ledger:B2 missing_in_ledger:B3",
		},
		{"adjustments around the limit", "01,,,-10000.00,adjustment;02,,,9999.99,adjustment", "", "unusual_adjustment:L1 adjustment:L2"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var got []string
			for _, item := range mustReconcile(t, makeTable(test.ledger), makeTable(test.bank)).Items {
				got = append(got, string(item.Category)+":"+item.Entry.ID+item.Line.ID)
			}
			if strings.Join(got, " ") != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}

func TestUnreadableTableNamesTheProblem(t *testing.T) {
	for want, ledger := range map[string]string{
		"ledger: no column entry_id": "",
		"row 2: date":                makeTable("31,A,R,1.00,"),
		"row 3: amount":              makeTable("01,A,R,1.00,;01,A,R,1.000,"),
		"not unique":                 strings.ReplaceAll(makeTable("01,A,R,1.00,;01,A,R,1.00,"), "L2", "L1"),
		"wrong number of fields":     makeTable("01,A,R,1,00,"),
		"more than 5000 rows":        makeTable(strings.Repeat("01,A,R,1.00,;", maxRows+1)),
	} {
		if _, err := Reconcile(ledger, makeTable("")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPostingsCloseTheGapAfterRejection(t *testing.T) {
	r := reconcileSample(t)
	r.ApplyDecisions(map[string]Decision{"L-0274": {By: "Ada"}})
	ledger, bank := sumItems(r.Items)
	for _, p := range r.PlanPostings(nil) {
		ledger.sum += p.Amount
	}
	if ledger.sum != bank.sum {
		t.Errorf("the ledger has %s, the bank %s", ledger.sum, bank.sum)
	}
}

func TestReportEscapesFormulasAndMarkup(t *testing.T) {
	r := mustReconcile(t, makeTable("01,=SUM(1),-2+3,-1.00,a|[b](c)<img>"), makeTable(""))
	if got := r.CSV(); !strings.Contains(got, ",'=SUM(1),'-2+3,-1.00,") {
		t.Error(got)
	}
	if got := r.Markdown(); !strings.Contains(got, `a\|\[b\](c)\<img>`) {
		t.Error(got)
	}
}
