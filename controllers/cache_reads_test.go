// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"bytes"
	"encoding/json"
	"flag"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/randfill"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

var update = flag.Bool("update", false, "rewrite "+reviewedReadsFile)

const (
	reviewedReadsFile   = "testdata/dropped_field_reads.txt"
	reviewedReadsHeader = `# These functions read a field that the cache drops from Delegations (see cache_trim.go), or pass a Delegation to a
# function that does. Before you add a read, make sure that it gets only complete objects, or is correct for an empty field.
`
	adviceOnNewRead = `A Delegation from the cache lacks these fields if it is finished, and lacks its message if that is large. Either
  - keep the field in stripFinished, which costs memory for each finished Delegation, or
  - read the Delegation with getComplete first, or make sure that it can't be a trimmed copy, and then record the read:
    go test ./controllers -run TestReadsOfDroppedFieldsAreReviewed -update`
)

// TestReadsOfDroppedFieldsAreReviewed fails if code begins to read a field that the cache drops, since that read would
// silently return zero. It checks the source, so it also finds a read that no test executes.
func TestReadsOfDroppedFieldsAreReviewed(t *testing.T) {
	functions := findDroppedReads(t, listDroppedFields(t))
	if *update {
		text := reviewedReadsHeader
		for _, name := range slices.Sorted(maps.Keys(functions)) {
			text += name + ": " + strings.Join(slices.Sorted(maps.Keys(functions[name].reads)), " ") + "\n"
		}
		if err := os.WriteFile(reviewedReadsFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(reviewedReadsFile)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.TrimPrefix(string(text), reviewedReadsHeader)) {
		name, reads, _ := strings.Cut(line, ":")
		for _, read := range strings.Fields(reads) {
			if _, exists := functions[name].reads[read]; !exists {
				t.Errorf("%s no longer reads %s: remove that from %s", name, read, reviewedReadsFile)
			}
			delete(functions[name].reads, read)
		}
	}
	for name, f := range functions {
		for read, position := range f.reads {
			t.Errorf("%s: %s reads dropped content: %s", position, name, read)
		}
	}
	if t.Failed() {
		t.Log(adviceOnNewRead)
	}
}

// fillEmptyFields gives a random value to each empty field of a struct, and of the structs in it. skips gets the name
// of each field as Type.Field.
func fillEmptyFields(v reflect.Value, skips func(field string) bool) {
	for field, value := range v.Fields() {
		switch {
		case !field.IsExported() || skips(v.Type().Name()+"."+field.Name):
		case value.Kind() == reflect.Struct && field.Type.Name() != "Time":
			fillEmptyFields(value, skips)
		case value.Kind() == reflect.Slice && value.Len() > 0 && field.Type.Elem().Kind() == reflect.Struct:
			fillEmptyFields(value.Index(0), skips)
		default:
			for filler := randfill.NewWithSeed(1).NilChance(0).NumElements(1, 1); value.IsZero(); {
				if value.Kind() == reflect.Pointer {
					value.Set(reflect.New(field.Type.Elem()))
				}
				filler.Fill(value.Addr().Interface())
			}
		}
	}
}

// listDroppedFields returns the fields, as Type.Field, that trimDelegation removes or changes in a completed Delegation
// whose fields are all set. So a new field of the API counts as dropped until stripFinished keeps it.
func listDroppedFields(t *testing.T) map[string]bool {
	t.Helper()
	d, dropped := done(), map[string]bool{}
	// A job that was retried would keep more fields than others do.
	fillEmptyFields(reflect.ValueOf(d).Elem(), func(field string) bool { return field == "DeliveryStatus.Retry" })
	var compare func(complete, trimmed reflect.Value)
	compare = func(complete, trimmed reflect.Value) {
		for field, was := range complete.Fields() {
			switch is := trimmed.FieldByIndex(field.Index); {
			case reflect.DeepEqual(was.Interface(), is.Interface()):
			case !is.IsZero() && reflect.Indirect(is).Kind() == reflect.Struct:
				compare(reflect.Indirect(was), reflect.Indirect(is))
			case is.Kind() == reflect.Slice && is.Len() == was.Len() && field.Type.Elem().Kind() == reflect.Struct:
				compare(was.Index(0), is.Index(0))
			default:
				dropped[complete.Type().Name()+"."+field.Name] = true
			}
		}
	}
	compare(reflect.ValueOf(*d), reflect.ValueOf(*strip(t, d)))
	if !dropped["JobSpec.Message"] || !dropped["Question.Preview"] || dropped["DelegationStatus.Phase"] {
		t.Fatalf("the dropped fields can't be %v", dropped)
	}
	return dropped
}

// function is what the check knows about one function, or about one variable of a package.
type function struct {
	// reads has the dropped fields that it reads, and calls the functions to which it passes a Delegation or a part of one.
	reads, calls map[string]token.Position
}

// findDroppedReads returns the functions of the manager that read dropped fields, by name. A call counts as a read if it
// passes a Delegation to such a function.
func findDroppedReads(t *testing.T, dropped map[string]bool) map[string]function {
	t.Helper()
	functions := map[string]function{}
	visitDeclarations(t, func(name string, declaration ast.Node, info *types.Info, files *token.FileSet) {
		f, assigned := function{map[string]token.Position{}, map[string]token.Position{}}, map[ast.Expr]bool{}
		for node := range ast.Preorder(declaration) {
			switch node := node.(type) {
			case *ast.AssignStmt:
				for _, target := range node.Lhs {
					assigned[target] = node.Tok == token.ASSIGN
				}
			case *ast.SelectorExpr:
				for _, field := range listSelectedFields(info.Selections[node]) {
					if _, short, _ := strings.Cut(field, "."); dropped[field] && !assigned[node] {
						f.reads[short] = files.Position(node.Pos())
					}
				}
			case *ast.Ident:
				if called, ok := info.Uses[node].(*types.Func); ok && takesDelegation(called) {
					f.calls[nameFunction(called)] = files.Position(node.Pos())
				}
			}
		}
		functions[name] = f
	})
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for _, f := range functions {
			for called, position := range f.calls {
				if len(functions[called].reads) > 0 && !slices.ContainsFunc(sameForStrippedCopies, func(safe any) bool { return nameFunctionValue(safe) == called }) {
					f.reads[called[strings.LastIndex(called, ".")+1:]+"()"], hasGrown = position, true
					delete(f.calls, called)
				}
			}
		}
	}
	maps.DeleteFunc(functions, func(_ string, f function) bool { return len(f.reads) == 0 })
	return functions
}

