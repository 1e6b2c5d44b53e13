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

// findingOrder is the order of the rows in both reports.
var findingOrder = []Category{
	duplicate, transposed, difference, bankFee, missingInLedger, missingInBank,
	adjustment, unusual, approved, rejected, leftOut,
}

// formatItems returns a row for each item in the categories.
func (r *Report) formatItems(categories ...Category) (rows [][]string) {
	for _, category := range categories {
		for _, item := range r.selectItems(category) {
			row := item.row()
			ledger, bank := sumItems([]Item{item})
			rows = append(rows, []string{
				string(category), item.Entry.ID, item.Line.ID, row.Day(), row.Counterparty, row.Reference,
				formatAmount(item.Entry), formatAmount(item.Line), (ledger.sum - bank.sum).String(), item.note(),
			})
		}
	}
	return rows
}

// formatAmount returns "" for the missing side of an item.
func formatAmount(row Row) string {
	if row.ID == "" {
		return ""
	}
	return row.Amount.String()
}

func (i Item) note() string {
	switch i.Category {
	case matched, transposed:
		return i.Detail
	case duplicate:
		return "repeats " + i.Detail
	case approved, rejected:
		return i.row().Description + "; " + i.Detail
	}
	return i.row().Description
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
	fmt.Fprintf(&b, "\n## Findings\n\nThey explain the gap of %s between ledger and bank.\n\n", ledger.sum-bank.sum)
	findings := r.formatItems(findingOrder...)
	for _, cells := range findings {
		cells[0] = strings.ReplaceAll(cells[0], "_", " ")
	}
	writeTable(&b, "Finding,Entry,Bank line,Date,Counterparty,Reference,Ledger,Bank,Difference,Note", findings)
	var rows [][]string
	for _, p := range r.Postings {
		rows = append(rows, []string{p.About, p.Kind, p.Date, p.Account, p.Reference, p.Description, p.Amount.String()})
	}
	if rows != nil {
		b.WriteString("\n## Posted to the ledger\n\n")
		writeTable(&b, "Row,Why,Date,Account,Reference,Description,Amount", rows)
	}
	return b.String()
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
	rows := append(r.formatItems(findingOrder...), r.formatItems(matched)...)
	for _, cells := range rows {
		for i, cell := range cells {
			if strings.IndexAny(cell, "=+-@") == 0 && !amountPattern.MatchString(cell) {
				cells[i] = "'" + cell // a spreadsheet would run it as a formula
			}
		}
	}
	var b strings.Builder
	b.WriteString("category,entry_id,line_id,date,counterparty,reference,ledger_amount,bank_amount,difference,note\n")
	_ = csv.NewWriter(&b).WriteAll(rows) // a strings.Builder never fails
	return b.String()
}
