// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package finance reconciles a month's ledger with the bank statement. It is the demo agent's business logic: it does
// no I/O and knows nothing about A2A. Package server turns it into an agent.
package finance

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cents is an amount of money in hundredths. Money that leaves the account is negative.
type Cents int64

// String formats the amount as -1234.50.
func (c Cents) String() string {
	if c < 0 {
		return "-" + (-c).String()
	}
	return fmt.Sprintf("%d.%02d", int64(c)/100, int64(c)%100)
}

// Row is an entry of the ledger or a line of the bank statement. Only entries have an Account and a Kind.
type Row struct {
	ID           string
	Date         time.Time
	Account      string
	Counterparty string
	Reference    string
	Description  string
	Kind         string
	Amount       Cents
}

// Day formats the date as 2026-09-30.
func (r Row) Day() string { return r.Date.Format(time.DateOnly) }

func compareRows(a, b Row) int { return cmp.Or(a.Date.Compare(b.Date), cmp.Compare(a.ID, b.ID)) }

// maxRows limits a table, because matching takes quadratic time.
const maxRows = 5_000

var (
	// The required columns, the id first. A table may order them differently and have more.
	ledgerColumns = []string{"entry_id", "date", "account", "counterparty", "reference", "description", "kind", "amount"}
	bankColumns   = []string{"line_id", "date", "counterparty", "reference", "description", "amount"}

	// amountPattern limits the digits, so that the sum of a table can't overflow.
	amountPattern = regexp.MustCompile(`^-?\d{1,12}\.\d\d$`)
)

// parseTable reads a CSV table and sorts it by date and id. Errors count the header as row 1.
func parseTable(text string, columns []string) ([]Row, error) {
	records, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(text, "\ufeff"))).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(records) > maxRows+1 {
		return nil, fmt.Errorf("more than %d rows: send a shorter period", maxRows)
	}
	for _, column := range columns {
		if len(records) == 0 || !slices.Contains(records[0], column) {
			return nil, fmt.Errorf("no column %s: want %s", column, strings.Join(columns, ","))
		}
	}
	var rows []Row
	ids := map[string]bool{}
	for n, record := range records[1:] {
		cells := map[string]string{}
		for i, column := range records[0] {
			cells[column] = strings.TrimSpace(record[i])
		}
		id := cells[columns[0]]
		date, dateErr := time.Parse(time.DateOnly, cells["date"])
		amount, amountErr := strconv.ParseInt(strings.Replace(cells["amount"], ".", "", 1), 10, 64)
		switch {
		case id == "" || ids[id]:
			return nil, fmt.Errorf("row %d: %s %q is empty or not unique", n+2, columns[0], id)
		case dateErr != nil:
			return nil, fmt.Errorf("row %d: date %q is not in the form 2026-09-30", n+2, cells["date"])
		case amountErr != nil || !amountPattern.MatchString(cells["amount"]):
			return nil, fmt.Errorf("row %d: amount %q is not in the form -1234.50", n+2, cells["amount"])
		}
		ids[id] = true
		rows = append(rows, Row{
			ID: id, Date: date, Account: cells["account"], Counterparty: cells["counterparty"],
			Reference: cells["reference"], Description: cells["description"], Kind: cells["kind"], Amount: Cents(amount),
		})
	}
	slices.SortFunc(rows, compareRows)
	return rows, nil
}
