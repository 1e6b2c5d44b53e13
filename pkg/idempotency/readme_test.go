// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The operator's test/conformance runs example/main.go, and go test runs the other example.
func TestREADMEQuotesTheExamples(t *testing.T) {
	examples := readAsOneLine(t, "example/main.go") + readAsOneLine(t, "seen/example_test.go")

	blocks := regexp.MustCompile("```go (.*?) ```").FindAllStringSubmatch(readAsOneLine(t, "README.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("README.md has no Go code")
	}

	for _, block := range blocks {
		if code := block[1]; !strings.Contains(examples, code) {
			t.Errorf("no example contains this code from README.md: %s", code)
		}
	}
}

// readAsOneLine replaces each run of white space with one space, so that indentation doesn't matter.
func readAsOneLine(t *testing.T, path string) string {
	t.Helper()

	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(string(content)), " ")
}
