// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

const (
	// window is how far apart the dates of two rows may be if no reference connects them.
	window = 3 * 24 * time.Hour
	// approvalLimit is the smallest adjustment that is unusual, whatever its sign.
	approvalLimit = Cents(10_000_00)
)

// Category says how a reconciliation explains a row.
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
	leftOut         Category = "left_out"
	matched         Category = "matched"
)

// Item is a ledger entry, a bank line or a pair of them. The missing side is zero.
type Item struct {
	Category Category
	Entry    Row `json:",omitzero"`
	Line     Row `json:",omitzero"`
	// Detail is how a pair was matched, which entry a duplicate repeats, or who decided on an adjustment.
	Detail string
}

func (i Item) row() Row { return cmp.Or(i.Entry, i.Line) }

// Report is the result of a reconciliation.
type Report struct {
	Period   string    // the month of the ledger's middle entry, such as 2026-09
	Items    []Item    // every row of both tables once, by date and id
	Postings []Posting // the corrections that the agent posted
	Revises  []string  // the tasks whose reports this one replaces
}

var feePattern = regexp.MustCompile(`(?i)\b(fees?|charges?|commission)\b`)

// Reconcile explains every row of two CSV tables. It looks for strong evidence first, so that a weak match never takes
// a row from a strong one. Errors name the table and the row that it can't read.
func Reconcile(ledger, bank string) (*Report, error) {
	entries, err := parseTable(ledger, ledgerColumns)
	if err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	lines, err := parseTable(bank, bankColumns)
	if err != nil {
		return nil, fmt.Errorf("bank statement: %w", err)
	}
	m := &matcher{lines: newCandidates(lines)}
	for _, e := range newCandidates(entries) {
		switch {
		case e.Kind != "adjustment":
			m.entries = append(m.entries, e)
		case max(e.Amount, -e.Amount) >= approvalLimit:
			m.items = append(m.items, Item{Category: unusual, Entry: e.Row})
		default:
			m.items = append(m.items, Item{Category: adjustment, Entry: e.Row})
		}
	}
	payments := slices.Clone(m.entries)
	m.pairRows(matched, "reference", func(e, l *candidate) bool { return e.Amount == l.Amount && e.hasReferenceOf(l) })
	m.findDuplicates(payments)
	m.pairRows(matched, "date and amount", func(e, l *candidate) bool {
		return e.Amount == l.Amount && e.isNear(l) && e.party == l.party
	})
	m.pairRows(matched, "date and amount", func(e, l *candidate) bool {
		return e.Amount == l.Amount && e.isNear(l) && (e.reference == "" || l.reference == "")
	})
	m.pairRows(transposed, "", func(e, l *candidate) bool {
		return (e.hasReferenceOf(l) || e.party == l.party && e.isNear(l)) && isTransposed(e.Amount, l.Amount)
	})
	m.pairRows(difference, "", (*candidate).hasReferenceOf)
	for _, e := range m.entries {
		m.items = append(m.items, Item{Category: missingInBank, Entry: e.Row})
	}
	for _, l := range m.lines {
		category := missingInLedger
		if l.Amount < 0 && feePattern.MatchString(l.Description) {
			category = bankFee
		}
		m.items = append(m.items, Item{Category: category, Line: l.Row})
	}
	slices.SortStableFunc(m.items, func(a, b Item) int { return compareRows(a.row(), b.row()) })
	report := &Report{Items: m.items}
	if len(entries) > 0 {
		report.Period = entries[len(entries)/2].Date.Format("2006-01")
	}
	return report, nil
}

// matcher moves rows from entries and lines to items as it explains them.
type matcher struct {
	entries, lines []*candidate
	items          []Item
}

// pairRows pairs each entry with the line that fits and has the nearest date.
func (m *matcher) pairRows(category Category, detail string, fits func(entry, line *candidate) bool) {
	m.entries = slices.DeleteFunc(m.entries, func(e *candidate) bool {
		best := -1
		for i, l := range m.lines {
			if fits(e, l) && (best < 0 || e.distanceTo(l) < e.distanceTo(m.lines[best])) {
				best = i
			}
		}
		if best >= 0 {
			m.items = append(m.items, Item{Category: category, Entry: e.Row, Line: m.lines[best].Row, Detail: detail})
			m.lines = slices.Delete(m.lines, best, best+1)
		}
		return best >= 0
	})
}

