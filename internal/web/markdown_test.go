// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"strings"
	"testing"
)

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
			t.Errorf("%q: got %s, want %s", source, got, want)
		}
	}
}

func TestLiteralTextGetsALimitedNumberOfLinks(t *testing.T) {
	html := renderLiteral(strings.Repeat("http://a ", 100_000), nil)

	if got := strings.Count(string(html), "<a "); got != maxAdditions {
		t.Errorf("100,000 addresses became %d links, want %d", got, maxAdditions)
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

func TestMarkdownDoesNotGrowQuadratically(t *testing.T) {
	for name, source := range map[string]string{
		"padded table":       strings.Repeat("|a", 1000) + "\n" + strings.Repeat("|-", 1000) + strings.Repeat("\nx", 1000),
		"deep nesting":       strings.Repeat(">", 1000) + strings.Repeat("- ", 1000) + "a",
		"repeated reference": "[a]: https://a.test/" + strings.Repeat("a", 4000) + strings.Repeat("\n\n[a]", 1000),
	} {
		if html := renderMarkdown(source); len(html) > 10*len(source) {
			t.Errorf("%s: %d bytes became %d, want at most ten times as many", name, len(source), len(html))
		}
	}
}

func renderMarkdown(source string) string {
	return strings.TrimSpace(string(new(markdownRenderer).render(source)))
}

func link(address string) string {
	return `<a href="` + address + `" rel="noopener noreferrer" target="_blank">` + address + "</a>"
}

func TestResultKeepsItsTablesLinksAndTypography(t *testing.T) {
	for text, want := range map[string]string{
		"| a | b |\n|---|---|\n" + strings.Repeat("| **x** | **y** |\n", 300): "<td><strong>x</strong></td>",
		"[x](<https://example.com/a b.pdf>)":                                  `href="https://example.com/a%20b.pdf"`,
		"Rech\u00adnung\u200f":                                                "Rech&shy;nung&rlm;",
	} {
		if got := string(new(markdownRenderer).render(text)); !strings.Contains(got, want) {
			t.Errorf("%.40q is rendered as %.200q, want %q in it", text, got, want)
		}
	}
}

func TestRowsWithoutAHeaderCountAsOneBlock(t *testing.T) {
	if isCheapToParse(strings.Repeat("| **x** | **y** |\n", 300)) {
		t.Error("a paragraph with 2400 delimiters is parsed")
	}
}
