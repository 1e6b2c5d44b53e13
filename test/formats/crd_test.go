// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package formats tests that what earlier releases have stored still opens. See docs/contributing/formats.md.
package formats

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"
)

const (
	// pathList has a line "KIND PATH" for each field that a CRD has ever had.
	pathList = "test/formats/testdata/crd-paths.txt"
	advice   = "This is a stored format: see docs/contributing/formats.md"
)

var sectionStart = regexp.MustCompile(`(?m)^#{2,3} `)

func TestStoredPathsAreListed(t *testing.T) {
	unlisted := sets.List(currentPaths(t).Difference(listedPaths(t)))

	if len(unlisted) > 0 {
		t.Errorf("The CRDs have new fields. %s\nAppend these lines to %s:\n%s", advice, pathList, strings.Join(unlisted, "\n"))
	}
}

// The API server drops a field that its CRD no longer has, and kubectl refuses a manifest or a backup that has it.
func TestStoredPathsDisappearOnlyWithAnUpgradeStep(t *testing.T) {
	steps := upgradeSteps(t)

	for _, line := range sets.List(listedPaths(t).Difference(currentPaths(t))) {
		kind, path, _ := strings.Cut(line, " ")
		if !strings.Contains(steps, "`"+path+"`") {
			t.Errorf("%s has lost `%s`: restore it, or name it under \"### Upgrade steps\" in CHANGELOG.md. %s", kind, path, advice)
		}
	}
}

// upgradeSteps returns the upgrade steps of all releases.
func upgradeSteps(t *testing.T) string {
	t.Helper()

	sections := sectionStart.Split(readFile(t, "CHANGELOG.md"), -1)
	isOther := func(section string) bool { return !strings.HasPrefix(section, "Upgrade steps\n") }
	return strings.Join(slices.DeleteFunc(sections, isOther), "")
}

func listedPaths(t *testing.T) sets.Set[string] {
	t.Helper()

	lines := strings.Split(readFile(t, pathList), "\n")
	isComment := func(line string) bool { return line == "" || strings.HasPrefix(line, "#") }
	return sets.New(slices.DeleteFunc(lines, isComment)...)
}

func currentPaths(t *testing.T) sets.Set[string] {
	t.Helper()

	const directory = "config/crd/bases"
	files, err := os.ReadDir(filepath.Join("../..", directory))
	if err != nil {
		t.Fatal(err)
	}

	paths := sets.New[string]()
	for _, file := range files {
		var crd apiextensionsv1.CustomResourceDefinition
		if err := yaml.Unmarshal([]byte(readFile(t, filepath.Join(directory, file.Name()))), &crd); err != nil {
			t.Fatalf("%s: %v", file.Name(), err)
		}

		for _, version := range crd.Spec.Versions {
			for _, path := range fieldPaths("", version.Schema.OpenAPIV3Schema) {
				paths.Insert(crd.Spec.Names.Kind + " " + strings.TrimPrefix(path, "."))
			}
		}
	}
	return paths
}

// fieldPaths returns the paths of all fields below a schema. [] stands for a list's items, and * for a map's values.
func fieldPaths(prefix string, schema *apiextensionsv1.JSONSchemaProps) []string {
	var paths []string
	for name, field := range schema.Properties {
		paths = append(paths, prefix+"."+name)
		paths = append(paths, fieldPaths(prefix+"."+name, &field)...)
	}

	if schema.Items != nil {
		paths = append(paths, fieldPaths(prefix+"[]", schema.Items.Schema)...)
	}
	if values := schema.AdditionalProperties; values != nil && values.Schema != nil {
		paths = append(paths, fieldPaths(prefix+".*", values.Schema)...)
	}
	return paths
}

// readFile takes a path from the repository's root.
func readFile(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join("../..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
