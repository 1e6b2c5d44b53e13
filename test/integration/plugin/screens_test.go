// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var (
	uuids  = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)
	ages   = regexp.MustCompile(` [0-9]+s `)
	pins   = regexp.MustCompile(`--digest [0-9a-f]{16}`)
	times  = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)
	clocks = regexp.MustCompile(`\b\d\d:\d\d:\d\d \S+ `)
	spans  = regexp.MustCompile(`(after|,) \d+s\b`)
	ports  = regexp.MustCompile(`127\.0\.0\.1:[0-9]+`)
)

// transientLines show phases that pass quickly. Which of them a user sees depends on the speed of the machine.
var transientLines = regexp.MustCompile(`(?m)^[\d:]+ \S+ +\S+ +(Pending|Sending|Submitted|Working)\b.*\n`)

// screenRecorder collects what a user saw, and compares it with the golden files in testdata.
type screenRecorder struct {
	t     *testing.T
	space *harness.Space
	// shown is what was seen, by the name of its file.
	shown map[string]string
	// order has the names of the files in the order of their first use.
	order []string
}

func newScreens(t *testing.T, s *harness.Space) *screenRecorder {
	return &screenRecorder{t: t, space: s, shown: map[string]string{}}
}

// run runs a command, requires an exit code, and appends the command line and its output to a screen.
func (r *screenRecorder) run(file string, code int, args ...string) harness.Ran {
	r.t.Helper()

	ran := r.space.Seen(args...)
	requireExitCode(r.t, ran, code)

	text := commandLine(args) + "\n" + ran.Output
	if code != exitSuccess {
		text += fmt.Sprintf("$ echo $?\n%d\n", code)
	}

	if _, seen := r.shown[file]; !seen {
		r.order = append(r.order, file)
	}
	r.shown[file] += text

	return ran
}

// compare checks the screens against their golden files. With -update, it writes the files instead.
func (r *screenRecorder) compare() {
	r.t.Helper()

	// An id may first appear in a transient line, so both sides number their ids without those lines.
	complete := normalizer{namespace: r.space.Namespace}
	wantSide := normalizer{namespace: r.space.Namespace}
	gotSide := normalizer{namespace: r.space.Namespace}

	for _, name := range r.order {
		screen := complete.normalize(r.shown[name])
		file := filepath.Join("testdata", name+".txt")
		if *update {
			if err := os.WriteFile(file, []byte(screen), 0o644); err != nil {
				r.t.Fatal(err)
			}
			continue
		}

		want := wantSide.normalize(transientLines.ReplaceAllString(readFile(r.t, file), ""))
		got := gotSide.normalize(transientLines.ReplaceAllString(screen, ""))
		if diff := cmp.Diff(want, got); diff != "" {
			r.t.Errorf("the screen differs from %s; if that is intended, run with -update (-want +got):\n%s", file, diff)
		}
	}
}

// commandLine returns a command as a user types it.
func commandLine(args []string) string {
	words := []string{"$ kubectl delegation"}
	for _, arg := range args {
		if strings.ContainsAny(arg, " {}\"") {
			arg = "'" + arg + "'"
		}
		words = append(words, arg)
	}

	return strings.Join(words, " ")
}

// normalizer replaces what differs between two runs: ids, ages, times, digests, ports and the namespace's name.
type normalizer struct {
	namespace string
	// ids are the UUIDs in the order in which they were seen.
	ids []string
}

func (n *normalizer) normalize(text string) string {
	text = uuids.ReplaceAllStringFunc(text, n.numberedID)
	text = ages.ReplaceAllStringFunc(text, func(age string) string { return " 9s" + strings.Repeat(" ", max(1, len(age)-3)) })
	text = pins.ReplaceAllString(text, "--digest 0123456789abcdef")
	text = times.ReplaceAllString(text, "2026-10-01T12:00:00Z")
	text = clocks.ReplaceAllString(text, "12:00:00 UTC ")
	text = spans.ReplaceAllString(text, "$1 9s")
	text = ports.ReplaceAllString(text, "127.0.0.1:8090")

	return strings.ReplaceAll(text, n.namespace, "books")
}

func (n *normalizer) numberedID(id string) string {
	if !slices.Contains(n.ids, id) {
		n.ids = append(n.ids, id)
	}

	number := slices.Index(n.ids, id) + 1
	return fmt.Sprintf("%08x-0000-4000-8000-%012x", number, number)
}
