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

	// The checkout's go.sum files save queries to the checksum database.
	dir := t.TempDir()
	runScript(t, dir, `cat "$1/go.sum" "$1/../../go.sum" > go.sum
		go mod init example.com/agent
		go mod edit -require="$(go -C "$1" list -m -f '{{.Path}}@{{.Version}}' github.com/a2aproject/a2a-go/v2)"
		echo 'package main; import _ "github.com/a2aproject/a2a-go/v2/a2asrv"' > main.go`)
	plainBuild, plainGraph := listModules(t, dir)
	runScript(t, dir, `go mod edit -require="$2@v0.0.0" -replace="$2=$1"`)

	stages := []struct {
		name   string
		script string
	}{
		{name: "the root package", script: `echo "package main; import _ \"$2\"" > main.go`},
		{name: "the example, with SQLite", script: `cp "$1/example/main.go" .`},
	}
	for _, stage := range stages {
		runScript(t, dir, stage.script)

		build, graph := listModules(t, dir)
		build = subtract(build, plainBuild)
		graph = subtract(graph, plainGraph)
		t.Logf("%s adds or raises %d modules in the build and %d in go list -m all:\n%s\n%s", stage.name, len(build), len(graph), build, graph)

		for _, module := range graph {
			if strings.Contains(module, "k8s.io") || strings.Contains(module, "/delegation-operator@") {
				t.Errorf("%s adds the module %s, want neither Kubernetes nor the operator", stage.name, module)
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

	output, err := cmd.CombinedOutput()

	if err != nil || !strings.Contains(string(output), "--- PASS: TestPostgresStores (") {
		t.Errorf("go test returned %v, want the store tests to run and pass:\n%s", err, output)
	}
}

// runScript returns the words that a shell script prints. $1 is the library's directory, and $2 its module path.
func runScript(t *testing.T, dir, script string) []string {
	t.Helper()

	libraryDir, err := filepath.Abs("../../pkg/idempotency")
	must(t, err)

	var stderr strings.Builder
	cmd := exec.Command("sh", "-ec", script, "sh", libraryDir, library)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	cmd.Env = append(os.Environ(), "GOWORK=off")

	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, &stderr)
	}
	return strings.Fields(string(output))
}

// listModules returns the modules that the program in dir is built from, and those in its module graph.
func listModules(t *testing.T, dir string) (build, graph []string) {
	t.Helper()

	build = runScript(t, dir, `go list -mod=mod -deps -f '{{with .Module}}{{.Path}}@{{.Version}}{{end}}' . | sort -u`)
	graph = runScript(t, dir, `go list -mod=mod -m -f '{{.Path}}@{{.Version}}' all`)
	return build, graph
}

func subtract(modules, known []string) []string {
	return slices.DeleteFunc(modules, func(module string) bool { return slices.Contains(known, module) })
}
