// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package docs_test

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// Manifests are matched as text, because many are embedded in a script, a program or another manifest.
var (
	manifestEnd = regexp.MustCompile(`(?m)^ *(?:---|EOF)$`)
	jobKind     = regexp.MustCompile(`\bkind"?: "?Delegation"?[,\s]`)
	messageID   = regexp.MustCompile(`(?m)^[^#\n]*\bmessageId"?: [^\s#]`)
	fixedExpiry = regexp.MustCompile(`(?:notAfter"?:|--not-after|--at)[ ="']+\d{4}-\d\d-\d\d`)
)

// A job without a messageId runs again when it is recreated.
// A schedule's template has no kind, so it doesn't count as a job.
func TestSampleJobsHaveAMessageID(t *testing.T) {
	for name, samples := range readSamples(t) {
		for _, sample := range samples {
			if jobKind.MatchString(sample) && !messageID.MatchString(sample) {
				t.Errorf("%s has a job without a messageId:\n%s", name, sample)
			}
		}
	}
}

func TestSamplesHaveNoDateThatExpires(t *testing.T) {
	for name, samples := range readSamples(t) {
		for _, sample := range samples {
			if date := fixedExpiry.FindString(sample); date != "" {
				t.Errorf("%s has a sample that stops working as time passes: %s", name, date)
			}
		}
	}
}

// readSamples returns what users copy, by file: code blocks, samples and examples. Each has at most one manifest.
func readSamples(t *testing.T) map[string][]string {
	t.Helper()

	samples := map[string][]string{}
	for name, text := range readTextFiles(t) {
		switch {
		case path.Ext(name) == ".md":
			for _, block := range codeBlock.FindAllString(text, -1) {
				samples[name] = append(samples[name], manifestEnd.Split(block, -1)...)
			}
		case strings.HasPrefix(name, "config/samples/"), strings.HasPrefix(name, "examples/"), path.Base(name) == "NOTES.txt":
			samples[name] = manifestEnd.Split(text, -1)
		}
	}
	return samples
}
