// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
)

// Summary returns the report in one line.
func (r *Report) Summary() string {
	ledger, bank := sumItems(r.Items)
	findings := r.selectItems(
		duplicate, transposed, difference, bankFee, missingInLedger, missingInBank, unusual, rejected)
	summary := fmt.Sprintf("%s: %d of %d ledger entries matched, %d findings, which explain the gap of %s",
		r.Period, len(r.selectItems(matched)), ledger.rows, len(findings), ledger.sum-bank.sum)
	for _, item := range r.selectItems(approved, rejected) {
		summary += fmt.Sprintf("; adjustment %s %s", item.Entry.ID, item.Detail)
	}
	if len(r.Postings) > 0 {
		summary += "; " + formatCount(len(r.Postings), "posting") + " made"
	}
	if len(r.Revises) > 0 {
		summary += "; " + r.describeRevision()
	}
	return summary
}

func (r *Report) describeRevision() string {
	return fmt.Sprintf("revises the report of task %s: %s left out",
		strings.Join(r.Revises, ", "), formatCount(len(r.selectItems(leftOut)), "row"))
}

func formatCount(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

func (r *Report) selectItems(categories ...Category) []Item {
	return slices.DeleteFunc(slices.Clone(r.Items), func(i Item) bool { return !slices.Contains(categories, i.Category) })
}

type total struct {
	rows int
	sum  Cents
}

func sumItems(items []Item) (ledger, bank total) {
	for _, item := range items {
		if item.Category != leftOut && item.Entry.ID != "" {
			ledger = total{ledger.rows + 1, ledger.sum + item.Entry.Amount}
		}
		if item.Category != leftOut && item.Line.ID != "" {
			bank = total{bank.rows + 1, bank.sum + item.Line.Amount}
		}
	}
	return ledger, bank
}

// sections are the tables of the Markdown report. Their order is also that of the CSV report.
var sections = []struct {
	title, columns string
	categories     []Category
}{
	{"Duplicate postings", "Entry,Repeats,Date,Counterparty,Reference,Amount", []Category{duplicate}},
	{"Different amounts", "Entry,Bank line,Counterparty,Reference,Ledger,Bank,Difference,Note",
		[]Category{transposed, difference}},
	{"Bank fees not posted", "Bank line,Date,Counterparty,Reference,Description,Amount", []Category{bankFee}},
	{"Missing in the ledger", "Bank line,Date,Counterparty,Reference,Description,Amount", []Category{missingInLedger}},
	{"Missing at the bank", "Entry,Date,Counterparty,Reference,Description,Amount", []Category{missingInBank}},
	{"Adjustments", "Entry,Date,Account,Reference,Description,Amount,Note", []Category{adjustment, unusual, approved}},
	{"Rejected adjustments", "Entry,Date,Account,Reference,Description,Amount,Note", []Category{rejected}},
	{"Left out", "Entry,Bank line,Date,Counterparty,Reference,Description,Amount", []Category{leftOut}},
}

// formatCells returns the item's cells in the comma-separated columns.
func (i Item) formatCells(columns string) []string {
	row := i.row()
	ledger, bank := sumItems([]Item{i})
	all := map[string]string{
		"Category": string(i.Category), "Entry": i.Entry.ID, "Bank line": i.Line.ID, "Date": row.Day(),
		"Account": row.Account, "Counterparty": row.Counterparty, "Reference": row.Reference,
		"Description": row.Description, "Amount": row.Amount.String(), "Difference": (ledger.sum - bank.sum).String(),
		"CSV note": row.Description,
	}
	if i.Entry.ID != "" {
		all["Ledger"] = i.Entry.Amount.String()
	}
	if i.Line.ID != "" {
		all["Bank"] = i.Line.Amount.String()
	}
	switch i.Category {
	case matched:
		all["CSV note"] = i.Detail
	case duplicate:
		all["Repeats"], all["CSV note"] = i.Detail, "repeats "+i.Detail
	case transposed:
		all["Note"], all["CSV note"] = "transposed digits", ""
	case unusual:
		all["Note"] = "unusual: needs approval"
	case approved, rejected:
		all["Note"], all["CSV note"] = "unusual: "+i.Detail, row.Description+"; "+i.Detail
	}
	var cells []string
	for column := range strings.SplitSeq(columns, ",") {
		cells = append(cells, all[column])
	}
	return cells
}

// Markdown returns the report for people: the totals, the findings and the postings.
func (r *Report) Markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Reconciliation of %s\n\n", r.Period)
	if len(r.Revises) > 0 {
		fmt.Fprintf(&b, "This document %s.\n\n", r.describeRevision())
	}
	ledger, bank := sumItems(r.Items)
	pairs, _ := sumItems(r.selectItems(matched))
	writeTable(&b, ",Rows,Sum", [][]string{
		{"Ledger", fmt.Sprint(ledger.rows), ledger.sum.String()},
		{"Bank", fmt.Sprint(bank.rows), bank.sum.String()},
		{"Matched", fmt.Sprint(pairs.rows), pairs.sum.String()},
	})
	fmt.Fprintf(&b, "\nLedger less bank: %s. The findings below explain %[1]s of it, so nothing is left open.\n",
		ledger.sum-bank.sum)
	for _, section := range sections {
		var rows [][]string
		for _, item := range r.selectItems(section.categories...) {
			rows = append(rows, item.formatCells(section.columns))
		}
		writeSection(&b, section.title, section.columns, rows)
	}
	var rows [][]string
	for _, p := range r.Postings {
		rows = append(rows, []string{p.About, p.Kind, p.Date, p.Account, p.Reference, p.Description, p.Amount.String()})
	}
	writeSection(&b, "Posted to the ledger", "Row,Why,Date,Account,Reference,Description,Amount", rows)
	return b.String()
}

