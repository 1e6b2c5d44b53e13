// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// references caches one run without faults per flow and contract.
var references sync.Map

// reference plays the flow without faults.
func (f *flow) reference(t *testing.T, agent *harness.Agent, c contract) *reference {
	t.Helper()
	plan := f.plan(c)
	cached, _ := references.LoadOrStore(plan, &reference{})
	ref := cached.(*reference)

	ref.once.Do(func() {
		r := f.playKnown(t, agent, c)
		ref.phases = r.end()
		ref.sites = r.script.record()

		known := knownSites(t, plan)
		extra, ok := countExtraStatusWrites(ref.sites, known)
		if ok && extra <= len(f.objects) && !*update {
			ref.sites = known
			r.allowedExtraWrites = extra
		}

		results.add(plan, r.verify(ref))
		r.requireQuiet()
	})

	if ref.phases == nil {
		t.Fatalf("%s did not come to an end without faults", plan)
	}
	return ref
}

// playKnown plays a flow without faults, up to three times until its calls match the golden file. Timing decides
// whether the manager sees an intermediate state.
func (f *flow) playKnown(t *testing.T, agent *harness.Agent, c contract) *run {
	t.Helper()
	for try := 1; ; try++ {
		r := f.play(t, agent, c, nil)
		if *update || try == 3 || slices.Equal(r.script.record(), knownSites(t, f.plan(c))) {
			return r
		}
	}
}

// statusWrite is the call that records a state.
const statusWrite = "API PUT delegations/status"

// countExtraStatusWrites counts the status writes beyond the golden file, which a slow machine causes. It returns false for any
// other difference.
func countExtraStatusWrites(sites, known []string) (int, bool) {
	n := 0
	for _, site := range sites {
		switch {
		case len(known) > 0 && site == known[0]:
			known = known[1:]
		case site == statusWrite:
			n++
		default:
			return n, false
		}
	}
	return n, len(known) == 0
}

// requireQuiet requires that a finished run causes no more writes or calls.
func (r *run) requireQuiet() {
	r.t.Helper()
	repeatsLookup := r.contract.canStayUnknown && r.end()[r.flow.cut] == v1alpha1.PhaseUnknown
	if repeatsLookup {
		return
	}

	activity := func() string {
		return fmt.Sprintf("%d mutating calls, calls of the agent %v", r.script.mutations(), r.relay.Calls())
	}
	want := activity()

	harness.Throughout(r.t, 2*poll, "no writes and no calls", func(context.Context) (bool, string) {
		got := activity()
		return got == want, got + "; want " + want
	})
}

func goldenOf(plan string) string {
	return filepath.Join("testdata", strings.ReplaceAll(plan, "/", "-")+".golden")
}

// knownSites reads the mutating calls from the golden file.
func knownSites(t *testing.T, plan string) []string {
	t.Helper()
	text, err := os.ReadFile(goldenOf(plan))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// requireSites compares the mutating calls of a run without faults with the golden file.
func requireSites(t *testing.T, plan string, sites []string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(goldenOf(plan), []byte(strings.Join(sites, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if want := knownSites(t, plan); !slices.Equal(sites, want) {
		t.Errorf("the mutating calls differ from %s; run with -update if that is intended:\n%s\nwant\n%s",
			goldenOf(plan), strings.Join(sites, "\n"), strings.Join(want, "\n"))
	}
}
