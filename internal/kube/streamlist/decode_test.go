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

const item = `{"metadata":{"name":"a"}}`

func TestDecodeListAcceptsCompleteLists(t *testing.T) {
	cases := map[string]struct {
		body      string
		wantItems int
	}{
		"empty items":                       {body: `{"items":[]}`},
		"null items":                        {body: `{"items":null}`},
		"two items":                         {body: `{"items":[` + item + `,` + item + "]}\n", wantItems: 2},
		"duplicate names and invalid UTF-8": {body: `{"items":[{"x":1,"x":2,"metadata":{"name":"a` + "\xff" + `"}}]}`, wantItems: 1},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			list, err := decodeList(iotest.OneByteReader(strings.NewReader(tc.body)), decodeNamed)
			if err != nil {
				t.Fatal(err)
			}

			if len(list.Items) != tc.wantItems {
				t.Errorf("got %d items, want %d", len(list.Items), tc.wantItems)
			}
		})
	}
}

func TestDecodeListRejectsInvalidLists(t *testing.T) {
	cases := map[string]string{
		"undecodable item":        `{"items":[` + item + `,{}]}`,
		"cut off in an item":      `{"items":[{"metadata":{"na`,
		"cut off between items":   `{"items":[` + item + `,`,
		"cut off after the items": `{"items":[` + item + `]`,
		"text after the list":     `{}{`,
		"empty body":              "",
		"HTML":                    "<html>",
		"items is an object":      `{"items":{}}`,
	}
	for name, body := range cases {
		t.Run(name, func(t *testing.T) {
			list, err := decodeList(iotest.OneByteReader(strings.NewReader(body)), decodeNamed)

			if err == nil {
				t.Errorf("got the list %+v, want an error", list)
			}
		})
	}
}

func TestDecodeListDoesNotBufferTheBody(t *testing.T) {
	body := `{"items":[` + strings.Repeat(`{"x":"`+strings.Repeat("x", 8<<10)+`"},`, 4000) + `{}]}`
	var before, after goruntime.MemStats

	goruntime.ReadMemStats(&before)
	_, err := decodeList(strings.NewReader(body), func([]byte) (runtime.Object, error) { return nil, nil })
	goruntime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}

	if allocated := int(after.TotalAlloc - before.TotalAlloc); allocated > len(body)/8 {
		t.Errorf("%d bytes were allocated for a body of %d, want at most an eighth", allocated, len(body))
	}
}

func decodeNamed(text []byte) (runtime.Object, error) {
	o := &metav1.PartialObjectMetadata{}
	if json.UnmarshalCaseSensitivePreserveInts(text, o) != nil || o.Name == "" {
		return nil, errors.New("the object has no name")
	}
	return o, nil
}
