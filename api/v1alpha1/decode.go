// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	kubejson "k8s.io/apimachinery/pkg/util/json"
)

// The API server may hold a value that Go can't decode, because an older schema accepted it, or because an
// administrator wrote it into a status. A client that failed on that value would lose the whole list or watch. So each
// kind leaves such a value out, and sets its DecodeError.
// Don't act on an object that has a DecodeError, and don't update it: the update would erase the value.

// UnmarshalJSON leaves out the fields that can't be decoded, and sets DecodeError.
func (d *Delegation) UnmarshalJSON(text []byte) (err error) {
	type fields Delegation
	d.DecodeError, err = decodeTolerantly(text, (*fields)(d))
	return err
}

// UnmarshalJSON leaves out the fields that can't be decoded, and sets DecodeError.
func (r *RemoteAgent) UnmarshalJSON(text []byte) (err error) {
	type fields RemoteAgent
	r.DecodeError, err = decodeTolerantly(text, (*fields)(r))
	return err
}

// UnmarshalJSON leaves out the fields that can't be decoded, and sets DecodeError.
func (s *DelegationSchedule) UnmarshalJSON(text []byte) (err error) {
	type fields DelegationSchedule
	s.DecodeError, err = decodeTolerantly(text, (*fields)(s))
	return err
}

// decodeTolerantly describes the first value that it left out. It fails only if text isn't a JSON object.
func decodeTolerantly[T any](text []byte, into *T) (problem string, err error) {
	if err = kubejson.Unmarshal(text, into); err == nil {
		return "", nil
	}
	var object map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&object) != nil {
		return "", err
	}
	_, problem = removeUndecodable("", object, func(value any) error { return convert(value, new(T)) })
	*into = *new(T)
	return problem, convert(object, into)
}

func convert(from, into any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return kubejson.Unmarshal(text, into)
}

// removeUndecodable removes the innermost values that can't be decoded, and describes the first. It searches
// for them, since the errors of times and durations name no field. try decodes an object that has only a value at path.
func removeUndecodable(path string, value any, try func(any) error) (rest any, problem string) {
	if try(value) == nil {
		return value, ""
	}
	var inner string
	switch v := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			tryField := func(field any) error { return try(map[string]any{name: field}) }
			v[name], inner = removeUndecodable(path+"."+name, v[name], tryField)
			if v[name] == nil && inner != "" {
				delete(v, name) // null isn't a valid duration
			}
			problem = cmp.Or(problem, inner)
		}
	case []any:
		for i := range v {
			tryItem := func(item any) error { return try([]any{item}) }
			v[i], inner = removeUndecodable(fmt.Sprintf("%s[%d]", path, i), v[i], tryItem)
			problem = cmp.Or(problem, inner)
		}
	}
	if try(value) == nil {
		return value, problem
	}
	text, _ := json.Marshal(value) // the value came from JSON
	return nil, fmt.Sprintf("%s has the invalid value %.64s", strings.TrimPrefix(path, "."), text)
}
