// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// repository is a directory of manifests, as Git has them: without a status and without what the operator wrote.
type repository struct {
	t   *testing.T
	dir string
}

func newRepository(t *testing.T) *repository {
	t.Helper()
	return &repository{t: t, dir: t.TempDir()}
}

// commit writes objects, each into a file of its name.
func (r *repository) commit(objects ...client.Object) {
	r.t.Helper()
	for _, o := range objects {
		text, err := yaml.Marshal(manifest(r.t, o))
		if err != nil {
			r.t.Fatal(err)
		}
		if err := os.WriteFile(r.path(o), text, 0o600); err != nil {
			r.t.Fatal(err)
		}
	}
}

// remove deletes the manifests of objects.
func (r *repository) remove(objects ...client.Object) {
	for _, o := range objects {
		must(r.t, os.Remove(r.path(o)))
	}
}

func (r *repository) path(o client.Object) string {
	kind := o.GetObjectKind().GroupVersionKind().Kind
	return filepath.Join(r.dir, fmt.Sprintf("%s-%s.yaml", kind, o.GetName()))
}

// longForm is how Go writes hours and minutes.
var longForm = regexp.MustCompile(`: ([0-9]+h)0m0s\n|: ((?:[0-9]+h)?[0-9]+m)0s\n`)

// manifest is what a user writes of an object: no status, no namespace, no field that is the schema's default, and 24h for
// a day.
func manifest(t *testing.T, o client.Object) map[string]any {
	t.Helper()
	text, err := yaml.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}

	var content struct {
		APIVersion string         `json:"apiVersion"`
		Kind       string         `json:"kind"`
		Spec       map[string]any `json:"spec"`
	}
	if err := yaml.Unmarshal(longForm.ReplaceAll(text, []byte(": $1$2\n")), &content); err != nil {
		t.Fatal(err)
	}

	metadata := metav1.ObjectMeta{Name: o.GetName(), Annotations: o.GetAnnotations()}
	return map[string]any{"apiVersion": content.APIVersion, "kind": content.Kind, "metadata": metadata, "spec": content.Spec}
}

// apply applies the repository server-side, as a pipeline with kubectl does, and returns what was printed.
func (r *repository) apply(s *harness.Space) string {
	r.t.Helper()
	return s.Kubectl("apply", "--server-side", "-f", r.dir)
}
