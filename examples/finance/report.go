// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Report is the result of a reconciliation.
type Report struct {
	// Period is the month of the ledger's median entry, such as 2026-09.
	Period string
	// Items contains every row of both tables exactly once, sorted by date and ID.
	Items []Item
	// Postings are the corrections that the agent posted.
	Postings []Posting
	// Revises lists the tasks whose reports this one replaces.
	Revises []string
}

// Item is a ledger entry, a bank line or a pair of them. The missing side is the zero Row.
type Item struct {
	Category Category
	Entry    Row `json:",omitzero"`
	Line     Row `json:",omitzero"`
	// Detail is how a pair was matched, which entry a duplicate repeats, or who decided on an adjustment.
	Detail string
}

// row returns the ledger entry if there is one, and otherwise the bank line.
func (i Item) row() Row { return cmp.Or(i.Entry, i.Line) }

// Category is what the reconciliation found out about an item.
type Category string

const (
	duplicate       Category = "duplicate"
	transposed      Category = "transposed"
	difference      Category = "difference"
	bankFee         Category = "bank_fee"
	missingInLedger Category = "missing_in_ledger"
	missingInBank   Category = "missing_in_bank"
	adjustment      Category = "adjustment"
	unusual         Category = "unusual_adjustment"
	approved        Category = "approved_adjustment"
	rejected        Category = "rejected_adjustment"
	excluded        Category = "left_out"
	matched         Category = "matched"
)

// categoryGroups are the groups that Exclude accepts, by their normalized singular name.
var categoryGroups = map[string][]Category{
	"ADJUSTMENT": {adjustment, unusual},
	"BANKFEE":    {bankFee},
	"FEE":        {bankFee},
}

// Exclude removes items from all totals and findings. The name is "adjustments", "bank fees", or a row's ID or
// reference. It returns an error if no row has that ID or reference.
func (r *Report) Exclude(name string) error {
	key := normalize(name)
	group, found := categoryGroups[strings.TrimSuffix(key, "S")]

	for i, item := range r.Items {
		if slices.Contains(group, item.Category) || item.Entry.hasKey(key) || item.Line.hasKey(key) {
			r.Items[i].Category = excluded
			found = true
		}
	}
	if !found {
		return fmt.Errorf("no row has the id or the reference %q", name)
	}

	return nil
}

// Decision is an approver's verdict on an unusual adjustment.
type Decision struct {
	Approved bool
	// By is the approver's name.
	By string
}

// ApplyDecisions approves or rejects unusual adjustments, by entry ID. It returns those that still need a decision.
func (r *Report) ApplyDecisions(decisions map[string]Decision) (undecided []Row) {
	for i := range r.Items {
		item := &r.Items[i]
		if item.Category != unusual {
			continue
		}

		decision, ok := decisions[item.Entry.ID]
		if !ok {
			undecided = append(undecided, item.Entry)
			continue
		}

		if decision.Approved {
			item.Category = approved
			item.Detail = "approved by " + decision.By
		} else {
			item.Category = rejected
			item.Detail = "rejected by " + decision.By
		}
	}

	return undecided
}

func (r *Report) itemsIn(categories ...Category) []Item {
	var items []Item
	for _, item := range r.Items {
		if slices.Contains(categories, item.Category) {
			items = append(items, item)
		}
	}

	return items
}

// sumItems returns the totals of both sides, without the excluded items.
func sumItems(items []Item) (ledger, bank total) {
	for _, item := range items {
		if item.Category != excluded {
			ledger.add(item.Entry)
			bank.add(item.Line)
		}
	}

	return ledger, bank
}

type total struct {
	rows int
	sum  Cents
}

func (t *total) add(row Row) {
	if row.isMissing() {
		return
	}

	t.rows++
	t.sum += row.Amount
}
