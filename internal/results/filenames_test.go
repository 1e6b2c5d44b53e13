// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFileName(t *testing.T) {
	for name, tc := range map[string]struct{ title, want string }{
		"keeps Japanese":                  {title: "請求書.pdf", want: "請求書.pdf"},
		"keeps umlauts and spaces":        {title: "Übersicht März.csv", want: "Übersicht März.csv"},
		"keeps a Persian non-joiner":      {title: "نامه\u200cها.pdf", want: "نامه\u200cها.pdf"},
		"adds the media type's extension": {title: "Отчёт v1.2", want: "Отчёт v1.2.csv"},
		"drops directories":               {title: `../..\Отчёт.csv`, want: "Отчёт.csv"},
		"replaces the parent directory":   {title: "..", want: "artifact.csv"},
		"replaces the root directory":     {title: "/", want: "artifact.csv"},
		"drops bidi controls":             {title: "é\u202efdp\u200f.exe", want: "éfdp.exe"},
		"drops control characters":        {title: "é\x1b\x00\n1.csv", want: "é 1.csv"},
		"makes no hidden file":            {title: "\u200b. .é.csv", want: "é.csv"},
		"makes no flag":                   {title: "--é.csv", want: "é.csv"},
		"replaces what Windows reserves":  {title: `é:a*b?.csv`, want: "é-a-b-.csv"},
		"drops trailing dots and spaces":  {title: "é.pdf. .", want: "é.pdf"},
		"avoids a device with a space":    {title: "NUL .é.csv", want: "artifact-NUL .é.csv"},
		"avoids a superscript device":     {title: "COM¹.csv", want: "artifact-COM¹.csv"},
		"avoids the console":              {title: "conout$", want: "artifact-conout$.csv"},
		"shortens between characters":     {title: strings.Repeat("書", 100) + ".pdf", want: strings.Repeat("書", 66) + ".pdf"},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "file name", fileNamesOf(tc.title)[0], tc.want)
		})
	}
}

func TestFileNamesAreUnique(t *testing.T) {
	for name, tc := range map[string]struct{ titles, want []string }{
		"equal names":           {titles: []string{"書.pdf", "書.pdf"}, want: []string{"書.pdf", "書-2.pdf"}},
		"another case":          {titles: []string{"σ.pdf", "Σ.pdf", "ς.pdf"}, want: []string{"σ.pdf", "Σ-2.pdf", "ς-3.pdf"}},
		"another normalization": {titles: []string{"é.pdf", "e\u0301.pdf"}, want: []string{"é.pdf", "é-2.pdf"}},
		"another directory":     {titles: []string{"a.pdf", "b/a.pdf"}, want: []string{"a.pdf", "a-2.pdf"}},
		"another's stored name": {titles: []string{"ſ.pdf", "s.pdf"}, want: []string{"ſ-2.pdf", "s.pdf"}},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "file names", fileNamesOf(tc.titles...), tc.want)
		})
	}
}

func FuzzFileName(f *testing.F) {
	for _, seed := range []string{"書.md", "../é", "é/", "/", "\x00", "\xff", ".\u200b.", "con .é"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, title string) {
		for _, name := range []string{fileNamesOf(title)[0], CleanFileName(title)} {
			if !filepath.IsLocal(name) || strings.ContainsAny(name, `/\`+reservedChars) || name[0] == '.' {
				t.Errorf("%q is called %q, want a visible file in the directory", title, name)
			}
			if len(name) > 240 || !utf8.ValidString(name) {
				t.Errorf("%q is called %q, want at most 240 bytes of UTF-8", title, name)
			}
		}
	})
}

// fileNamesOf stores CSV files with the given titles, and returns their names as a reader gets them.
func fileNamesOf(titles ...string) []string {
	var parts []Part
	for _, title := range titles {
		parts = append(parts, Part{Title: title, ArtifactPart: wire.ArtifactPart{MediaType: "text/csv"}})
	}

	return FileNames(List(v1alpha1.Results{Artifacts: Describe(parts)}))
}
