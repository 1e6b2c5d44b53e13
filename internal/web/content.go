// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"html/template"
	"image"
	_ "image/gif" // registers the formats that are displayed inline
	_ "image/jpeg"
	_ "image/png"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	maxPixels     = 40_000_000
	maxCSVColumns = 100
	// maxIndentedJSON is small because indentation can grow JSON quadratically.
	maxIndentedJSON = 1 << 10
)

// Text returns the content, or "" if it is binary. Short JSON is indented.
func (f file) Text() string {
	if f.hasFormat("application/json", ".json") && f.Size < maxIndentedJSON {
		var indented bytes.Buffer
		err := json.Indent(&indented, f.content, "", "  ")
		if err == nil {
			return indented.String()
		}
	}

	if !utf8.Valid(f.content) || bytes.IndexByte(f.content, 0) >= 0 || f.hasFormat("application/pdf", ".pdf") {
		return ""
	}
	return strings.TrimPrefix(string(f.content), "\ufeff") // Excel begins a file with this byte order mark
}

// ImageType returns the media type if the content is an image that is safe to display, and "" otherwise.
func (f file) ImageType() string {
	config, format, err := image.DecodeConfig(bytes.NewReader(f.content))
	if err != nil || int64(config.Width)*int64(config.Height) > maxPixels {
		return ""
	}
	return "image/" + format
}

// Table returns the rows of a CSV file, header first. It returns nil for any other file.
func (f file) Table() [][]string {
	if !f.hasFormat("text/csv", ".csv") {
		return nil
	}

	text := f.Text()
	reader := csv.NewReader(strings.NewReader(text))
	reader.Comma = csvSeparator(text)

	rows, err := reader.ReadAll()
	if err != nil || len(rows) == 0 {
		return nil
	}
	if len(rows[0]) > maxCSVColumns {
		return nil
	}

	return rows
}

// csvSeparator returns a semicolon if the header has no fewer of those than commas. Spreadsheets write semicolons where
// numbers have a decimal comma.
func csvSeparator(text string) rune {
	header, _, _ := strings.Cut(text, "\n")
	if strings.Count(header, ";") >= max(1, strings.Count(header, ",")) {
		return ';'
	}
	return ','
}

// Cell returns the HTML of a cell of Table.
func (f file) Cell(text string) template.HTML {
	if f.isResult {
		return template.HTML(typography.Replace(escape(text)))
	}
	return template.HTML(escape(text))
}

// Host returns the host of the file's URL, or "" if it isn't safe to link to.
func (f file) Host() string { return webHost(f.URL) }

func (f file) hasFormat(mediaType, extension string) bool {
	return strings.HasPrefix(f.mediaType, mediaType) || path.Ext(f.Name) == extension
}

// IsStep reports whether the file is one of the model's intermediate steps rather than its output.
func (f file) IsStep() bool {
	return f.hasKind(wire.PartThought) || f.hasKind(wire.PartToolCall) || f.hasKind(wire.PartToolResult)
}

func (f file) hasKind(kind wire.PartKind) bool {
	return strings.HasPrefix(f.Name, string(kind))
}

// Request returns the form request that the file stores. It is the zero Request for any other file.
func (f file) Request() forms.Request {
	form := frameworks.FormByFilename(f.Name)
	if form == nil || !f.Internal {
		return forms.Request{}
	}
	return forms.Read(form, f.content)
}

// dropRepeatedCalls removes the raw tool calls that a form's request already displays. ADK sends both.
func dropRepeatedCalls(files []file) []file {
	displayed := sets.New[forms.Call]()
	for _, f := range files {
		for _, call := range f.Request().Calls {
			displayed.Insert(canonicalCall(call.Name, call.Arguments))
		}
	}

	return slices.DeleteFunc(files, func(f file) bool {
		if !f.hasKind(wire.PartToolCall) {
			return false
		}

		call := gjson.ParseBytes(f.content)
		return displayed.Has(canonicalCall(call.Get("name").Str, cmp.Or(call.Get("args").Raw, "{}")))
	})
}

// canonicalCall normalizes whitespace, escapes and key order, so that equal calls compare equal.
func canonicalCall(name, arguments string) forms.Call {
	decoder := json.NewDecoder(strings.NewReader(arguments))
	decoder.UseNumber()

	var value any
	if err := decoder.Decode(&value); err != nil {
		return forms.Call{Name: name, Arguments: arguments}
	}

	canonical, _ := json.Marshal(value) // it was decoded from JSON
	return forms.Call{Name: name, Arguments: string(canonical)}
}
