// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package finance

import (
	"strings"
	"time"
	"unicode"
)

// matchWindow is how far apart the dates of two rows may be if no reference connects them.
const matchWindow = 3 * 24 * time.Hour

// matchRule reports whether a ledger entry and a bank line describe the same payment.
type matchRule func(entry, line *candidate) bool

func matchesByReference(a, b *candidate) bool {
	return a.Amount == b.Amount && sameReference(a, b)
}

func matchesByCounterparty(a, b *candidate) bool {
	return a.Amount == b.Amount && withinWindow(a, b) && sameCounterparty(a, b)
}

func matchesWithoutReference(a, b *candidate) bool {
	lacksReference := a.reference == "" || b.reference == ""
	return a.Amount == b.Amount && lacksReference && withinWindow(a, b)
}

func matchesTransposed(a, b *candidate) bool {
	related := sameReference(a, b) || (sameCounterparty(a, b) && withinWindow(a, b))
	return related && isTransposed(a.Amount, b.Amount)
}

func isDuplicate(a, b *candidate) bool {
	return matchesByReference(a, b) && matchesByCounterparty(a, b)
}

func sameReference(a, b *candidate) bool {
	return a.reference != "" && a.reference == b.reference
}

func sameCounterparty(a, b *candidate) bool {
	return a.counterparty == b.counterparty
}

func withinWindow(a, b *candidate) bool {
	return timeBetween(a, b) <= matchWindow
}

func timeBetween(a, b *candidate) time.Duration {
	return a.Date.Sub(b.Date).Abs()
}

// isTransposed reports whether swapping two adjacent digits turns a into b.
func isTransposed(a, b Cents) bool {
	if a == b {
		return false
	}

	// Drop the trailing digits that both have in common.
	for a%10 == b%10 {
		a /= 10
		b /= 10
	}

	samePrefix := a/100 == b/100
	lastTwoSwapped := a%10 == b/10%10 && b%10 == a/10%10

	return samePrefix && lastTwoSwapped
}

// candidate is a row with its reference and counterparty normalized.
type candidate struct {
	Row
	reference    string
	counterparty string
}

func newCandidates(rows []Row) []*candidate {
	var candidates []*candidate
	for _, row := range rows {
		candidates = append(candidates, &candidate{
			Row:          row,
			reference:    normalize(row.Reference),
			counterparty: normalize(row.Counterparty),
		})
	}

	return candidates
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
