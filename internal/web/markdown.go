// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"fmt"
	"html/template"
	"regexp"
	"strings"
	"sync"

	"github.com/microcosm-cc/bluemonday"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/util"
)

// Markdown beyond these limits can take quadratic time or memory, so it is displayed as plain text.
const (
	maxLines              = 20_000
	maxLineBytes          = 4 << 10
	maxNesting            = 64
	maxDelimitersPerBlock = 2000
	maxTableCellsPerPage  = 20_000
)

// maxElementsPerPage bounds a page's memory use. One byte of Markdown can become a node of several hundred bytes.
const maxElementsPerPage = 50_000

// markdownRenderer renders the results on one page.
type markdownRenderer struct {
	elements   int
	tableCells int
}

// render returns safe HTML, or "" if the text exceeds a limit. Both safeRenderer and the sanitizer remove all active
// content, so a bug in one of them isn't exploitable.
func (m *markdownRenderer) render(text string) template.HTML {
	cells := m.tableCells + estimateTableCells(text)
	elements := m.elements + estimateElements(text)
	if cells > maxTableCellsPerPage || elements > maxElementsPerPage || !isCheapToParse(text) {
		return ""
	}
	m.tableCells = cells
	m.elements = elements

	converter := goldmark.New(
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithRendererOptions(renderer.WithNodeRenderers(util.Prioritized(&safeRenderer{}, 0))),
	)

	var out strings.Builder
	if err := converter.Convert([]byte(text), &out); err != nil {
		return ""
	}

	safe := sanitizer().Sanitize(out.String())
	return addLinks(touchUps.Replace(safe))
}

var touchUps = strings.NewReplacer(
	// An empty header cell confuses screen readers.
	"<th></th>", "<td></td>",
	// Checkboxes are drawn as text, because an agent's output must not contain controls.
	"<li>[ ] ", `<li class="task">☐ `,
	"<li>[x] ", `<li class="task">☑ `,
)

// estimateTableCells includes the empty cells with which the parser pads short rows.
func estimateTableCells(text string) int {
	var cells, columns int
	for line := range strings.Lines(text) {
		if isBlank(line) {
			columns = 0
		}

		columns = max(columns, strings.Count(line, "|"))
		cells += columns
	}

	return cells
}

// estimateElements counts the lines, and the characters that can open a nested block or an inline element.
func estimateElements(text string) int {
	elements := 0
	for line := range strings.Lines(text) {
		elements += 1 + estimateNesting(line) + countDelimiters(line)
	}

	return elements
}

func countDelimiters(line string) int {
	count := 0
	for _, delimiter := range "*_[<>`" {
		count += strings.Count(line, string(delimiter))
	}

	return count
}

func isCheapToParse(text string) bool {
	if strings.Count(text, "\n") > maxLines {
		return false
	}

	delimiters := 0
	for line := range strings.Lines(text) {
		if len(line) > maxLineBytes || estimateNesting(line) > maxNesting {
			return false
		}

		if isBlank(line) {
			delimiters = 0
		}
		delimiters += countDelimiters(line)
		if delimiters > maxDelimitersPerBlock {
			return false
		}
	}

	return true
}

func estimateNesting(line string) int {
	content := strings.TrimLeft(line, " \t>-+*.)0123456789")
	markers := strings.TrimSuffix(line, content)
	return strings.Count(markers, " ") + strings.Count(markers, ">") + 4*strings.Count(markers, "\t")
}

func isBlank(line string) bool { return strings.Trim(line, " \t\r\n") == "" }

var sanitizer = sync.OnceValue(func() *bluemonday.Policy {
	p := bluemonday.NewPolicy()
	p.AllowElements("p", "br", "hr", "em", "strong", "code", "pre", "blockquote", "ul", "ol", "li",
		"h3", "h4", "h5", "h6", "table", "thead", "tbody", "tr", "th", "td")
	p.AllowAttrs("align").Matching(bluemonday.CellAlign).OnElements("th", "td")
	p.AllowAttrs("start").Matching(bluemonday.Integer).OnElements("ol")
	p.AllowAttrs("href").OnElements("a")
	p.AllowAttrs("rel").Matching(regexp.MustCompile(`^noopener noreferrer$`)).OnElements("a")
	p.AllowURLSchemes("https", "http", "mailto")
	return p.RequireNoReferrerOnLinks(true).AddTargetBlankToFullyQualifiedLinks(true)
})

// safeRenderer demotes headings below the page's own, turns images into links, prints each link's URL after it, and
// displays raw HTML as text.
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
		return escape(n.Segments.Value(source)), ""
	case *ast.HTMLBlock:
		if n.HasClosure() {
			closing = escape(n.ClosureLine.Value(source))
		}
		return "<pre>" + escape(n.Lines().Value(source)), closing + "</pre>"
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
		opening, closing = anchorTags(string(n.URL(source)))
		return "&lt;" + opening + escape(n.Label(source)), closing + "&gt;"
	}
	return "", ""
}

func (s *safeRenderer) linkTags(source, link []byte) (opening, closing string) {
	s.linkBytes += len(link)
	if s.linkBytes > len(source) {
		return "", ""
	}

	opening, closing = anchorTags(string(link))
	return opening, closing + " (" + escape(link) + ")"
}
