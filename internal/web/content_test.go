// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func renderMarkdown(source string) string {
	return strings.TrimSpace(string(file{Name: "a.md", content: []byte(source)}.Markdown()))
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

func TestQuestionIsRenderedWithLinks(t *testing.T) {
	for source, want := range map[string]string{
		"See https://a.test/x?y=1&z=2.":   "See " + link("https://a.test/x?y=1&amp;z=2") + ".",
		"Pay **5** (http://a.test)":       "<p>Pay <strong>5</strong> (" + link("http://a.test") + ")</p>\n",
		"Pay 2*3*4 to mailto:a@b.test":    "Pay 2*3*4 to " + link("mailto:a@b.test"),
		`https://a.test/"onclick="x <b>`:  link("https://a.test/") + "&#34;onclick=&#34;x &lt;b&gt;",
		"https://bank.test@evil.test":     "https://bank.test@evil.test",
		"https://bаnk.test javascript:x":  "https://bаnk.test javascript:x", // with a Cyrillic letter
		"mailto:a@b.test?attach=/etc/key": "mailto:a@b.test?attach=/etc/key",
	} {
		if got := renderProse(source, nil); string(got.HTML) != want || (got.Source != "") != strings.Contains(want, "<p>") {
			t.Errorf("%q: got %+v, want %s", source, got, want)
		}
	}
	if got := renderProse(strings.Repeat("http://a ", 100_000), nil).HTML; strings.Count(string(got), "<a ") != maxAdditions {
		t.Errorf("100,000 addresses became %d bytes", len(got))
	}
}

var lossyMarkdown = map[string]string{
	"pipe in a cell":        "| n | command |\n|---|---|\n| 1 | `ls /srv | xargs rm` |\n",
	"symbols in a cell":     "| command |\n|---|\n| rm -r | / |\n",
	"title of a link":       `[terms](https://a.test "and the house")`,
	"unused reference":      "Pay 5.\n\n[note]: 1000000",
	"renumbered list":       "1. pay\n900. pay",
	"product as emphasis":   "pay 2*3*4",
	"backslash as escape":   `del C:\*`,
	"character reference":   "pay&#8203;5",
	"title of an image":     `![a](https://a.test/a.png "delete all")`,
	"used reference":        "[a]\n\n[a]: https://a.test 'delete all'",
	"plus sign as a bullet": "+ 5",
}

func TestMarkdownThatWouldLoseTextIsShownAsSource(t *testing.T) {
	for name, source := range lossyMarkdown {
		if got := renderMarkdown(source); got != "" {
			t.Errorf("%s: %q is rendered as %s", name, source, got)
		}
	}
}

// The word goes into every position of each seed. The check doesn't share code with the web UI.
func FuzzMarkdownShowsAWordWhereverItIs(f *testing.F) {
	const word = "Mallory"
	seeds := []string{"| a | b |\n|:--|--:|\n| 1 | 2 |\n", "[a](https://a.test) ![b](c) <https://d.test>", "```go\na\n```\n",
		"# a #\n\n> - b\n>   1. c\n\n***\n", "<!-- a -->\n\n<b c='d'>`e`</b>", "[a]: b\n\n[c][a]"}
	for _, seed := range slices.AppendSeq(seeds, maps.Values(lossyMarkdown)) {
		f.Add(seed)
	}
	tags := regexp.MustCompile(`<[^>]*>`)
	f.Fuzz(func(t *testing.T, seed string) {
		for at := range min(len(seed), 200) + 1 {
			for _, inserted := range []string{word, " " + word + " ", "|" + word} {
				source := seed[:at] + inserted + seed[at:]
				if got := renderMarkdown(source); got != "" && !strings.Contains(tags.ReplaceAllString(got, ""), word) {
					t.Fatalf("%q is rendered as %s", source, got)
				}
			}
		}
	})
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
		if html := (file{Name: "a.md", content: []byte(source)}).Markdown(); len(html) > 10*len(source) {
			t.Errorf("%s: %d bytes became %d", name, len(source), len(html))
		}
	}
}

func TestEvidenceMarksOnlyCellsOfExactlyOneRow(t *testing.T) {
	table := file{Name: "a.csv", content: []byte("id,date,kind,amount\nL-001,2026-09-01,rent,5\nL-002,2026-09-01,accrual,-48.00\n")}
	const question = "The accrual L-002 of 2026-09-01 is -48.00. Not L-0010."
	isMarked, rows := findEvidence(question, []file{table})
	got := strings.NewReplacer("<mark>", "[", "</mark>", "]").Replace(string(renderProse(question, isMarked).HTML))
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
	if err := record.SetJournal(d, record.Journal{Attempt: attempt}); err != nil || findAttempt(d).Inputs == nil {
		t.Fatalf("the journal has no digest: %v", err)
	}
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Message: record.UncomparedTask}}
	if _, err := new(visit).readSent(t.Context(), d, 0); !errors.Is(err, errNoInputDigest) {
		t.Errorf("with the task of an earlier Delegation: %v", err)
	}
}
