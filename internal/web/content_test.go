// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"errors"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

func renderMarkdown(source string) string {
	return strings.TrimSpace(string(new(markdownRenderer).render(source)))
}

func TestMarkdownKeepsOnlyTextAndSafeLinks(t *testing.T) {
	for source, want := range map[string]string{
		"# Title":                          "<h3>Title</h3>",
		"a <img onerror=x>":                "<p>a &lt;img onerror=x&gt;</p>",
		"<script>\nx\n</script>":           "<pre>&lt;script&gt;\nx\n&lt;/script&gt;</pre>",
		"<!-- pay -->":                     "<pre>&lt;!-- pay --&gt;</pre>",
		"[a](javascript:x) [b](/inbox)":    "<p>a (javascript:x) b (/inbox)</p>",
		"[a](https://bank.test@evil.test)": "<p>a (https://bank.test@evil.test)</p>",
		"[a](https://bаnk.test)":           "<p>a (https://bаnk.test)</p>", // with a Cyrillic letter
		"![a](https://evil.test/a.png)": `<p><a href="https://evil.test/a.png" rel="noopener noreferrer" target="_blank">a</a> (` +
			link("https://evil.test/a.png") + ")</p>",
		"```sh as root\nls\n```": "<pre><em>sh as root\n</em>ls\n</pre>",
		"- [x] a\n- [ ] b":       "<ul>\n<li class=\"task\">☑ a</li>\n<li class=\"task\">☐ b</li>\n</ul>",
		"3. a\n4. **b**":         "<ol start=\"3\">\n<li>a</li>\n<li><strong>b</strong></li>\n</ol>",
	} {
		if got := renderMarkdown(source); got != want {
			t.Errorf("%q: got %s, want %s", source, got, want)
		}
	}
}

func link(address string) string {
	return `<a href="` + address + `" rel="noopener noreferrer" target="_blank">` + address + "</a>"
}

func TestLiteralTextKeepsEveryCharacterAndGetsLinks(t *testing.T) {
	for source, want := range map[string]string{
		"See https://a.test/x?y=1&z=2.":   "See " + link("https://a.test/x?y=1&amp;z=2") + ".",
		"Pay **5** (http://a.test)":       "Pay **5** (" + link("http://a.test") + ")",
		"Pay 2*3*4 to mailto:a@b.test":    "Pay 2*3*4 to " + link("mailto:a@b.test"),
		`https://a.test/"onclick="x <b>`:  link("https://a.test/") + "&#34;onclick=&#34;x &lt;b&gt;",
		"https://bank.test@evil.test":     "https://bank.test@evil.test",
		"https://bаnk.test javascript:x":  "https://bаnk.test javascript:x", // with a Cyrillic letter
		"mailto:a@b.test?attach=/etc/key": "mailto:a@b.test?attach=/etc/key",
	} {
		if got := renderLiteral(source, nil); string(got) != want {
			t.Errorf("%q: got %+v, want %s", source, got, want)
		}
	}
	if got := renderLiteral(strings.Repeat("http://a ", 100_000), nil); strings.Count(string(got), "<a ") != maxAdditions {
		t.Errorf("100,000 addresses became %d bytes", len(got))
	}
}

func TestTablesOfAPageShareOneLimit(t *testing.T) {
	// The long rows make the source larger than the number of cells.
	table := strings.Repeat("|a", 100) + "\n" + strings.Repeat("|-", 100) + strings.Repeat("\n"+strings.Repeat("x", 200), 150)

	var page markdownRenderer
	if !strings.Contains(string(page.render(table)), "<table>") {
		t.Error("the first table isn't rendered")
	}
	if page.render(table) != "" {
		t.Error("the second table is rendered")
	}
	if page.render("**text**") == "" {
		t.Error("text without a table isn't rendered")
	}
}

func TestMarkupOfAPageSharesOneLimit(t *testing.T) {
	for name, text := range map[string]string{
		"emphasis":      strings.Repeat(strings.Repeat("a *b* ", 100)+"\n\n", 150),
		"nested quotes": strings.Repeat(strings.Repeat(">", 50)+"a\n\n", 300),
		"nested lists":  strings.Repeat(strings.Repeat("- ", 50)+"a\n\n", 600),
	} {
		t.Run(name, func(t *testing.T) {
			var page markdownRenderer

			if page.render(text) == "" {
				t.Error("the first result isn't rendered")
			}
			if page.render(text) != "" {
				t.Error("the second result is rendered")
			}
		})
	}
}

