// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package sse

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestReader(t *testing.T) {
	cases := map[string]struct {
		stream string
		// want has the data of each call, including the one that returns wantErr.
		want    []string
		wantErr error
	}{
		"LF":                        {"data: a\n\ndata:b\n\n", []string{"a", "b", ""}, io.EOF},
		"CR LF":                     {"data: a\r\ndata: b\r\n\r\n", []string{"a\nb", ""}, io.EOF},
		"CR":                        {"data: a\r\rdata: b\r\r", []string{"a", "b", ""}, io.EOF},
		"comments and other fields": {": ping\n\nevent: x\ndata: a\n\n", []string{"a", ""}, io.EOF},
		"an unterminated event":     {"data: a\n\ndata: b", []string{"a", "b"}, io.EOF},
		"a long line":               {strings.Repeat(":", 20), []string{""}, ErrTooLarge},
		"a long event":              {strings.Repeat("data: a\n", 10), []string{""}, ErrTooLarge},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			reader := NewReader(iotest.OneByteReader(strings.NewReader(tc.stream)), 16)

			var got []string
			var err error
			for err == nil {
				var data string
				data, err = reader.Next()
				got = append(got, data)
			}

			if !slices.Equal(got, tc.want) || !errors.Is(err, tc.wantErr) {
				t.Errorf("got %q and %v, want %q and %v", got, err, tc.want, tc.wantErr)
			}
		})
	}
}
