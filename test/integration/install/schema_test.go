// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

func TestValuesHaveTheSameDescriptionInTheSchema(t *testing.T) {
	var document yaml.Node
	must(t, yaml.Unmarshal(readChartFile(t, "values.yaml"), &document))
	comments := valueComments(document.Content[0], "")

	var root schema
	must(t, json.Unmarshal(readChartFile(t, "values.schema.json"), &root))
	descriptions := root.descriptions("")
	delete(descriptions, "global")
	delete(descriptions, "enabled") // a default would override the tags of a parent chart

	for path, comment := range comments {
		if comment == "" {
			t.Errorf("%s has no comment in values.yaml", path)
		}
	}
	if diff := cmp.Diff(comments, descriptions); diff != "" {
		t.Errorf("descriptions (-values.yaml, +schema):\n%s", diff)
	}
}

// valueComments returns the comments below a node by path. A mapping without a comment stands for its values.
func valueComments(node *yaml.Node, parent string) map[string]string {
	comments := map[string]string{}
	for i := 0; i < len(node.Content); i += 2 {
		key := node.Content[i]
		value := node.Content[i+1]
		path := strings.TrimPrefix(parent+"."+key.Value, ".")
		comment := strings.TrimSpace(strings.ReplaceAll(strings.ReplaceAll(key.HeadComment, "\n# ", " "), "# ", ""))

		hasChildren := value.Kind == yaml.MappingNode && len(value.Content) > 0
		if comment == "" && hasChildren {
			maps.Copy(comments, valueComments(value, path))
			continue
		}
		comments[path] = comment
	}
	return comments
}

// schema is the part of a JSON schema that documents properties.
type schema struct {
	Description string            `json:"description"`
	Properties  map[string]schema `json:"properties"`
}

// descriptions returns the descriptions of the properties by path. An object without one stands for its properties.
func (s schema) descriptions(parent string) map[string]string {
	descriptions := map[string]string{}
	for name, property := range s.Properties {
		path := strings.TrimPrefix(parent+"."+name, ".")

		if property.Description == "" && len(property.Properties) > 0 {
			maps.Copy(descriptions, property.descriptions(path))
			continue
		}
		descriptions[path] = property.Description
	}
	return descriptions
}