// sameForStrippedCopies read dropped fields, but return the same for a finished Delegation and for its stripped copy.
// TestStrippedCopiesLeadToTheSameDecisions checks that, so calling them needs no review.
var sameForStrippedCopies = []any{
	outbox.StaysFinished, outbox.HasNoCallsLeft, outbox.IsWaiting, outbox.IsActive, outbox.SentMessageID, schedule.FindScheduleName,
}

func nameFunctionValue(f any) string {
	return filepath.Base(runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name())
}

// listSelectedFields returns the fields that x.f goes through, including embedded ones, as Type.Field.
func listSelectedFields(s *types.Selection) (fields []string) {
	if s == nil {
		return nil
	}
	owner, path := s.Recv(), s.Index()
	if s.Kind() != types.FieldVal {
		path = path[:len(path)-1]
		if field, isGetter := strings.CutPrefix(s.Obj().Name(), "Get"); isGetter {
			fields = append(fields, "ObjectMeta."+field)
		}
	}
	for _, index := range path {
		field := dereference(owner).Underlying().(*types.Struct).Field(index)
		fields, owner = append(fields, nameType(owner)+"."+field.Name()), field.Type()
	}
	return fields
}

func takesDelegation(f *types.Func) bool {
	inputs := append(slices.Collect(f.Signature().Params().Variables()), f.Signature().Recv())
	return slices.ContainsFunc(inputs, func(v *types.Var) bool {
		return v != nil && slices.Contains([]string{"Delegation", "DelegationSpec", "JobSpec", "DelegationStatus", "Question"}, nameType(v.Type()))
	})
}

func nameFunction(f *types.Func) string {
	if receiver := f.Signature().Recv(); receiver != nil {
		return f.Pkg().Name() + "." + nameType(receiver.Type()) + "." + f.Name()
	}
	return f.Pkg().Name() + "." + f.Name()
}

func nameType(t types.Type) string {
	if named, ok := dereference(t).(*types.Named); ok {
		return named.Obj().Name()
	}
	return ""
}

func dereference(t types.Type) types.Type {
	if pointer, ok := types.Unalias(t).(*types.Pointer); ok {
		t = pointer.Elem()
	}
	return types.Unalias(t)
}

// visitDeclarations type-checks this package and each package that it imports and that knows Delegations. It visits
// their functions and variables, except generated ones.
func visitDeclarations(t *testing.T, visit func(string, ast.Node, *types.Info, *token.FileSet)) {
	t.Helper()
	list := exec.Command("go", "list", "-json=ImportPath,Dir,Export,GoFiles,Deps", "-export", "-deps", ".")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	api, exports, files := reflect.TypeFor[v1alpha1.Delegation]().PkgPath(), map[string]string{}, token.NewFileSet()
	config := types.Config{Importer: importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); { // a package follows its imports
		var p struct {
			ImportPath, Dir, Export string
			GoFiles, Deps           []string
		}
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		if exports[p.ImportPath] = p.Export; p.ImportPath != api && !slices.Contains(p.Deps, api) {
			continue
		}
		parsed := make([]*ast.File, len(p.GoFiles))
		for i, name := range p.GoFiles {
			if parsed[i], err = parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.ParseComments); err != nil {
				t.Fatal(err)
			}
		}
		info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}
		checked, err := config.Check(p.ImportPath, files, parsed, info)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range slices.DeleteFunc(parsed, ast.IsGenerated) {
			ast.Inspect(file, func(node ast.Node) bool {
				switch node := node.(type) {
				case *ast.FuncDecl:
					visit(nameFunction(info.Defs[node.Name].(*types.Func)), node, info, files)
				case *ast.ValueSpec:
					visit(checked.Name()+"."+node.Names[0].Name, node, info, files)
				default:
					return true
				}
				return false
			})
		}
	}
}
