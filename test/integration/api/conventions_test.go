// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

type schema = apiextensionsv1.JSONSchemaProps

// kubernetesTypes matches the insides of metav1.Condition and metav1.LabelSelector, whose schemas Kubernetes writes.
// A rule on the selector limits its two collections.
var kubernetesTypes = regexp.MustCompile(`\.conditions\[\]\.|\.allowedNamespaces\.selector\.`)

func TestEveryFieldHasBounds(t *testing.T) {
	// controller-gen has no marker for the values of a map, so a rule on the map limits them. TestScheduleTemplate shows it.
	limitedByRule := regexp.MustCompile(`\.template\.metadata\.(labels|annotations)\{\}$`)
	// A schema can't limit free-form JSON. The size of the request limits it in a spec, and the operator in a status.
	freeForm := regexp.MustCompile(`\.message\.(metadata|parts\[\]\.(data|metadata))$|\.spec\.requestMetadata$|\.status\.taskMetadata$` +
		`|\.spec\.expect\.(data|tools\[\]\.response)$`)

	visitSchemas(t, func(path string, s *schema) {
		if limitedByRule.MatchString(path) || freeForm.MatchString(path) {
			return
		}

		isFreeText := s.Type == "string" && len(s.Enum) == 0 && s.Format != "date-time"
		isMap := s.Type == "object" && len(s.Properties) == 0
		isNumber := s.Type == "integer" || s.Type == "number"
		switch {
		case isFreeText && s.MaxLength == nil:
			t.Errorf("the string %s has no maxLength", path)
		case s.Type == "array" && s.MaxItems == nil:
			t.Errorf("the list %s has no maxItems", path)
		case isMap && s.MaxProperties == nil:
			t.Errorf("the map %s has no maxProperties", path)
		case isNumber && (s.Minimum == nil || s.Maximum == nil):
			t.Errorf("the number %s lacks a minimum or a maximum", path)
		}
	})
}

// The API server takes 100.00000001 for an integer, and a time with a lower-case t for a date-time. Go decodes neither.
// FuzzSchemas tries such values on every spec field.
func TestEveryIntegerAndTimeIsDecodable(t *testing.T) {
	visitSchemas(t, func(path string, s *schema) {
		switch {
		case s.Format == "int32" && s.Maximum != nil && *s.Maximum > math.MaxInt32:
			t.Errorf("the maximum of %s doesn't fit into its type", path)
		case strings.Contains(path, ".status."): // the operator encodes a status from the Go types
		case s.Type == "integer" && len(s.XValidations) == 0:
			t.Errorf("the integer %s needs a rule such as self >= 0, which refuses fractions", path)
		case s.Format == "date-time" && s.Pattern == "":
			t.Errorf("the time %s needs the pattern of spec.notAfter", path)
		}
	})
}

// kubectl explain shows these descriptions to users who know a field only by its JSON name.
func TestEveryDescriptionBeginsWithTheJSONName(t *testing.T) {
	visitSchemas(t, func(path string, s *schema) {
		name := path[strings.LastIndex(path, ".")+1:]
		isField := !strings.ContainsAny(name, "[{")
		if isField && (!strings.HasPrefix(s.Description, name+" ") || !strings.HasSuffix(s.Description, ".")) {
			t.Errorf("the description of %s must be sentences that begin with %q: %q", path, name, s.Description)
		}
	})
}

// visitSchemas calls visit for each schema in the spec and status of the generated CRDs, except kubernetesTypes.
// A path ends in [] for the items of a list, and in {} for the values of a map.
func visitSchemas(t *testing.T, visit func(path string, s *schema)) {
	t.Helper()

	files, err := filepath.Glob(filepath.Join(harness.Root(t), "config", "crd", "bases", "*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found no CRDs: %v", err)
	}

	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var crd apiextensionsv1.CustomResourceDefinition
		if err := yaml.Unmarshal(text, &crd); err != nil {
			t.Fatal(err)
		}

		for _, name := range []string{"spec", "status"} {
			// A receipt has no status.
			if s, ok := crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties[name]; ok {
				walkSchema(crd.Spec.Names.Kind+"."+name, &s, visit)
			}
		}
	}
}

func walkSchema(path string, s *schema, visit func(path string, s *schema)) {
	if kubernetesTypes.MatchString(path) {
		return
	}
	visit(path, s)

	for name, field := range s.Properties {
		walkSchema(path+"."+name, &field, visit)
	}
	if s.Items != nil {
		walkSchema(path+"[]", s.Items.Schema, visit)
	}
	if s.AdditionalProperties != nil {
		walkSchema(path+"{}", s.AdditionalProperties.Schema, visit)
	}
}
