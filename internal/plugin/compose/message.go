// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package compose builds Delegations from command-line flags. It does no I/O itself.
package compose

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"path/filepath"
	"strings"
	"unicode/utf8"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
)

// The schema's limits for content in a manifest.
const (
	maxText = 256 << 10
	maxRaw  = 288 << 10
)

// Error names what on the command line is wrong, and what to write instead.
type Error struct{ Field, Problem, Remedy string }

// Error implements error.
func (e *Error) Error() string {
	text := e.Field + ": " + e.Problem
	if e.Remedy != "" {
		text += "; " + e.Remedy
	}
	return text
}

// Message is the content of a message as a command line gives it.
type Message struct {
	// PartsFile holds the parts, or a whole message, as YAML or JSON; - for standard input.
	PartsFile string
	Texts     []string
	Data      []string
	// Files are attached; ConfigMaps and Secrets are NAME/KEY.
	Files, ConfigMaps, Secrets []string
	// Artifacts are DELEGATION/NAME.
	Artifacts  []string
	Metadata   string
	Extensions []string
}

// Reader reads a file that the command line names.
type Reader func(path string) ([]byte, error)

// Template is Collect for a message that needs at least one part.
func (m Message) Template(read Reader) (v1alpha1.MessageTemplate, error) {
	out, err := m.Collect(read)
	if err == nil && len(out.Parts) == 0 {
		return out, &Error{"message", "there is nothing to send",
			"give --text TEXT, --data JSON, --file PATH, --from-configmap NAME/KEY or -f PARTS.yaml"}
	}
	return out, err
}

// Collect makes the message: the parts of the file first, then texts, data, files, and values from ConfigMaps,
// Secrets and other Delegations.
func (m Message) Collect(read Reader) (v1alpha1.MessageTemplate, error) {
	out := v1alpha1.MessageTemplate{}
	if m.PartsFile != "" {
		if err := m.fromFile(read, &out); err != nil {
			return out, err
		}
	}
	for _, text := range m.Texts {
		// JSON would replace invalid bytes, and the agent would get a different text.
		if !utf8.ValidString(text) {
			return out, &Error{"--text", "it is not UTF-8", "convert it, or attach it with --file PATH"}
		}
		out.Parts = append(out.Parts, v1alpha1.Part{Text: &text})
	}
	for _, text := range m.Data {
		value, err := parseObject("--data", text)
		if err != nil {
			return out, err
		}
		out.Parts = append(out.Parts, v1alpha1.Part{Data: value})
	}
	for _, path := range m.Files {
		part, err := attachFile(read, path)
		if err != nil {
			return out, err
		}
		out.Parts = append(out.Parts, part)
	}
	if err := m.references(&out); err != nil {
		return out, err
	}
	if m.Metadata != "" {
		value, err := parseObject("--metadata", m.Metadata)
		if err != nil {
			return out, err
		}
		out.Metadata = value
	}
	out.Extensions = append(out.Extensions, m.Extensions...)
	return out, nil
}

// fromFile reads a list of parts, or an object as in spec.message.
func (m Message) fromFile(read Reader, into *v1alpha1.MessageTemplate) error {
	text, err := read(m.PartsFile)
	if err != nil {
		return err
	}
	if asJSON, convErr := yaml.YAMLToJSON(text); convErr == nil && bytes.HasPrefix(bytes.TrimSpace(asJSON), []byte("[")) {
		err = yaml.UnmarshalStrict(text, &into.Parts)
	} else {
		err = yaml.UnmarshalStrict(text, into)
	}
	if err != nil {
		return &Error{"--parts-file " + m.PartsFile, err.Error(),
			"it holds a list of parts such as [{text: Hello}], or an object as spec.message"}
	}
	return nil
}