func TestRawToolCallIsHiddenOnlyIfTheRequestShowsIt(t *testing.T) {
	const request = `[{"id":"a","args":{"originalFunctionCall":{"name":"refund","args":{"order":31,"all":true}}}}]`

	files := dropRepeatedCalls([]file{
		{Name: "adk-confirmation.json", Internal: true, content: []byte(request)},
		{Name: "tool-call.json", content: []byte(`{"id":"b","name":"refund","args":{"all": true, "order": 31}}`)},
		{Name: "tool-call-2.json", content: []byte(`{"id":"c","name":"refund","args":{"all":true,"order":32}}`)},
	})
	if len(files) != 2 || files[1].Name != "tool-call-2.json" {
		t.Errorf("got %+v, want the request and the second call", files)
	}
}

func TestJobWithOnlyFilesIsTitledByItsName(t *testing.T) {
	content := "a,b"
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: "september"}}
	d.Spec.Message.Parts = compose.AppendPart(nil, v1alpha1.Part{Filename: "ledger.csv", Text: &content})

	if got := jobTitle(d); got != d.Name {
		t.Errorf("the title is %q", got)
	}
}

func TestRaggedTableAndRepeatedKeyAreShownCompletely(t *testing.T) {
	if rows := (file{Name: "a.csv", content: []byte("payee\nACME,MALLORY\n")}).Table(); rows != nil {
		t.Errorf("a row with an excess cell makes the table %q", rows)
	}
	if text := (file{Name: "a.json", content: []byte(`{"pay":5,"pay":900}`)}).Text(); strings.Count(text, "pay") != 2 {
		t.Errorf("a repeated key is shown as %s", text)
	}
}

func TestMarkdownDoesNotGrowQuadratically(t *testing.T) {
	for name, source := range map[string]string{
		"padded table":       strings.Repeat("|a", 1000) + "\n" + strings.Repeat("|-", 1000) + strings.Repeat("\nx", 1000),
		"deep nesting":       strings.Repeat(">", 1000) + strings.Repeat("- ", 1000) + "a",
		"repeated reference": "[a]: https://a.test/" + strings.Repeat("a", 4000) + strings.Repeat("\n\n[a]", 1000),
	} {
		if html := renderMarkdown(source); len(html) > 10*len(source) {
			t.Errorf("%s: %d bytes became %d", name, len(source), len(html))
		}
	}
}

func TestEvidenceMarksOnlyCellsOfExactlyOneRow(t *testing.T) {
	table := file{Name: "a.csv", content: []byte("id,date,kind,amount\nL-001,2026-09-01,rent,5\nL-002,2026-09-01,accrual,-48.00\n")}
	const question = "The accrual L-002 of 2026-09-01 is -48.00. Not L-0010."
	marked, rows := findEvidence(question, []file{table})
	got := strings.NewReplacer("<mark>", "[", "</mark>", "]").Replace(string(renderLiteral(question, marked)))
	if got != "The accrual [L-002] of 2026-09-01 is [-48.00]. Not L-0010." || len(rows) != 1 || rows[0].Row != 3 {
		t.Errorf("%s %+v", got, rows)
	}
}

func TestInputWithoutARecordedDigestIsNotRead(t *testing.T) {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "a", Key: "b"}}}}
	if _, err := new(visit).readSent(t.Context(), d, 0); !errors.Is(err, errNoInputDigest) {
		t.Errorf("without a journal: %v", err)
	}
	attempt := &record.Attempt{Number: 1, First: time.Now(), Deadline: time.Now(), Inputs: map[int]string{0: "sha256:1"}}
	if err := record.SetJournal(d, record.Journal{Attempt: attempt}); err != nil || sentAttempt(d).Inputs == nil {
		t.Fatalf("the journal has no digest: %v", err)
	}
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Message: record.UncomparedTask}}
	if _, err := new(visit).readSent(t.Context(), d, 0); !errors.Is(err, errNoInputDigest) {
		t.Errorf("with the task of an earlier Delegation: %v", err)
	}
}
