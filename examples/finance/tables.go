// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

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

const (
	// maxRows limits the size of a table, because matching takes quadratic time.
	maxRows = 5_000

	byteOrderMark = "\ufeff"
)

var (
	// The required columns, starting with the ID. A table may order them differently and have additional ones.
	ledgerColumns = []string{"entry_id", "date", "account", "counterparty", "reference", "description", "kind", "amount"}
	bankColumns   = []string{"line_id", "date", "counterparty", "reference", "description", "amount"}

	// amountPattern limits the number of digits, so that the sum of a table can't overflow.
	amountPattern = regexp.MustCompile(`^-?\d{1,12}\.\d\d$`)
)

// Cents is an amount of money in hundredths. Money that leaves the account is negative.
type Cents int64

// String formats the amount as -1234.50.
func (c Cents) String() string {
	if c < 0 {
		return "-" + c.abs().String()
	}

	return fmt.Sprintf("%d.%02d", int64(c)/100, int64(c)%100)
}

func (c Cents) abs() Cents { return max(c, -c) }

// Row is a ledger entry or a line of the bank statement. Only ledger entries have an Account and a Kind.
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

// isMissing reports whether r is the missing side of an Item.
func (r Row) isMissing() bool { return r.ID == "" }

// hasKey reports whether key is the row's normalized ID or reference.
func (r Row) hasKey(key string) bool {
	if key == "" {
		return false
	}

	return key == normalize(r.ID) || key == normalize(r.Reference)
}

func compareRows(a, b Row) int {
	return cmp.Or(a.Date.Compare(b.Date), cmp.Compare(a.ID, b.ID))
}

// parseTable parses a CSV table and sorts it by date and ID.
func parseTable(text string, columns []string) ([]Row, error) {
	header, records, err := readCSV(text, columns)
	if err != nil {
		return nil, err
	}

	var rows []Row
	idColumn := columns[0]
	seen := map[string]bool{}

	for i, record := range records {
		number := i + 2 // as in a spreadsheet, the header is row 1
		cells := cellsByColumn(header, record)

		id := cells[idColumn]
		if id == "" || seen[id] {
			return nil, fmt.Errorf("row %d: %s %q is empty or not unique", number, idColumn, id)
		}
		seen[id] = true

		row, err := parseRow(id, cells)
		if err != nil {
			return nil, fmt.Errorf("row %d: %w", number, err)
		}
		rows = append(rows, row)
	}

	slices.SortFunc(rows, compareRows)

	return rows, nil
}

// readCSV splits a table into its header and its records, and validates its size and columns.
func readCSV(text string, required []string) (header []string, records [][]string, err error) {
	text = strings.TrimPrefix(text, byteOrderMark)
	records, err = csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		return nil, nil, err
	}

	if len(records) > 0 {
		header = records[0]
		records = records[1:]
	}

	if len(records) > maxRows {
		return nil, nil, fmt.Errorf("more than %d rows: send a shorter period", maxRows)
	}
	for _, column := range required {
		if !slices.Contains(header, column) {
			return nil, nil, fmt.Errorf("no column %s: want %s", column, strings.Join(required, ","))
		}
	}

	return header, records, nil
}

func cellsByColumn(header, record []string) map[string]string {
	cells := map[string]string{}
	for i, column := range header {
		cells[column] = strings.TrimSpace(record[i])
	}

	return cells
}

func parseRow(id string, cells map[string]string) (Row, error) {
	date, err := time.Parse(time.DateOnly, cells["date"])
	if err != nil {
		return Row{}, fmt.Errorf("date %q is not in the form 2026-09-30", cells["date"])
	}

	amount, err := strconv.ParseInt(strings.Replace(cells["amount"], ".", "", 1), 10, 64)
	if err != nil || !amountPattern.MatchString(cells["amount"]) {
		return Row{}, fmt.Errorf("amount %q is not in the form -1234.50", cells["amount"])
	}

	return Row{
		ID:           id,
		Date:         date,
		Account:      cells["account"],
		Counterparty: cells["counterparty"],
		Reference:    cells["reference"],
		Description:  cells["description"],
		Kind:         cells["kind"],
		Amount:       Cents(amount),
	}, nil
}
