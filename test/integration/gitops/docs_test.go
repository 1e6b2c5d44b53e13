// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAPIServerAcceptsDocumentedManifests(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)

	for _, page := range []string{"README.md", "docs/security.md"} {
		t.Run(page, func(t *testing.T) {
			objects := documents(t, strings.Join(blocks(readFile(t, page), "yaml"), "---\n"))
			if len(objects) == 0 {
				t.Fatal("the page has no manifest")
			}

			for _, o := range objects {
				o.SetNamespace(s.Namespace)
				configuration := client.ApplyConfigurationFromUnstructured(o)
				err := s.Client.Apply(t.Context(), configuration, client.FieldOwner("kubectl"), client.DryRunAll)
				if err != nil {
					t.Errorf("%s %s is refused: %v", o.GetKind(), o.GetName(), err)
				}
			}
		})
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(harness.Root(t), filepath.FromSlash(path)))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// blocks returns the code blocks of a page in a language.
func blocks(page, language string) []string {
	var out []string
	for _, rest := range strings.Split(page, "```"+language+"\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		out = append(out, block)
	}
	return out
}

// documents returns the objects of a YAML text.
func documents(t *testing.T, text string) []*unstructured.Unstructured {
	t.Helper()
	var objects []*unstructured.Unstructured
	decoder := utilyaml.NewYAMLOrJSONDecoder(strings.NewReader(text), 4096)
	for {
		o := &unstructured.Unstructured{}
		err := decoder.Decode(&o.Object)
		if errors.Is(err, io.EOF) {
			return objects
		}
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}

		objects = append(objects, o)
	}
}
