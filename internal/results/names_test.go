// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestName(t *testing.T) {
	cases := map[string]struct {
		title     string
		mediaType string
		wantName  string
		wantTitle string
	}{
		"keeps a safe name": {
			title:     "report.md",
			mediaType: "text/markdown",
			wantName:  "report.md",
		},
		"adds the extension of the media type": {
			title:     "report",
			mediaType: "text/markdown; charset=utf-8",
			wantName:  "report.md",
		},
		"replaces spaces, and takes no version for an extension": {
			title:     "Offer v1.2",
			mediaType: "application/pdf",
			wantName:  "Offer-v1.2.pdf",
			wantTitle: "Offer v1.2",
		},
		"understands the suffix of a media type": {
			title:     "result",
			mediaType: "application/vnd.acme+json",
			wantName:  "result.json",
		},
		"adds no extension for an unknown media type": {
			title:     "scan",
			mediaType: "application/x-unknown",
			wantName:  "scan",
		},
		"drops directories": {
			title:     "../../etc/passwd",
			mediaType: "text/plain",
			wantName:  "passwd.txt",
			wantTitle: "../../etc/passwd",
		},
		"drops Windows directories": {
			title:     `C:\temp\a.csv`,
			mediaType: "text/csv",
			wantName:  "a.csv",
			wantTitle: `C:\temp\a.csv`,
		},
		"replaces a name without ASCII letters": {
			title:     "報告書.md",
			mediaType: "text/markdown",
			wantName:  "artifact.md",
			wantTitle: "報告書.md",
		},
		"makes no hidden file": {
			title:     ".env",
			mediaType: "text/plain",
			wantName:  "artifact.env",
		},
		"drops a leading hyphen": {
			title:     "-rf",
			mediaType: "text/plain",
			wantName:  "rf.txt",
			wantTitle: "-rf",
		},
		"replaces the name of the parent directory": {
			title:     "..",
			mediaType: "text/plain",
			wantName:  "artifact.txt",
			wantTitle: "..",
		},
		"avoids Windows device names": {
			title:     "nul.txt",
			mediaType: "text/plain",
			wantName:  "artifact-nul.txt",
		},
		"shortens a long name": {
			title:     strings.Repeat("x", 300) + ".md",
			mediaType: "text/markdown",
			wantName:  strings.Repeat("x", 200) + ".md",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			part := Part{Title: tc.title, ArtifactPart: wire.ArtifactPart{MediaType: tc.mediaType}}

			gotName, gotTitle := namer{}.name(part)

			if gotName != tc.wantName {
				t.Errorf("the name is %q, want %q", gotName, tc.wantName)
			}
			if gotTitle != tc.wantTitle {
				t.Errorf("the title is %q, want %q", gotTitle, tc.wantTitle)
			}
		})
	}
}

func TestName_isUnique(t *testing.T) {
	names := namer{}
	seen := map[string]bool{}

	for i := range 3000 {
		title := []string{"a.md", "A.md", fmt.Sprintf("a-%d.md", i%50)}[i%3]
		name, _ := names.name(Part{Title: title})

		if seen[strings.ToLower(name)] {
			t.Fatalf("%s comes twice", name)
		}
		seen[strings.ToLower(name)] = true
	}
}

// Whatever an agent calls a part, its name is a file in the directory and a ConfigMap's key.
func FuzzName(f *testing.F) {
	for _, seed := range []string{"report.md", "../x", "a/b", "\x00", "con", strings.Repeat(".", 300), "é.é"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, title string) {
		name, _ := namer{}.name(Part{Title: title})

		if name == "" || strings.HasPrefix(name, ".") {
			t.Errorf("%q is called %q, want a visible file name", title, name)
		}
		if len(name) > 240 || invalidKeyChars.MatchString(name) {
			t.Errorf("%q is called %q, want a ConfigMap key of at most 240 bytes", title, name)
		}
	})
}