func writeSection(b *strings.Builder, title, columns string, rows [][]string) {
	if len(rows) > 0 {
		fmt.Fprintf(b, "\n## %s (%d)\n\n", title, len(rows))
		writeTable(b, columns, rows)
	}
}

// cellEscaper keeps a caller's text from ending the row or becoming markup.
var cellEscaper = strings.NewReplacer(
	`\`, `\\`, `|`, `\|`, "`", "\\`", `*`, `\*`, `_`, `\_`, `[`, `\[`, `]`, `\]`, "<", `\<`, "\n", " ", "\r", " ")

func writeTable(b *strings.Builder, columns string, rows [][]string) {
	header := strings.Split(columns, ",")
	for _, row := range append([][]string{header, slices.Repeat([]string{"---"}, len(header))}, rows...) {
		for _, cell := range row {
			b.WriteString("| " + cellEscaper.Replace(cell) + " ")
		}
		b.WriteString("|\n")
	}
}

// CSV returns the report for programs: the findings, then the matched pairs. The differences add up to the gap.
func (r *Report) CSV() string {
	var items []Item
	for _, section := range sections {
		items = append(items, r.selectItems(section.categories...)...)
	}
	var rows [][]string
	for _, item := range append(items, r.selectItems(matched)...) {
		cells := item.formatCells("Category,Entry,Bank line,Date,Counterparty,Reference,Ledger,Bank,Difference,CSV note")
		for i, cell := range cells {
			if strings.IndexAny(cell, "=+-@") == 0 && !amountPattern.MatchString(cell) {
				cells[i] = "'" + cell // a spreadsheet would run it as a formula
			}
		}
		rows = append(rows, cells)
	}
	var b strings.Builder
	b.WriteString("category,entry_id,line_id,date,counterparty,reference,ledger_amount,bank_amount,difference,note\n")
	_ = csv.NewWriter(&b).WriteAll(rows) // a strings.Builder never fails
	return b.String()
}
