// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ui

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestMarkdownKeepsOnlyTextAndHTTPSLinks(t *testing.T) {
	for source, want := range map[string]string{
		"# Title":                            "<h3>Title</h3>",
		"a <img onerror=x>":                  "<p>a &lt;img onerror=x&gt;</p>",
		"<script>\nx\n</script>":             "<pre>&lt;script&gt;\nx\n&lt;/script&gt;</pre>",
		"[a](&#106;avascript:x) [b](/inbox)": "<p>a b</p>",
		"[a](https://bank.test@evil.test)":   "<p>a</p>",
		"![a](https://evil.test/a.png)":      `<p><a href="https://evil.test/a.png" rel="noreferrer noopener" target="_blank">a</a> (evil.test)</p>`,
	} {
		if got := strings.TrimSpace(string(file{Name: "a.md", content: []byte(source)}.Markdown())); got != want {
			t.Errorf("%q: got %s, want %s", source, got, want)
		}
	}
}

func TestMarkdownDoesNotGrowQuadratically(t *testing.T) {
	for name, source := range map[string]string{
		"padded table":       strings.Repeat("|a", 1000) + "\n" + strings.Repeat("|-", 1000) + strings.Repeat("\nx", 1000),
		"deep nesting":       strings.Repeat(">", 1000) + strings.Repeat("- ", 1000) + "a",
		"repeated reference": "[a]: https://a.test/" + strings.Repeat("a", 4000) + strings.Repeat("\n\n[a]", 1000),
	} {
		if html := (file{Name: "a.md", content: []byte(source)}).Markdown(); len(html) > 10*len(source) {
			t.Errorf("%s: %d bytes became %d", name, len(source), len(html))
		}
	}
}

func TestEvidenceMarksOnlyCellsOfExactlyOneRow(t *testing.T) {
	table := file{Name: "a.csv", content: []byte("id,date,kind,amount\nL-001,2026-09-01,rent,5\nL-002,2026-09-01,accrual,-48.00\n")}
	words, rows := findEvidence("The accrual L-002 of 2026-09-01 is -48.00. Not L-0010.", []file{table})
	var got string
	for _, word := range words {
		if word.IsMarked {
			word.Text = "[" + word.Text + "]"
		}
		got += word.Text
	}
	if got != "The accrual [L-002] of 2026-09-01 is [-48.00]. Not L-0010." || len(rows) != 1 || rows[0].Row != 3 {
		t.Errorf("%s %+v", got, rows)
	}
}

func TestPartFromAResultNamesItsSource(t *testing.T) {
	part := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: "extract", Name: "a.csv"}}}
	if _, err := new(visit).readSent(t.Context(), part); nameSent(part) != "a.csv" || err == nil || !strings.Contains(err.Error(), "extract") {
		t.Errorf("%s: %v", nameSent(part), err)
	}
}
