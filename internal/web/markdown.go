// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"cmp"
	"fmt"
	"html"
	"html/template"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"

	"github.com/microcosm-cc/bluemonday"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/renderer"
	"github.com/yuin/goldmark/util"
)

// Markdown returns a Markdown file as safe HTML; empty for any other file, and if the HTML would lose text.
func (f file) Markdown() template.HTML {
	if !f.hasFormat("text/markdown", ".md") {
		return ""
	}
	return addLinksAndMarks(convertMarkdown(f.content), nil)
}

// maxAdditions limits the links and marks that are added to one text.
const maxAdditions = 500

// prose is an agent's message or question.
type prose struct {
	HTML template.HTML
	// Source is set if HTML is rendered Markdown, which hides the characters that format it.
	Source string
}

// renderProse renders a text as Markdown if it has any, because models write Markdown without saying so.
func renderProse(text string, isMarked map[string]bool) prose {
	safe := convertMarkdown([]byte(text))
	if safe == "" || slices.Equal(strings.Fields(extractText(safe)), strings.Fields(text)) {
		return prose{HTML: addLinksAndMarks(template.HTMLEscapeString(text), isMarked)}
	}
	return prose{addLinksAndMarks(safe, isMarked), text}
}

// addressOrToken matches an address without the punctuation that follows it in a sentence, or else a token.
var addressOrToken = regexp.MustCompile(`\b(?:https?://|mailto:)[^\s<>"'` + "`" + `]*[\w/=#-]|` + token.String())

// addLinksAndMarks turns the addresses in the text of safe HTML into links, and highlights the marked tokens.
func addLinksAndMarks(safe string, isMarked map[string]bool) template.HTML {
	var out strings.Builder
	additions, isInLink := 0, false
	for safe != "" {
		escaped, rest, hasTag := strings.Cut(safe, "<")
		text, end := html.UnescapeString(escaped), 0
		for at := 0; !isInLink && additions < maxAdditions; {
			match := addressOrToken.FindStringIndex(text[at:])
			if match == nil {
				break
			}
			start, word := at+match[0], text[at+match[0]:at+match[1]]
			at += match[1]
			opening, closing := renderAnchor([]byte(word))
			if isMarked[word] {
				opening, closing = "<mark>", "</mark>"
			}
			if opening != "" {
				out.WriteString(escape([]byte(text[end:start])) + opening + escape([]byte(word)) + closing)
				end, additions = at, additions+1
			}
		}
		out.WriteString(escape([]byte(text[end:])))
		var element string
		if element, safe, _ = strings.Cut(rest, ">"); hasTag {
			out.WriteString("<" + element + ">")
			isInLink = strings.HasPrefix(element, "a ") || isInLink && element != "/a"
		}
	}
	return template.HTML(out.String())
}

// convertMarkdown returns safe HTML; empty if it reads differently from the source. The renderer and the sanitizer each
// remove everything active, so that a bug in one isn't enough.
func convertMarkdown(source []byte) string {
	if len(source) > maxFileBytes || !isCheapToRender(source) {
		return ""
	}
	var out bytes.Buffer
	err := goldmark.New(
		goldmark.WithExtensions(extension.NewTable(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))),
		goldmark.WithRendererOptions(renderer.WithNodeRenderers(util.Prioritized(&safeRenderer{}, 0))),
	).Convert(source, &out)
	if err != nil {
		return ""
	}
	// An empty header cell confuses screen readers.
	safe := sanitizer().Sanitize(strings.ReplaceAll(out.String(), "<th></th>", "<td></td>"))
	if removeMarkup(extractText(safe)) != removeMarkup(string(source)) {
		return ""
	}
	return taskBoxes.Replace(safe)
}

// taskBoxes draws the boxes of a task list as text, because an agent's output must contain no controls.
var taskBoxes = strings.NewReplacer("<li>[ ] ", `<li class="task">☐ `, "<li>[x] ", `<li class="task">☑ `)

// markup are the only characters that rendering may drop.
const markup = "#*_`|>-[]:!"

// removeMarkup returns a text's other characters, with one space between two words. So 2*3 differs from 23.
func removeMarkup(text string) string {
	var out strings.Builder
	isAfterWord, hasGap := false, false
	for _, r := range text {
		if unicode.IsSpace(r) || strings.ContainsRune(markup, r) {
			hasGap = true
			continue
		}
		isWord := unicode.IsLetter(r) || unicode.IsNumber(r)
		if isWord && isAfterWord && hasGap {
			out.WriteByte(' ')
		}
		out.WriteRune(r)
		isAfterWord, hasGap = isWord, false
	}
	return out.String()
}

var tag = regexp.MustCompile(`<(/?\w+)(?: start="(\d+)")?[^>]*>`)

