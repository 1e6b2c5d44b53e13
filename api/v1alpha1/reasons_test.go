// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	repository = "../.."
	modulePath = "github.com/delegation-dev/delegation-operator"
	apiPath    = modulePath + "/api/v1alpha1"
)

// TestReasonsInUseAreThoseOfTheTable type-checks the code of the programs. The compiler alone would accept any string
// literal as a Reason. The notifier, a module of its own, isn't checked: it writes no conditions.
func TestReasonsInUseAreThoseOfTheTable(t *testing.T) {
	var users []string
	for _, p := range listPackages(t, "./cmd/...", "./controllers/...", "./internal/...") {
		if slices.Contains(p.Deps, apiPath) {
			users = append(users, p.ImportPath)
		}
	}

	packages := listPackages(t, append([]string{"-export", "-deps"}, users...)...)
	c := &reasonChecker{t: t, files: token.NewFileSet(), produced: map[Reason]bool{}}
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(packages[path].Export)
	})

	c.checkConstants()
	for _, path := range users {
		c.checkPackage(packages[path])
	}

	for reason := range reasonClasses {
		if !c.produced[reason] {
			t.Errorf("the table has the reason %s, but no program reports it", reason)
		}
	}
}

func TestTroubleshootingListsEachReasonThatNeedsUserAction(t *testing.T) {
	const file = "docs/troubleshooting.md"
	page, err := os.ReadFile(filepath.Join(repository, file))
	if err != nil {
		t.Fatal(err)
	}

	isListed := map[Reason]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| (`[^|]+`) \\|").FindAllSubmatch(page, -1) {
		for name := range strings.SplitSeq(string(row[1]), ", ") {
			reason := Reason(strings.Trim(name, "`"))
			isListed[reason] = true
			if reason.Class() == "" {
				t.Errorf("%s explains %s, which reasonClasses in reasons.go doesn't have: remove the entry", file, reason)
			}
		}
	}

	for reason, class := range reasonClasses {
		needsUserAction := class != ClassInProgress && class != ClassReady
		if needsUserAction && !isListed[reason] {
			t.Errorf("%s doesn't say what to do about %s: add a row to one of its tables", file, reason)
		}
	}
}

// listedPackage is a part of the output of go list.
type listedPackage struct {
	ImportPath string
	Dir        string
	Export     string
	GoFiles    []string
	Deps       []string
}

// listPackages runs go list, and returns the packages by their import paths.
func listPackages(t *testing.T, args ...string) map[string]listedPackage {
	t.Helper()

	cmd := exec.Command("go", append([]string{"list", "-json=ImportPath,Dir,Export,GoFiles,Deps"}, args...)...)
	cmd.Dir = repository
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}

	packages := map[string]listedPackage{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		packages[p.ImportPath] = p
	}
	return packages
}

// reasonChecker reports every way in which code makes a reason that isn't a constant of the table.
type reasonChecker struct {
	t        *testing.T
	files    *token.FileSet
	importer types.Importer
	// info describes the package that is being checked.
	info *types.Info
	// produced has the reasons that occur outside of comparisons.
	produced map[Reason]bool
}

func isReason(t types.Type) bool { return t != nil && types.Unalias(t).String() == apiPath+".Reason" }

func (c *reasonChecker) checkConstants() {
	api, err := c.importer.Import(apiPath)
	if err != nil {
		c.t.Fatal(err)
	}

	for _, name := range api.Scope().Names() {
		value, isConstant := api.Scope().Lookup(name).(*types.Const)
		if !isConstant || !isReason(value.Type()) {
			continue
		}

		if Reason(constant.StringVal(value.Val())).Class() == "" {
			c.t.Errorf("the constant %s has no class: add it to the table", name)
		}
	}
}

func (c *reasonChecker) checkPackage(p listedPackage) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(c.files, filepath.Join(p.Dir, name), nil, 0)
		if err != nil {
			c.t.Fatal(err)
		}
		files = append(files, file)
	}

	c.info = &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	if _, err := (&types.Config{Importer: c.importer}).Check(p.ImportPath, c.files, files, c.info); err != nil {
		c.t.Fatal(err)
	}

	for _, file := range files {
		ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
			switch node := node.(type) {
			case *ast.KeyValueExpr:
				c.checkWrite(node.Key, node.Value)
			case *ast.AssignStmt:
				for i, target := range node.Lhs {
					c.checkWrite(target, node.Rhs[min(i, len(node.Rhs)-1)])
				}
			case ast.Expr:
				c.checkValue(node, parents[len(parents)-1])
			}
			return true
		})
	}
}

// checkValue refuses a Reason that is a literal, another constant, a conversion or a concatenation.
func (c *reasonChecker) checkValue(e ast.Expr, parent ast.Node) {
	typed := c.info.Types[e]
	if !typed.IsValue() || !isReason(typed.Type) {
		return
	}

	named, isConstant := c.findObject(e).(*types.Const)
	isConstantOfTheTable := isConstant && isReason(named.Type()) && named.Pkg().Path() == apiPath
	if isConstantOfTheTable {
		switch parent.(type) {
		case *ast.BinaryExpr, *ast.CaseClause:
		default:
			c.produced[Reason(constant.StringVal(named.Val()))] = true
		}
		return
	}

	_, isConcatenation := e.(*ast.BinaryExpr)
	call, isCall := e.(*ast.CallExpr)
	isConversion := isCall && c.info.Types[call.Fun].IsType()
	isOtherConstant := typed.Value != nil && constant.StringVal(typed.Value) != ""
	if isConcatenation || isConversion || isOtherConstant {
		c.t.Errorf("%s: %s is used as a reason: use a constant of the table", c.files.Position(e.Pos()), types.ExprString(e))
	}
}

// checkWrite requires the Reason of a metav1.Condition to be string(reason). The cache also interns that string.
func (c *reasonChecker) checkWrite(target, value ast.Expr) {
	metav1, err := c.importer.Import("k8s.io/apimachinery/pkg/apis/meta/v1")
	if err != nil {
		c.t.Fatal(err)
	}

	field, _, _ := types.LookupFieldOrMethod(metav1.Scope().Lookup("Condition").Type(), false, nil, "Reason")
	if c.findObject(target) != field {
		return
	}

	inner := value
	for _, wrapper := range []string{"intern", "string"} {
		if call, ok := inner.(*ast.CallExpr); ok && types.ExprString(call.Fun) == wrapper {
			inner = call.Args[0]
		}
	}
	if !isReason(c.info.TypeOf(inner)) {
		c.t.Errorf("%s: %s becomes the reason of a condition, but isn't a Reason: use internal/kube/conditions",
			c.files.Position(value.Pos()), types.ExprString(value))
	}
}

// findObject returns what a name or a selector refers to; nil for other expressions.
func (c *reasonChecker) findObject(e ast.Expr) types.Object {
	if selector, ok := e.(*ast.SelectorExpr); ok {
		e = selector.Sel
	}
	name, _ := e.(*ast.Ident)
	return c.info.Uses[name]
}
