// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package rawjson reads the members of JSON objects in an agent's response, without decoding their values.
package rawjson

import (
	"slices"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
)

// MaxMembers limits how many members of one object are decoded. The largest object in the protocol has about 20.
const MaxMembers = 1000

// Object is a JSON object received from an agent. Member names are matched ignoring case, underscores and hyphens, so
// contextId, context_id and ContextID are equivalent. A nil Object is valid and has no members.
//
// The values share memory with the response body. Copy any string that outlives the call.
type Object map[string]gjson.Result

// AsObject returns the members of a JSON object, or nil if the value has another type.
func AsObject(value gjson.Result) Object {
	if !value.IsObject() {
		return nil
	}

	members := Object{}
	value.ForEach(func(name, member gjson.Result) bool {
		members[NormalizeName(name.String())] = member
		return len(members) < MaxMembers
	})

	return members
}

// NormalizeName lowercases a name and strips its underscores and hyphens.
func NormalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// Get returns a member. A missing member has the type gjson.Null.
func (o Object) Get(name string) gjson.Result {
	return o[NormalizeName(name)]
}

// Has reports whether a member exists and is not null.
func (o Object) Has(name string) bool {
	return o.Get(name).Type != gjson.Null
}

// Text returns a string member, or "" if the member is missing or has another type.
func (o Object) Text(name string) string {
	return o.Get(name).Str
}

// Object returns an object member, or nil if the member is missing or has another type.
func (o Object) Object(name string) Object {
	return AsObject(o.Get(name))
}

// ForEach calls visit for each element of an array member until visit returns false. Any other non-null value is
// treated as an array of one element.
func (o Object) ForEach(name string, visit func(element gjson.Result) bool) {
	member := o.Get(name)
	if member.Type == gjson.Null {
		return
	}
	if !member.IsArray() {
		visit(member)
		return
	}

	member.ForEach(func(_, element gjson.Result) bool { return visit(element) })
}

// LastObject returns the last element of an array member, or nil if there is none or it is not an object.
func (o Object) LastObject(name string) Object {
	var last gjson.Result
	o.ForEach(name, func(element gjson.Result) bool {
		last = element
		return true
	})

	return AsObject(last)
}

// Members returns the first member with each name, and the number of all members. It reads the value once, whereas
// each call of Get would read it again. Anything but an object has no members.
func Members(value gjson.Result, names ...string) (found []gjson.Result, count int) {
	found = make([]gjson.Result, len(names))
	if !value.IsObject() {
		return found, 0
	}

	for name, member := range value.ForEach {
		count++
		if i := slices.Index(names, name.Str); i >= 0 && !found[i].Exists() {
			found[i] = member
		}
	}
	return found, count
}