// extractText returns the text that a browser shows for sanitized HTML, including the numbers of lists.
func extractText(safe string) string {
	const bullet = -1
	var numbers []int // the next number of each open list
	return html.UnescapeString(tag.ReplaceAllStringFunc(safe, func(text string) string {
		match, last := tag.FindStringSubmatch(text), len(numbers)-1
		switch match[1] {
		case "a", "/a", "em", "/em", "strong", "/strong", "code", "/code":
			return ""
		case "ul":
			numbers = append(numbers, bullet)
		case "ol":
			start, _ := strconv.Atoi(cmp.Or(match[2], "1")) // Markdown allows nine digits
			numbers = append(numbers, start)
		case "/ul", "/ol":
			numbers = numbers[:max(last, 0)]
		case "li":
			if last >= 0 && numbers[last] != bullet {
				numbers[last]++
				return fmt.Sprintf(" %d. ", numbers[last]-1)
			}
		}
		return " "
	}))
}

// isCheapToRender refuses Markdown that takes quadratic time or memory: long lines, deep nesting, very many
// delimiters, and wide tables, whose short rows are padded. The page shows it as text.
func isCheapToRender(source []byte) bool {
	var lines, cells, columns, delimiters int
	for line := range bytes.Lines(source) {
		if len(bytes.Trim(line, " \t\r\n")) == 0 {
			columns, delimiters = 0, 0
		}
		columns = max(columns, bytes.Count(line, []byte("|")))
		cells += columns
		for _, delimiter := range []byte("*_[<>`") {
			delimiters += bytes.Count(line, []byte{delimiter})
		}
		markers := line[:len(line)-len(bytes.TrimLeft(line, " \t>-+*.)0123456789"))]
		depth := bytes.Count(markers, []byte(" ")) + bytes.Count(markers, []byte(">")) + 4*bytes.Count(markers, []byte("\t"))
		if lines++; lines > 20_000 || depth > 64 || len(line) > 4<<10 || cells > len(source) || delimiters > 2000 {
			return false
		}
	}
	return true
}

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

// safeRenderer puts headings below the page's own, turns images into links, writes each link's address behind it,
// and shows HTML and the language of a code block as a caption.
type safeRenderer struct {
	// linkBytes is limited, because a short reference can repeat a long address.
	linkBytes int
	// closings is a stack with the end of each open element.
	closings []string
}

// RegisterFuncs implements renderer.NodeRenderer.
func (s *safeRenderer) RegisterFuncs(r renderer.NodeRendererFuncRegisterer) {
	for _, kind := range []ast.NodeKind{
		ast.KindHeading, ast.KindLink, ast.KindImage, ast.KindAutoLink, ast.KindRawHTML, ast.KindHTMLBlock,
		ast.KindFencedCodeBlock,
	} {
		r.Register(kind, func(w util.BufWriter, source []byte, n ast.Node, isEntering bool) (ast.WalkStatus, error) {
			var text, closing string
			if last := len(s.closings) - 1; isEntering {
				text, closing = s.render(source, n)
				s.closings = append(s.closings, closing)
			} else {
				text, s.closings = s.closings[last], s.closings[:last]
			}
			_, err := w.WriteString(text)
			return ast.WalkContinue, err
		})
	}
}

func (s *safeRenderer) render(source []byte, node ast.Node) (opening, closing string) {
	switch n := node.(type) {
	case *ast.Heading:
		return fmt.Sprintf("<h%d>", min(n.Level+2, 6)), fmt.Sprintf("</h%d>", min(n.Level+2, 6))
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
		return s.renderLink(source, n.Destination)
	case *ast.Image:
		return s.renderLink(source, n.Destination)
	case *ast.AutoLink:
		opening, closing = renderAnchor(n.URL(source))
		return "&lt;" + opening + escape(n.Label(source)), closing + "&gt;"
	}
	return "", ""
}

func (s *safeRenderer) renderLink(source, link []byte) (opening, closing string) {
	if s.linkBytes += len(link); s.linkBytes > len(source) {
		return "", ""
	}
	opening, closing = renderAnchor(link)
	return opening, closing + " (" + escape(link) + ")"
}

var mailAddress = regexp.MustCompile(`^mailto:[\w.+-]+@[\w.-]+$`)

// renderAnchor returns no tags unless the link is a mail address, or http(s) to a host without look-alike letters.
func renderAnchor(link []byte) (opening, closing string) {
	if host := findWebHost(string(link)); (host == "" || strings.Contains(host, `\`)) && !mailAddress.Match(link) {
		return "", ""
	}
	return `<a href="` + escape(link) + `" rel="noopener noreferrer" target="_blank">`, "</a>"
}

func escape(text []byte) string { return template.HTMLEscapeString(string(text)) }
