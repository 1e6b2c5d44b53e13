// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package docs_test checks that the pages, sections and tests that the repository refers to exist,
// and that its samples are safe to copy.
package docs_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var (
	repository         = os.DirFS("..")
	skippedDirectories = []string{".git", ".local", "bin", "dist", "node_modules"}

	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	relativeLink = regexp.MustCompile(`(?:\]\(|(?:href|src)=")([\w./#-]+)[)"]`)
	// pageMention is a path from the repository's root, alone or in a URL of this repository.
	pageMention = regexp.MustCompile(`(?:[^\w/]|\.\./|/delegation-operator/blob/main/)(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)

	citedTest    = regexp.MustCompile(`\b(?:Test|Fuzz)[A-Z]\w+`)
	declaredTest = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
)

func TestMentionedPagesExist(t *testing.T) {
	files := readTextFiles(t)

	for name, text := range files {
		for _, m := range pageMention.FindAllStringSubmatch(text, -1) {
			expectTarget(t, files, name, ".", m[1])
		}
	}
}

func TestRelativeLinksHaveTargets(t *testing.T) {
	files := readTextFiles(t)

	for name, text := range files {
		if path.Ext(name) != ".md" {
			continue
		}

		prose := codeBlock.ReplaceAllString(text, "")
		for _, m := range relativeLink.FindAllStringSubmatch(prose, -1) {
			expectTarget(t, files, name, path.Dir(name), m[1])
		}
	}
}

func TestCitedTestsExist(t *testing.T) {
	files := readTextFiles(t)
	declared := map[string]bool{}
	for _, text := range files {
		for _, m := range declaredTest.FindAllStringSubmatch(text, -1) {
			declared[m[1]] = true
		}
	}

	for name, text := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, test := range citedTest.FindAllString(text, -1) {
			if !declared[test] {
				t.Errorf("%s cites %s, which doesn't exist", name, test)
			}
		}
	}
}

// A user can do nothing with the name of a test, except where it is the evidence for a promise.
func TestOnlyPagesWithPromisesNameTests(t *testing.T) {
	allowed := []string{"docs/contributing/promises.md", "docs/contributing/development.md", "test/integration/security/README.md"}

	for name, text := range readTextFiles(t) {
		isPage := path.Ext(name) == ".md" && !strings.Contains(name, "/testdata/")
		if !isPage || slices.Contains(allowed, name) {
			continue
		}
		for _, test := range citedTest.FindAllString(text, -1) {
			t.Errorf("%s names %s: remove the name, because only %s may name tests", name, test, strings.Join(allowed, ", "))
		}
	}
}

// make prepare-release removes the notice from the installation guide and the changelog, so anywhere else it would become false.
func TestNoOtherPageSaysThatNothingIsReleased(t *testing.T) {
	allowed := []string{"docs/install.md", "CHANGELOG.md", "hack/prepare-release.sh"}
	notice := regexp.MustCompile(`(?i)(no release|not released) yet`)

	for name, text := range readTextFiles(t) {
		if found := notice.FindString(text); found != "" && !slices.Contains(allowed, name) {
			t.Errorf("%s says %q: link to docs/install.md#get-the-image instead", name, found)
		}
	}
}

// expectTarget checks that a link in the source file, relative to dir, leads to an existing file and heading.
func expectTarget(t *testing.T, files map[string]string, source, dir, link string) {
	t.Helper()

	file, anchor, _ := strings.Cut(link, "#")
	target := source
	if file != "" {
		target = path.Join(dir, file)
	}

	if _, err := fs.Stat(repository, target); err != nil {
		t.Errorf("%s refers to %s, which doesn't exist", source, link)
		return
	}
	if anchor != "" && !hasAnchor(files[target], anchor) {
		t.Errorf("%s refers to %s, but the page has no such heading", source, link)
	}
}

// hasAnchor derives anchors from headings as GitHub does.
func hasAnchor(page, anchor string) bool {
	headings := heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1)
	return slices.ContainsFunc(headings, func(m []string) bool {
		words := punctuation.ReplaceAllString(strings.ToLower(m[1]), "")
		return anchor == strings.ReplaceAll(words, " ", "-")
	})
}

// readTextFiles returns the repository's text files by path, without build output and downloads.
func readTextFiles(t *testing.T) map[string]string {
	t.Helper()

	files := map[string]string{}
	err := fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains(skippedDirectories, entry.Name()):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}

		content, err := fs.ReadFile(repository, name)
		if utf8.Valid(content) {
			files[name] = string(content)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
