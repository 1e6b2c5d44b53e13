// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"html/template"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/parser"
	gmtext "github.com/yuin/goldmark/text"
	"k8s.io/apimachinery/pkg/util/sets"
)

// maxAdditions limits the links and highlights that are added to one text.
const maxAdditions = 500

// goldmark's own pattern for a URL ends at the first character that isn't ASCII. This one ends at spaces, quotation
// marks, unpaired brackets and CJK punctuation.
const (
	addressChar    = `[^\pZ\p{Cc}\p{Pi}\p{Pf}<>"'\x60\[\]{}|、。，：；！？（）「」『』【】]`
	addressPattern = `(?:https?://|mailto:)(?:` + addressChar + `|'\pL|\[` + addressChar + `*\])+`
)

var (
	addressSchemes = []string{"http://", "https://", "mailto:"}
	// addressParser parses a bare URL, without the punctuation of the sentence around it.
	addressParser = extension.NewLinkifyParser(
		extension.WithLinkifyAllowedProtocols(addressSchemes),
		extension.WithLinkifyURLRegexp(regexp.MustCompile(`^`+addressPattern)),
	)
	addressOrToken = regexp.MustCompile(`\b(` + addressPattern + `)|` + token.String())
	// tableLines matches two or more lines of a Markdown table, or of one that is drawn with ASCII or box characters.
	tableLines  = regexp.MustCompile(`(?m)(?:^[ \t]*(?:[|│┌├└]|\+[-=]).*\n?){2,}`)
	mailAddress = regexp.MustCompile(`^mailto:[\w.+-]+@[\w.-]+$`)
)

// renderLiteral returns HTML that displays every character of a text. It links URLs and highlights the marked tokens.
// Tables get an element of their own, so that they can scroll while the other lines wrap.
func renderLiteral(text string, marked sets.Set[string]) template.HTML {
	l := linker{marked: marked}

	written := 0
	for _, table := range tableLines.FindAllStringIndex(text, maxAdditions) {
		l.writeText(text[written:table[0]])
		l.out.WriteString(`<span class="table" tabindex="0" role="group" aria-label="Table">`)
		l.writeText(text[table[0]:table[1]])
		l.out.WriteString("</span>")
		written = table[1]
	}

	l.writeText(text[written:])
	return template.HTML(l.out.String())
}

// linker escapes text, and adds up to maxAdditions links and highlights.
type linker struct {
	out       strings.Builder
	marked    sets.Set[string]
	additions int
}

// writeText searches only the lines that can have a link or a highlight, because that dominates the cost of a page.
func (l *linker) writeText(text string) {
	for line := range strings.Lines(text) {
		mayHaveLink := strings.Contains(line, "://") || strings.Contains(line, "mailto:")
		if mayHaveLink || len(l.marked) > 0 {
			l.writeLine(line)
		} else {
			l.out.WriteString(escape(line))
		}
	}
}

func (l *linker) writeLine(line string) {
	for l.additions < maxAdditions {
		match := addressOrToken.FindStringSubmatchIndex(line)
		if match == nil {
			break
		}

		word := line[match[0]:match[1]]
		if isAddress := match[2] >= 0; isAddress {
			word = trimAddress(word)
		}

		opening, closing := l.tags(word)
		if opening != "" {
			l.additions++
		}

		l.out.WriteString(escape(line[:match[0]]) + opening + escape(word) + closing)
		line = line[match[0]+len(word):]
	}

	l.out.WriteString(escape(line))
}

// trimAddress returns the URL at the start of a match of addressPattern.
func trimAddress(match string) string {
	source := []byte(match)
	link, ok := addressParser.Parse(ast.NewParagraph(), gmtext.NewReader(source), parser.NewContext()).(*ast.AutoLink)
	if !ok {
		return match
	}
	return string(link.Label(source))
}

func (l *linker) tags(word string) (opening, closing string) {
	if l.marked.Has(word) {
		return "<mark>", "</mark>"
	}
	return anchorTags(word)
}

// anchorTags returns the tags of a link to an email address or to an ASCII web host. Anything else gets no tags.
func anchorTags(link string) (opening, closing string) {
	host := webHost(link)
	isASCIIHost := host != "" && !strings.Contains(host, `\`)
	if !isASCIIHost && !mailAddress.MatchString(link) {
		return "", ""
	}

	address := escape(strings.ReplaceAll(link, " ", "%20"))
	return `<a href="` + address + `" rel="noopener noreferrer" target="_blank">`, "</a>"
}

// webHost returns the host of an HTTP(S) URL without user info, or "". It escapes non-ASCII to expose homoglyphs.
func webHost(link string) string {
	u, err := url.Parse(link)
	if err != nil || u.User != nil {
		return ""
	}
	if u.Scheme != "https" && u.Scheme != "http" {
		return ""
	}

	return strings.Trim(strconv.QuoteToASCII(u.Host), `"`)
}

func escape[T string | []byte](text T) string { return template.HTMLEscapeString(string(text)) }
