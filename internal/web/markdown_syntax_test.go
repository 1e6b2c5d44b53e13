// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestMarkdownLinksKeepTheirAddress(t *testing.T) {
	for source, want := range map[string]string{
		"See https://a.test/wiki/Café.":        "https://a.test/wiki/Caf%C3%A9",
		"(see https://a.test/wiki/Go_(game))":  "https://a.test/wiki/Go_(game)",
		"[Go](https://a.test/wiki/Go_(game))":  "https://a.test/wiki/Go_(game)",
		`[a](https://a.test/a\_b?x=1&amp;y=2)`: "https://a.test/a_b?x=1&amp;y=2",
		`https://a.test/a\_b?x=1&amp;y=2`:      "https://a.test/a_b?x=1&amp;y=2",
		"**https://a.test/a_b_c**":             "https://a.test/a_b_c",
		"<https://a.test/a>":                   "https://a.test/a",
		"https://a.test/a。次の文":                 "https://a.test/a",
	} {
		links := regexp.MustCompile(`href="([^"]*)"`).FindAllStringSubmatch(renderMarkdown(source), -1)

		if len(links) == 0 {
			t.Errorf("%q has no link, want %s", source, want)
		}
		for _, link := range links {
			assert.Equal(t, "link of "+source, link[1], want)
		}
	}
}

func TestMarkdownChecksALinkAfterResolvingItsEscapes(t *testing.T) {
	for _, source := range []string{
		"[a](javascript&colon;x)",
		"[a](https://bank.test&#64;evil.test)",
		"https://bank.test&commat;evil.test",
		"https://b&#1072;nk.test",
		"<javascript:x>",
	} {
		assert.Omits(t, source, renderMarkdown(source), "<a")
	}
}

func TestLiteralLinksKeepTheirAddress(t *testing.T) {
	for source, want := range map[string]string{
		"https://a.test/Café.":       link("https://a.test/Café") + ".",
		"(https://a.test/Go_(game))": "(" + link("https://a.test/Go_(game)") + ")",
		"curl 'https://a.test/x'.":   "curl &#39;" + link("https://a.test/x") + "&#39;.",
		"[https://a.test/?a[]=1]":    "[" + link("https://a.test/?a[]=1") + "]",
		"mailto:...":                 "mailto:...",
	} {
		assert.Equal(t, source, string(renderLiteral(source, nil)), want)
	}
}

func TestMarkdownRendersWhatModelsWrite(t *testing.T) {
	for name, tc := range map[string]struct{ source, want string }{
		"a long paragraph":        {source: strings.Repeat("Some words. ", 5000) + "**End**", want: "<strong>End</strong>"},
		"a line break in a table": {source: "|a|\n|-|\n|b<br>c<BR />d|", want: "<td>b<br>c<br>d</td>"},
		"no attributes of a <br>": {source: "a<br id=x>", want: "a&lt;br id=x&gt;"},
		"deleted text":            {source: "~~old~~ new", want: "<del>old</del> new"},
		"ranges":                  {source: "10~20 or 30~40", want: "10~20 or 30~40"},
		"a soft line break":       {source: "a\nb", want: "a<br>\nb"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := renderMarkdown(tc.source); !strings.Contains(got, tc.want) {
				t.Errorf("got %.200s, want %s", got, tc.want)
			}
		})
	}
}

func TestMarkdownThatWouldBeScannedRepeatedlyIsNotParsed(t *testing.T) {
	unclosedLinks := strings.Repeat("[a](", 1900) + strings.Repeat("a", 1<<20)

	if html := renderMarkdown(unclosedLinks); html != "" {
		t.Errorf("got %d bytes of HTML, want none", len(html))
	}
}

func TestMarkdownWithTooManyLinksIsNotParsed(t *testing.T) {
	if html := renderMarkdown(strings.Repeat("http://a ", 10_000)); html != "" {
		t.Errorf("got %d bytes of HTML, want none", len(html))
	}
}

// The time per byte should be the same at each size.
func BenchmarkMarkdownLine(b *testing.B) {
	for _, unit := range []string{"a ", "(a", "!", "]", "&a", `\\`, "a@b.c ", "http://a.test/abcdefghijklmnop "} {
		for name, size := range map[string]int{"8KiB": 8 << 10, "128KiB": 128 << 10} {
			source := "a" + strings.Repeat(unit, size/len(unit))
			b.Run(unit+name, func(b *testing.B) {
				b.SetBytes(int64(size))
				for b.Loop() {
					renderMarkdown(source)
				}
			})
		}
	}
}
