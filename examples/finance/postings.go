// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import "slices"

// Posting is a correction to the ledger.
type Posting struct {
	Kind        string `json:"kind"`
	RowID       string `json:"about"` // the row that it corrects
	Date        string `json:"date"`
	Account     string `json:"account"`
	Reference   string `json:"reference,omitempty"`
	Description string `json:"description"`
	Amount      Cents  `json:"amountCents"`
}

// PlanPostings returns the postings that make the ledger agree with the bank, except those that are already posted.
// It doesn't correct entries that are missing at the bank, because those payments may still clear.
func (r *Report) PlanPostings(posted []Posting) []Posting {
	var plan []Posting
	for _, item := range r.Items {
		posting, needed := item.correction()
		if needed && !slices.Contains(posted, posting) {
			plan = append(plan, posting)
		}
	}

	return plan
}

// correction returns the posting that corrects the item, and whether the item needs one.
func (i Item) correction() (Posting, bool) {
	row := i.row()
	posting := Posting{
		RowID:       row.ID,
		Date:        row.Day(),
		Account:     row.Account,
		Reference:   row.Reference,
		Description: row.Description,
		Amount:      i.Line.Amount - i.Entry.Amount,
	}

	switch i.Category {
	case bankFee:
		posting.Kind = "bank fee"
		posting.Account = "6855 Bank charges"
	case missingInLedger:
		posting.Kind = "missing posting"
		posting.Account = "1370 Suspense"
	case transposed, difference:
		posting.Kind = "correction"
		posting.Description = "Corrected to the bank's " + i.Line.Amount.String()
	case duplicate:
		posting.Kind = "reversal"
		posting.Description = "Repeats " + i.Detail
	case rejected:
		posting.Kind = "reversal"
		posting.Description = "Adjustment " + i.Detail
	default:
		return Posting{}, false
	}

	return posting, posting.Amount != 0
}
