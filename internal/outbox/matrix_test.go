// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

var update = flag.Bool("update", false, "write testdata/matrix.golden from what the decision does")

const matrixHeader = `# The next step of a Delegation in each phase, with the phase, the reason and the number of status writes before that step.
# The first line of a block applies if no call has a result, and after every outcome of every call that the block doesn't list.
`

// TestMatrix compares the step for every phase and every outcome of every call with a file that a person has reviewed. A phase that is new
// in the source needs an entry in situations.
func TestMatrix(t *testing.T) {
	outcomes := constants(t, filepath.Join("..", "agent", "wire", "exchange.go"), "Outcome")
	calls := constants(t, "calls.go", "Operation")
	phases := append([]string{""}, constants(t, filepath.Join("..", "..", "api", "v1alpha1", "delegation_status.go"), "Phase")...)
	var table strings.Builder
	table.WriteString(matrixHeader)
	for _, phase := range phases {
		newSituation, ok := situations[v1alpha1.Phase(phase)]
		if !ok {
			t.Errorf("phase %q has no row: add it to situations", phase)
			continue
		}
		for _, isDeleted := range []bool{false, true} {
			describe := func(see func(*world)) string {
				w := newSituation().at(2 * time.Second)
				see(w)
				if isDeleted {
					w.deleted(time.Second)
				}
				return describeRest(t, w.State)
			}
			usual := describe(func(*world) {})
			fmt.Fprintf(&table, "\n%s%s -> %s\n", cmp.Or(phase, "New"), map[bool]string{true: ", being deleted"}[isDeleted], usual)
			for _, call := range calls {
				var steps []string
				outcomesByStep := map[string][]string{}
				for _, outcome := range outcomes {
					step := describe(func(w *world) { addResult(w, Operation(call), wire.Outcome(outcome)) })
					if step != usual && outcomesByStep[step] == nil {
						steps = append(steps, step)
					}
					outcomesByStep[step] = append(outcomesByStep[step], outcome)
				}
				for _, step := range steps {
					fmt.Fprintf(&table, "  after %s %s -> %s\n", call, strings.Join(outcomesByStep[step], "|"), step)
				}
			}
		}
	}
	const golden = "testdata/matrix.golden"
	if *update {
		if err := os.WriteFile(golden, []byte(table.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	compareLines(t, strings.Split(table.String(), "\n"), strings.Split(string(want), "\n"))
}

func compareLines(t *testing.T, got, want []string) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		var g, w string
		if i < len(got) {
			g = got[i]
		}
		if i < len(want) {
			w = want[i]
		}
		if g != w {
			t.Fatalf("line %d is\n%s\nand was\n%s\nreview the difference, then write the file with -update", i+1, g, w)
		}
	}
}

// situations is a Delegation in each phase.
var situations = map[v1alpha1.Phase]func() *world{
	"":                          withGeneratedID,
	v1alpha1.PhasePending:       func() *world { return newWorld().recorded(1, wire.Unauthorized) },
	v1alpha1.PhaseSending:       func() *world { return newWorld().recorded(1, wire.Ambiguous) },
	v1alpha1.PhaseSubmitted:     func() *world { return newWorld().bound(v1alpha1.TaskStateSubmitted) },
	v1alpha1.PhaseWorking:       func() *world { return newWorld().bound(v1alpha1.TaskStateWorking) },
	v1alpha1.PhaseInputRequired: func() *world { return newWorld().bound(v1alpha1.TaskStateInputRequired) },
	v1alpha1.PhaseAuthRequired:  func() *world { return newWorld().bound(v1alpha1.TaskStateAuthRequired) },
	v1alpha1.PhaseCompleted:     func() *world { return newWorld().bound(v1alpha1.TaskStateCompleted) },
	v1alpha1.PhaseCanceled:      func() *world { return newWorld().bound(v1alpha1.TaskStateCanceled) },
	v1alpha1.PhaseFailed:        func() *world { return newWorld().bound(v1alpha1.TaskStateFailed) },
	v1alpha1.PhaseRejected:      func() *world { return newWorld().recorded(1, wire.Refused) },
	v1alpha1.PhaseUndelivered: func() *world {
		w := withGeneratedID()
		w.Delegation.Spec.NotAfter = stampTime(start.Add(-time.Hour))
		w.write()
		return w
	},
	v1alpha1.PhaseUnknown: func() *world { return unknownFor(0) },
}

// addResult adds the result of a call. An accepted call shows a working task.
func addResult(w *world, call Operation, outcome wire.Outcome) {
	w.result(call, outcome)
	if outcome == wire.Accepted {
		w.Result.Task = &wire.Task{ID: "t-5a", ContextID: "c-recon-09", State: v1alpha1.TaskStateWorking, Timestamp: start.Add(time.Second)}
	}
}

// describeRest describes the first step that isn't an Update, and the status before it.
func describeRest(t *testing.T, s State) string {
	t.Helper()
	step, status, writes := takeSteps(t, s)
	state := "no status"
	if status.Phase != "" {
		state = fmt.Sprintf("%s/%s", status.Phase, status.Reason())
	}
	return fmt.Sprintf("%s (%s, writes: %d)", describeStep(step), state, writes)
}

// constants returns the values of the string constants of a type in a source file.
func constants(t *testing.T, file, kind string) []string {
	t.Helper()
	source, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	ast.Inspect(source, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return true
		}
		if name, ok := spec.Type.(*ast.Ident); ok && name.Name == kind {
			for _, v := range spec.Values {
				value, err := strconv.Unquote(v.(*ast.BasicLit).Value)
				if err != nil {
					t.Fatal(err)
				}
				out = append(out, value)
			}
		}
		return true
	})
	if len(out) == 0 || slices.Contains(out[1:], out[0]) {
		t.Fatalf("%s has no constants of type %s", file, kind)
	}
	return out
}
