// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"encoding/csv"
	"fmt"
	"slices"
	"strings"
)

// findingOrder is the order of the findings in Markdown and CSV.
var findingOrder = []Category{
	duplicate, transposed, difference, bankFee, missingInLedger, missingInBank,
	adjustment, unusual, approved, rejected, excluded,
}

// Summary returns the report in one line.
func (r *Report) Summary() string {
	ledger, bank := sumItems(r.Items)
	findings := r.itemsIn(duplicate, transposed, difference, bankFee, missingInLedger, missingInBank, unusual, rejected)
	summary := fmt.Sprintf("%s: %d of %d ledger entries matched, %d findings, which explain the gap of %s",
		r.Period, len(r.itemsIn(matched)), ledger.rows, len(findings), ledger.sum-bank.sum)

	for _, item := range r.itemsIn(approved, rejected) {
		summary += fmt.Sprintf("; adjustment %s %s", item.Entry.ID, item.Detail)
	}
	if len(r.Postings) > 0 {
		summary += "; " + formatCount(len(r.Postings), "posting") + " made"
	}
	if len(r.Revises) > 0 {
		summary += "; " + r.revisionNote()
	}

	return summary
}

// Markdown returns the human-readable report: the totals, the findings and the postings.
func (r *Report) Markdown() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Reconciliation of %s\n\n", r.Period)
	if len(r.Revises) > 0 {
		fmt.Fprintf(&b, "This document %s.\n\n", r.revisionNote())
	}

	ledger, bank := sumItems(r.Items)
	pairs, _ := sumItems(r.itemsIn(matched))
	writeTable(&b, ",Rows,Sum", [][]string{
		{"Ledger", fmt.Sprint(ledger.rows), ledger.sum.String()},
		{"Bank", fmt.Sprint(bank.rows), bank.sum.String()},
		{"Matched", fmt.Sprint(pairs.rows), pairs.sum.String()},
	})

	findings := r.itemRows(findingOrder...)
	for _, cells := range findings {
		cells[0] = strings.ReplaceAll(cells[0], "_", " ")
	}
	fmt.Fprintf(&b, "\n## Findings\n\nThey explain the gap of %s between ledger and bank.\n\n", ledger.sum-bank.sum)
	writeTable(&b, "Finding,Entry,Bank line,Date,Counterparty,Reference,Ledger,Bank,Difference,Note", findings)

	if len(r.Postings) > 0 {
		b.WriteString("\n## Posted to the ledger\n\n")
		writeTable(&b, "Row,Why,Date,Account,Reference,Description,Amount", r.postingRows())
	}

	return b.String()
}

// CSV returns the machine-readable report: the findings, then the matched pairs. The differences add up to the gap.
func (r *Report) CSV() string {
	rows := append(r.itemRows(findingOrder...), r.itemRows(matched)...)
	for _, cells := range rows {
		for i, cell := range cells {
			cells[i] = escapeFormula(cell)
		}
	}

	var b strings.Builder
	b.WriteString("category,entry_id,line_id,date,counterparty,reference,ledger_amount,bank_amount,difference,note\n")
	_ = csv.NewWriter(&b).WriteAll(rows) // a strings.Builder never fails

	return b.String()
}

func (r *Report) revisionNote() string {
	return fmt.Sprintf("revises the report of task %s: %s left out",
		strings.Join(r.Revises, ", "), formatCount(len(r.itemsIn(excluded)), "row"))
}

func (r *Report) postingRows() [][]string {
	var rows [][]string
	for _, p := range r.Postings {
		rows = append(rows, []string{p.RowID, p.Kind, p.Date, p.Account, p.Reference, p.Description, p.Amount.String()})
	}

	return rows
}

// itemRows returns a table row for each item in the categories, grouped by category.
func (r *Report) itemRows(categories ...Category) [][]string {
	var rows [][]string
	for _, category := range categories {
		for _, item := range r.itemsIn(category) {
			rows = append(rows, item.cells())
		}
	}

	return rows
}

func (i Item) cells() []string {
	row := i.row()
	ledger, bank := sumItems([]Item{i})

	return []string{
		string(i.Category),
		i.Entry.ID,
		i.Line.ID,
		row.Day(),
		row.Counterparty,
		row.Reference,
		formatAmount(i.Entry),
		formatAmount(i.Line),
		(ledger.sum - bank.sum).String(),
		i.note(),
	}
}

func (i Item) note() string {
	switch i.Category {
	case matched, transposed:
		return i.Detail
	case duplicate:
		return "repeats " + i.Detail
	case approved, rejected:
		return i.row().Description + "; " + i.Detail
	default:
		return i.row().Description
	}
}

func formatAmount(row Row) string {
	if row.isMissing() {
		return ""
	}

	return row.Amount.String()
}

func formatCount(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}

	return fmt.Sprintf("%d %s", n, noun)
}

// writeTable writes a Markdown table. The column names are comma-separated.
func writeTable(b *strings.Builder, columns string, rows [][]string) {
	header := strings.Split(columns, ",")
	writeRow(b, header)
	writeRow(b, slices.Repeat([]string{"---"}, len(header)))

	for _, row := range rows {
		writeRow(b, row)
	}
}

func writeRow(b *strings.Builder, cells []string) {
	for _, cell := range cells {
		b.WriteString("| " + markdownEscaper.Replace(cell) + " ")
	}
	b.WriteString("|\n")
}

// markdownEscaper keeps a caller's text from ending the table row or becoming markup.
var markdownEscaper = strings.NewReplacer(
	`\`, `\\`,
	`|`, `\|`,
	"`", "\\`",
	`*`, `\*`,
	`_`, `\_`,
	`[`, `\[`,
	`]`, `\]`,
	"<", `\<`,
	"\n", " ",
	"\r", " ",
)

// escapeFormula keeps a spreadsheet from evaluating a caller's text (CSV injection).
func escapeFormula(cell string) string {
	isFormula := strings.IndexAny(cell, "=+-@") == 0 && !amountPattern.MatchString(cell)
	if isFormula {
		return "'" + cell
	}

	return cell
}
