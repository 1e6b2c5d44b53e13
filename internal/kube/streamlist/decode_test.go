// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package streamlist

import (
	"errors"
	goruntime "runtime"
	"strings"
	"testing"
	"testing/iotest"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/json"
)

func decodeNamed(text []byte) (runtime.Object, error) {
	o := &metav1.PartialObjectMetadata{}
	if json.UnmarshalCaseSensitivePreserveInts(text, o) != nil || o.Name == "" {
		return nil, errors.New("the object has no name")
	}
	return o, nil
}

func TestDecodeListAcceptsOnlyCompleteLists(t *testing.T) {
	const item, invalid = `{"metadata":{"name":"a"}}`, -1
	for _, c := range []struct {
		name, text string
		want       int
	}{
		{"empty items", `{"items":[]}`, 0},
		{"null items", `{"items":null}`, 0},
		{"two items", `{"items":[` + item + `,` + item + "]}\n", 2},
		{"duplicate names and invalid UTF-8", `{"items":[{"x":1,"x":2,"metadata":{"name":"a` + "\xff" + `"}}]}`, 1},
		{"undecodable item", `{"items":[` + item + `,{}]}`, invalid},
		{"cut off in an item", `{"items":[{"metadata":{"na`, invalid},
		{"cut off between items", `{"items":[` + item + `,`, invalid},
		{"cut off after the items", `{"items":[` + item + `]`, invalid},
		{"text after the list", `{}{`, invalid},
		{"empty body", "", invalid},
		{"HTML", "<html>", invalid},
		{"items is an object", `{"items":{}}`, invalid},
	} {
		t.Run(c.name, func(t *testing.T) {
			list, err := decodeList(iotest.OneByteReader(strings.NewReader(c.text)), decodeNamed)
			if (err != nil) != (c.want == invalid) || err == nil && len(list.Items) != c.want {
				t.Errorf("got %+v, %v; want %d items", list, err, c.want)
			}
		})
	}
}

func TestDecodeListDoesNotBufferTheBody(t *testing.T) {
	text := `{"items":[` + strings.Repeat(`{"x":"`+strings.Repeat("x", 8<<10)+`"},`, 4000) + `{}]}`
	var before, after goruntime.MemStats
	goruntime.ReadMemStats(&before)
	_, err := decodeList(strings.NewReader(text), func([]byte) (runtime.Object, error) { return nil, nil })
	goruntime.ReadMemStats(&after)
	if allocated := int(after.TotalAlloc - before.TotalAlloc); err != nil || allocated > len(text)/8 {
		t.Errorf("%d bytes allocated for a body of %d, error %v", allocated, len(text), err)
	}
}
