// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package finance reconciles a month's ledger with the bank statement. It is the demo agent's business logic: it does
// no I/O and knows nothing about A2A. Package server turns it into an agent.
package finance

import (
	"fmt"
	"regexp"
	"slices"
)

// approvalLimit is the absolute amount at or above which an adjustment is unusual.
const approvalLimit = Cents(10_000_00)

var feePattern = regexp.MustCompile(`(?i)\b(fees?|charges?|commission)\b`)

// Reconcile categorizes every row of two CSV tables. If a table is invalid, the error names the table and the row.
func Reconcile(ledger, bank string) (*Report, error) {
	entries, err := parseTable(ledger, ledgerColumns)
	if err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}

	lines, err := parseTable(bank, bankColumns)
	if err != nil {
		return nil, fmt.Errorf("bank statement: %w", err)
	}

	report := &Report{Items: categorize(entries, lines)}
	if len(entries) > 0 {
		report.Period = entries[len(entries)/2].Date.Format("2006-01")
	}

	return report, nil
}

// categorize applies the strongest rules first, so that a weak match never takes a row from a strong one.
func categorize(entries, lines []Row) []Item {
	m := &matcher{entries: newCandidates(entries), lines: newCandidates(lines)}
	m.takeAdjustments()
	payments := slices.Clone(m.entries)

	m.takePairs(matched, "reference", matchesByReference)
	m.takeDuplicates(payments)
	m.takePairs(matched, "date and amount", matchesByCounterparty)
	m.takePairs(matched, "date and amount", matchesWithoutReference)
	m.takePairs(transposed, "", matchesTransposed)
	m.takePairs(difference, "", sameReference)
	m.takeUnmatched()

	slices.SortStableFunc(m.items, func(a, b Item) int { return compareRows(a.row(), b.row()) })

	return m.items
}

// matcher holds a reconciliation in progress. Each take method moves rows from entries and lines to items.
type matcher struct {
	entries []*candidate
	lines   []*candidate
	items   []Item
}

// takeAdjustments takes the entries that move no money, and therefore have no bank line.
func (m *matcher) takeAdjustments() {
	var remaining []*candidate
	for _, entry := range m.entries {
		if entry.Kind != "adjustment" {
			remaining = append(remaining, entry)
			continue
		}

		category := adjustment
		if entry.Amount.abs() >= approvalLimit {
			category = unusual
		}
		m.items = append(m.items, Item{Category: category, Entry: entry.Row})
	}

	m.entries = remaining
}

// takePairs pairs each entry with the matching line that is closest in date.
func (m *matcher) takePairs(category Category, detail string, matches matchRule) {
	var remaining []*candidate
	for _, entry := range m.entries {
		i := m.closestLine(entry, matches)
		if i < 0 {
			remaining = append(remaining, entry)
			continue
		}

		m.items = append(m.items, Item{Category: category, Entry: entry.Row, Line: m.lines[i].Row, Detail: detail})
		m.lines = slices.Delete(m.lines, i, i+1)
	}

	m.entries = remaining
}

// closestLine returns an index into m.lines, or -1 if no line matches.
func (m *matcher) closestLine(entry *candidate, matches matchRule) int {
	closest := -1
	for i, line := range m.lines {
		if !matches(entry, line) {
			continue
		}
		if closest < 0 || timeBetween(entry, line) < timeBetween(entry, m.lines[closest]) {
			closest = i
		}
	}

	return closest
}

// takeDuplicates takes the entries that repeat an earlier payment.
func (m *matcher) takeDuplicates(payments []*candidate) {
	var remaining []*candidate
	for _, entry := range m.entries {
		earlier := payments[:slices.Index(payments, entry)]
		i := slices.IndexFunc(earlier, func(payment *candidate) bool { return isDuplicate(entry, payment) })
		if i < 0 {
			remaining = append(remaining, entry)
			continue
		}

		m.items = append(m.items, Item{Category: duplicate, Entry: entry.Row, Detail: earlier[i].ID})
	}

	m.entries = remaining
}

// takeUnmatched takes all remaining rows.
func (m *matcher) takeUnmatched() {
	for _, entry := range m.entries {
		m.items = append(m.items, Item{Category: missingInBank, Entry: entry.Row})
	}
	m.entries = nil

	for _, line := range m.lines {
		category := missingInLedger
		if line.Amount < 0 && feePattern.MatchString(line.Description) {
			category = bankFee
		}
		m.items = append(m.items, Item{Category: category, Line: line.Row})
	}
	m.lines = nil
}