// findDuplicates explains entries that repeat an earlier payment.
func (m *matcher) findDuplicates(payments []*candidate) {
	m.entries = slices.DeleteFunc(m.entries, func(e *candidate) bool {
		for _, first := range payments[:slices.Index(payments, e)] {
			if e.Amount == first.Amount && e.hasReferenceOf(first) && e.party == first.party && e.isNear(first) {
				m.items = append(m.items, Item{Category: duplicate, Entry: e.Row, Detail: first.ID})
				return true
			}
		}
		return false
	})
}

// candidate is a row with its reference and counterparty normalized.
type candidate struct {
	Row
	reference, party string
}

func newCandidates(rows []Row) []*candidate {
	var all []*candidate
	for _, row := range rows {
		all = append(all, &candidate{row, normalize(row.Reference), normalize(row.Counterparty)})
	}
	return all
}

func (c *candidate) distanceTo(o *candidate) time.Duration { return c.Date.Sub(o.Date).Abs() }
func (c *candidate) isNear(o *candidate) bool              { return c.distanceTo(o) <= window }
func (c *candidate) hasReferenceOf(o *candidate) bool {
	return c.reference != "" && c.reference == o.reference
}

// normalize makes spellings comparable: "INV-10234" on the invoice is "Inv 10234" at the bank.
func normalize(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToUpper(r)
		}
		return -1
	}, s)
}

// isTransposed reports whether swapping two adjacent digits turns a into b.
func isTransposed(a, b Cents) bool {
	for a != b && a%10 == b%10 {
		a, b = a/10, b/10
	}
	return a != b && a/100 == b/100 && a%10 == b/10%10 && b%10 == a/10%10
}

// LeaveOut takes items out of all sums and findings. The name is "adjustments", "bank fees", or a row's id or
// reference. An id or reference that no row has is an error.
func (r *Report) LeaveOut(name string) error {
	key := normalize(name)
	group, isKnown := map[string][]Category{
		"ADJUSTMENT": {adjustment, unusual}, "BANKFEE": {bankFee}, "FEE": {bankFee},
	}[strings.TrimSuffix(key, "S")]
	isNamed := func(row Row) bool { return key != "" && (key == normalize(row.ID) || key == normalize(row.Reference)) }
	for i, item := range r.Items {
		if slices.Contains(group, item.Category) || isNamed(item.Entry) || isNamed(item.Line) {
			r.Items[i].Category, isKnown = leftOut, true
		}
	}
	if !isKnown {
		return fmt.Errorf("no row has the id or the reference %q", name)
	}
	return nil
}

// Decision is a person's reply about an unusual adjustment.
type Decision struct {
	Approved bool
	By       string
}

// ApplyDecisions approves or rejects unusual adjustments, by entry id. It returns those that still need a decision.
func (r *Report) ApplyDecisions(decisions map[string]Decision) (undecided []Row) {
	for i, item := range r.Items {
		if item.Category != unusual {
			continue
		}
		switch decision, ok := decisions[item.Entry.ID]; {
		case !ok:
			undecided = append(undecided, item.Entry)
		case decision.Approved:
			r.Items[i].Category, r.Items[i].Detail = approved, "approved by "+decision.By
		default:
			r.Items[i].Category, r.Items[i].Detail = rejected, "rejected by "+decision.By
		}
	}
	return undecided
}

// Posting is a correction of the ledger.
type Posting struct {
	Kind        string `json:"kind"`
	About       string `json:"about"` // the id of the row that it corrects
	Date        string `json:"date"`
	Account     string `json:"account"`
	Reference   string `json:"reference,omitempty"`
	Description string `json:"description"`
	Amount      Cents  `json:"amountCents"`
}

// PlanPostings returns the postings that make the ledger agree with the bank, except those that are already posted.
// It doesn't correct entries that the bank lacks, because that money may still move.
func (r *Report) PlanPostings(posted []Posting) []Posting {
	var plan []Posting
	for _, item := range r.Items {
		row := item.row()
		p := Posting{
			About: row.ID, Date: row.Day(), Account: row.Account, Reference: row.Reference,
			Description: row.Description, Amount: item.Line.Amount - item.Entry.Amount,
		}
		switch item.Category {
		case bankFee:
			p.Kind, p.Account = "bank fee", "6855 Bank charges"
		case missingInLedger:
			p.Kind, p.Account = "missing posting", "1370 Suspense"
		case transposed, difference:
			p.Kind, p.Description = "correction", "Corrected to the bank's "+item.Line.Amount.String()
		case duplicate:
			p.Kind, p.Description = "reversal", "Repeats "+item.Detail
		case rejected:
			p.Kind, p.Description = "reversal", "Adjustment "+item.Detail
		}
		if p.Kind != "" && p.Amount != 0 && !slices.Contains(posted, p) {
			plan = append(plan, p)
		}
	}
	return plan
}
