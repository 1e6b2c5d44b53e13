// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package defects plants defects in the product's source, to show that a simulation finds them. A check that never
// fails proves nothing.
package defects

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var isEnabled = flag.Bool("plant-defects", false, "compile the tests again with planted defects, which must be found")

// Defect is a statement at the beginning of a function.
type Defect struct {
	Name string
	// File is relative to the directory of the test, and has exactly one function or method that is named Function.
	File      string
	Function  string
	Statement string
}

// Binary is the test binary of the current package. It has all defects, and a run turns one of them on.
type Binary string

// Build checks that the function of each defect exists, and compiles the tests of the current package with the
// defects. Without the flag -plant-defects it skips the test after the check.
func Build(t *testing.T, defects []Defect) Binary {
	t.Helper()
	sources := map[string][]byte{}
	for _, d := range defects {
		plant(t, sources, d)
	}
	if !*isEnabled {
		t.Skip("make test-defects compiles and runs the defects")
	}

	binary := filepath.Join(t.TempDir(), "defects.test")
	overlay := writeOverlay(t, sources)
	build := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-c", "-overlay", overlay, "-o", binary)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("compiling the defects: %v\n%s", err, out)
	}
	return Binary(binary)
}

// writeOverlay returns the path of a file for go build -overlay, which replaces files with the sources.
func writeOverlay(t *testing.T, sources map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	replacements := map[string]string{}
	for file, text := range sources {
		replacements[file] = write(fmt.Sprint(len(replacements)), text)
	}

	overlay, _ := json.Marshal(map[string]any{"Replace": replacements}) // strings always have a JSON form
	return write("overlay.json", overlay)
}

// plant adds a defect to the sources, and a file to its package that reads which defect is on.
func plant(t *testing.T, sources map[string][]byte, d Defect) {
	t.Helper()
	if sources[d.File] == nil {
		text, err := os.ReadFile(d.File)
		if err != nil {
			t.Fatal(err)
		}

		clause := regexp.MustCompile(`(?m)^package \w+`).Find(text)
		sources[d.File] = text
		sources[filepath.Join(filepath.Dir(d.File), "planted_defect.go")] = fmt.Appendf(nil,
			`%s; import "os"; var plantedDefect = os.Getenv("PLANTED_DEFECT")`, clause)
	}

	head := regexp.MustCompile(`(?m)^func (\([^)]+\) )?` + d.Function + `\([^{]*\{`)
	if len(head.FindAll(sources[d.File], -1)) != 1 {
		t.Fatalf("%s doesn't have exactly one function %s: say again how to plant the defect %q", d.File, d.Function, d.Name)
	}

	planted := fmt.Appendf(nil, "$0 if plantedDefect == %q { %s };", d.Name, d.Statement)
	sources[d.File] = head.ReplaceAll(sources[d.File], planted)
}

// RequireFound runs the binary with a defect, and fails unless it prints a line such as "seed 7 breaks a promise".
func (b Binary) RequireFound(t *testing.T, d Defect, args ...string) {
	t.Helper()
	run := exec.CommandContext(t.Context(), string(b), args...)
	run.Env = append(os.Environ(), "PLANTED_DEFECT="+d.Name)
	out, _ := run.CombinedOutput() // the run is meant to fail

	found := regexp.MustCompile(`seed \d+ breaks .*`).Find(out)
	if found == nil {
		t.Fatalf("no schedule finds the defect:\n%.2000s", out)
	}
	t.Logf("%s", found)
}