func (m Message) references(into *v1alpha1.MessageTemplate) error {
	for _, list := range []struct {
		flag string
		refs []string
		set  func(*v1alpha1.ValueSource, *v1alpha1.KeyReference)
	}{
		{"--from-configmap", m.ConfigMaps, func(v *v1alpha1.ValueSource, r *v1alpha1.KeyReference) { v.ConfigMapKeyRef = r }},
		{"--from-secret", m.Secrets, func(v *v1alpha1.ValueSource, r *v1alpha1.KeyReference) { v.SecretKeyRef = r }},
	} {
		for _, text := range list.refs {
			name, key, ok := strings.Cut(text, "/")
			if !ok || name == "" || key == "" {
				return &Error{list.flag, fmt.Sprintf("%q names no key", text), "write NAME/KEY, such as september/ledger.csv"}
			}
			part := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{}}
			list.set(part.ValueFrom, &v1alpha1.KeyReference{Name: name, Key: key})
			if part.MediaType = mediaType(key); part.MediaType != "" {
				part.Filename = key
			}
			into.Parts = append(into.Parts, part)
		}
	}
	for _, text := range m.Artifacts {
		delegation, name, _ := strings.Cut(text, "/")
		if delegation == "" || name == "" {
			return &Error{"--from-artifact", fmt.Sprintf("%q names no result", text),
				"write DELEGATION/NAME, such as extract/invoices.csv"}
		}
		ref := &v1alpha1.ArtifactReference{Delegation: delegation, Name: name}
		into.Parts = append(into.Parts, v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: ref}})
	}
	return nil
}

// parseObject parses a JSON object, the only form that data and metadata may have.
func parseObject(flag, text string) (*apiextensionsv1.JSON, error) {
	if !utf8.ValidString(text) {
		return nil, &Error{flag, "it is not UTF-8", "convert it"}
	}
	var value map[string]json.RawMessage
	if err := json.Unmarshal([]byte(text), &value); err != nil || value == nil {
		problem := "it is not a JSON object"
		if err != nil {
			problem += " (" + err.Error() + ")"
		}
		return nil, &Error{flag, problem, `write one such as '{"approve": true}'`}
	}
	var compacted bytes.Buffer
	if err := json.Compact(&compacted, []byte(text)); err != nil {
		return nil, &Error{flag, err.Error(), ""}
	}
	return &apiextensionsv1.JSON{Raw: compacted.Bytes()}, nil
}

// attachFile turns a file into a text or binary part, by the operator's rule for ConfigMaps.
func attachFile(read Reader, path string) (v1alpha1.Part, error) {
	content, err := read(path)
	if err != nil {
		return v1alpha1.Part{}, err
	}
	name := filepath.Base(path)
	part := v1alpha1.Part{Filename: name, MediaType: mediaType(name)}
	limit := maxRaw
	if message.IsText(part.MediaType, name, content) {
		text := string(content)
		part.Text, limit = &text, maxText
	} else {
		part.Raw = content
	}
	if len(content) > limit {
		return part, &Error{"--file " + path,
			fmt.Sprintf("%d bytes are too many for a manifest, which takes %d", len(content), limit), fmt.Sprintf(
				"put it into a ConfigMap with kubectl create configmap NAME --from-file=%s, "+
					"and send it with --from-configmap NAME/%s", path, name)}
	}
	if len(content) == 0 {
		return part, &Error{"--file " + path, "the file is empty", ""}
	}
	return part, nil
}

// mediaTypes has the most common media types. Others come from the operating system.
var mediaTypes = map[string]string{".csv": "text/csv", ".md": "text/markdown", ".txt": "text/plain",
	".json": "application/json", ".yaml": "application/yaml", ".pdf": "application/pdf"}

func mediaType(name string) string {
	ext := strings.ToLower(filepath.Ext(name))
	if t := mediaTypes[ext]; t != "" {
		return t
	}
	t, _, err := mime.ParseMediaType(mime.TypeByExtension(ext))
	if err != nil {
		return ""
	}
	return t
}
