// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"fmt"
	"html/template"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/microcosm-cc/bluemonday"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/renderer/html"
	gmtext "github.com/yuin/goldmark/text"
	"github.com/yuin/goldmark/util"
)

// markdownRenderer renders the results on one page.
type markdownRenderer struct {
	spent markdownCost
}

// render returns safe HTML, or "" if the text exceeds a limit. Both safeRenderer and the sanitizer remove all active
// content, so a bug in one of them isn't exploitable.
func (m *markdownRenderer) render(text string) template.HTML {
	total := m.spent.plus(text)
	if !total.fitsPage() || !isCheapToParse(text) {
		return ""
	}
	m.spent = total

	converter := goldmark.New(
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithParserOptions(parser.WithInlineParsers(
			util.Prioritized(narrowedParser{extension.NewStrikethroughParser(), startsStrikethrough}, 500),
			util.Prioritized(narrowedParser{addressParser, startsAddress}, 999),
		)),
		goldmark.WithRendererOptions(html.WithHardWraps(), renderer.WithNodeRenderers(
			util.Prioritized(&safeRenderer{}, 0),
			util.Prioritized(extension.NewStrikethroughHTMLRenderer(), 500),
		)),
	)

	var out strings.Builder
	if err := converter.Convert([]byte(text), &out); err != nil {
		return ""
	}

	safe := sanitizer().Sanitize(out.String())
	return template.HTML(typography.Replace(touchUps.Replace(safe)))
}

// narrowedParser runs one of goldmark's parsers only where the rest of the line passes a test.
type narrowedParser struct {
	parser.InlineParser
	applies func(rest []byte) bool
}

// Parse implements parser.InlineParser.
func (p narrowedParser) Parse(parent ast.Node, block gmtext.Reader, pc parser.Context) ast.Node {
	if rest, _ := block.PeekLine(); !p.applies(rest) {
		return nil
	}
	return p.InlineParser.Parse(parent, block, pc)
}

// startsStrikethrough requires two tildes, because a single one also marks a range, as in 10~20.
func startsStrikethrough(rest []byte) bool {
	return bytes.HasPrefix(rest, []byte("~~"))
}

// startsAddress requires a scheme, at the start or after one separator. goldmark would also link "www.a.b" and "a@b.c".
func startsAddress(rest []byte) bool {
	if len(rest) > 0 && bytes.Contains(addressParser.Trigger(), rest[:1]) {
		rest = rest[1:]
	}
	return slices.ContainsFunc(addressSchemes, func(scheme string) bool { return bytes.HasPrefix(rest, []byte(scheme)) })
}

// lineBreak matches the only HTML that is rendered, because a table cell has no other way to break a line.
var lineBreak = regexp.MustCompile(`(?i)^<br ?/?>\s*$`)

var touchUps = strings.NewReplacer(
	// An empty header cell confuses screen readers.
	"<th></th>", "<td></td>",
	// Checkboxes are drawn as text, because an agent's output must not contain controls.
	"<li>[ ] ", `<li class="task">☐ `,
	"<li>[x] ", `<li class="task">☑ `,
)

// typography writes soft hyphens and direction marks as entities, which a page doesn't reveal. They belong in a result.
var typography = strings.NewReplacer("\u00ad", "&shy;", "\u200e", "&lrm;", "\u200f", "&rlm;")

var sanitizer = sync.OnceValue(func() *bluemonday.Policy {
	p := bluemonday.NewPolicy()
	p.AllowElements("p", "br", "hr", "em", "strong", "del", "code", "pre", "blockquote", "ul", "ol", "li",
		"h3", "h4", "h5", "h6", "table", "thead", "tbody", "tr", "th", "td")
	p.AllowAttrs("align").Matching(bluemonday.CellAlign).OnElements("th", "td")
	p.AllowAttrs("start").Matching(bluemonday.Integer).OnElements("ol")
	p.AllowAttrs("href").OnElements("a")
	p.AllowAttrs("rel").Matching(regexp.MustCompile(`^noopener noreferrer$`)).OnElements("a")
	p.AllowURLSchemes("https", "http", "mailto")
	return p.RequireNoReferrerOnLinks(true).AddTargetBlankToFullyQualifiedLinks(true)
})

// safeRenderer demotes headings below the page's own, turns images into links, prints each link's URL after it, and
// displays raw HTML other than a line break as text.
type safeRenderer struct {
	// linkBytes is limited, because a short reference can repeat a long URL.
	linkBytes int
	// closings is a stack of the closing tags of the open elements.
	closings []string
}

// RegisterFuncs implements renderer.NodeRenderer.
func (s *safeRenderer) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	for _, kind := range []ast.NodeKind{
		ast.KindHeading, ast.KindLink, ast.KindImage, ast.KindAutoLink, ast.KindRawHTML, ast.KindHTMLBlock,
		ast.KindFencedCodeBlock,
	} {
		r.Register(kind, s.write)
	}
}

func (s *safeRenderer) write(w util.BufWriter, source []byte, node ast.Node, entering bool) (ast.WalkStatus, error) {
	if entering {
		opening, closing := s.tags(source, node)
		s.closings = append(s.closings, closing)
		_, err := w.WriteString(opening)
		return ast.WalkContinue, err
	}

	last := len(s.closings) - 1
	_, err := w.WriteString(s.closings[last])
	s.closings = s.closings[:last]
	return ast.WalkContinue, err
}

func (s *safeRenderer) tags(source []byte, node ast.Node) (opening, closing string) {
	switch n := node.(type) {
	case *ast.Heading:
		level := min(n.Level+2, 6)
		return fmt.Sprintf("<h%d>", level), fmt.Sprintf("</h%d>", level)
	case *ast.RawHTML:
		if lineBreak.Match(n.Segments.Value(source)) {
			return "<br>", ""
		}
		return escape(n.Segments.Value(source)), ""
	case *ast.HTMLBlock:
		return htmlBlockTags(source, n)
	case *ast.FencedCodeBlock:
		if n.Info != nil {
			opening = "<em>" + escape(n.Info.Segment.Value(source)) + "\n</em>"
		}
		return "<pre>" + opening + escape(n.Lines().Value(source)), "</pre>"
	case *ast.Link:
		return s.linkTags(source, n.Destination)
	case *ast.Image:
		return s.linkTags(source, n.Destination)
	case *ast.AutoLink:
		return anchor(resolveEscapes(n.Label(source))), ""
	}
	return "", ""
}

func htmlBlockTags(source []byte, block *ast.HTMLBlock) (opening, closing string) {
	content := block.Lines().Value(source)
	if lineBreak.Match(content) {
		return "<br>", ""
	}

	if block.HasClosure() {
		closing = escape(block.ClosureLine.Value(source))
	}
	return "<pre>" + escape(content), closing + "</pre>"
}

func (s *safeRenderer) linkTags(source, destination []byte) (opening, closing string) {
	s.linkBytes += len(destination)
	if s.linkBytes > len(source) {
		return "", ""
	}

	link := resolveEscapes(destination)
	opening, closing = anchorTags(link)
	return opening, closing + " (" + anchor(link) + ")"
}

// anchor displays a URL, as a link if that is safe.
func anchor(link string) string {
	opening, closing := anchorTags(link)
	return opening + escape(link) + closing
}

// resolveEscapes resolves backslash escapes and entities, which goldmark's parser leaves to the renderer.
func resolveEscapes(link []byte) string {
	return string(util.ResolveEntityNames(util.ResolveNumericReferences(util.UnescapePunctuations(link))))
}
