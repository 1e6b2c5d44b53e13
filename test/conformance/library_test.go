// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/postgres"
)

// A new module has an agent on a2a-go. It then imports the library, and finally becomes the library's example.
func TestLibraryImportsNeitherOperatorNorKubernetes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(script string) []string {
		t.Helper()
		var stderr strings.Builder
		cmd := exec.Command("sh", "-ec", script, "sh", must(filepath.Abs("../../pkg/idempotency")), library)
		cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "GOWORK=off")
		output, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, &stderr)
		}
		return strings.Fields(string(output))
	}
	list := func() (build, graph []string) {
		return run(`go list -mod=mod -deps -f '{{with .Module}}{{.Path}}@{{.Version}}{{end}}' . | sort -u`),
			run(`go list -mod=mod -m -f '{{.Path}}@{{.Version}}' all`)
	}
	subtract := func(all, known []string) []string {
		return slices.DeleteFunc(all, func(module string) bool { return slices.Contains(known, module) })
	}

	// The checkout's go.sum files save queries to the checksum database.
	run(`cat "$1/go.sum" "$1/../../go.sum" > go.sum
		go mod init example.com/agent
		go mod edit -require="$(go -C "$1" list -m -f '{{.Path}}@{{.Version}}' github.com/a2aproject/a2a-go/v2)"
		echo 'package main; import _ "github.com/a2aproject/a2a-go/v2/a2asrv"' > main.go`)
	plainBuild, plainGraph := list()
	run(`go mod edit -require="$2@v0.0.0" -replace="$2=$1"`)
	for _, stage := range []struct{ name, script string }{
		{"the root package", `echo "package main; import _ \"$2\"" > main.go`},
		{"the example, with SQLite", `cp "$1/example/main.go" .`},
	} {
		run(stage.script)
		build, graph := list()
		build, graph = subtract(build, plainBuild), subtract(graph, plainGraph)
		t.Logf("%s adds or raises %d modules in the build and %d in go list -m all:\n%s\n%s", stage.name, len(build), len(graph), build, graph)
		for _, module := range graph {
			if strings.Contains(module, "k8s.io") || strings.Contains(module, "/delegation-operator@") {
				t.Errorf("%s adds the module %s", stage.name, module)
			}
		}
	}
}

// The library can't start PostgreSQL itself, because the helper for that belongs to the operator's module.
func TestLibraryStoresOnPostgres(t *testing.T) {
	t.Parallel()
	url := postgres.Start(t).Database(t) + "&default_transaction_isolation=serializable"
	cmd := exec.Command("go", "test", "-vet=off", "-count=1", "-v", "-run=^TestPostgresStores$", library+"/storetest")
	cmd.Env = append(os.Environ(), "TEST_POSTGRES_URL="+url)
	if output, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(output), "--- PASS: TestPostgresStores (") {
		t.Errorf("%v\n%s", err, output)
	}
}
