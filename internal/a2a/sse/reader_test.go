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
	const limit = 16

	tests := map[string]struct {
		stream string
		// want has the data of each call to Next, including the call that returns wantErr.
		want    []string
		wantErr error
	}{
		"a line may end with LF": {
			stream:  "data: a\n\ndata:b\n\n",
			want:    []string{"a", "b", ""},
			wantErr: io.EOF,
		},
		"a line may end with CR LF": {
			stream:  "data: a\r\ndata: b\r\n\r\n",
			want:    []string{"a\nb", ""},
			wantErr: io.EOF,
		},
		"a line may end with CR": {
			stream:  "data: a\r\rdata: b\r\r",
			want:    []string{"a", "b", ""},
			wantErr: io.EOF,
		},
		"comments and other fields are skipped": {
			stream:  ": ping\n\nevent: x\ndata: a\n\n",
			want:    []string{"a", ""},
			wantErr: io.EOF,
		},
		"an unterminated event is returned with the error": {
			stream:  "data: a\n\ndata: b",
			want:    []string{"a", "b"},
			wantErr: io.EOF,
		},
		"a line over the limit is an error": {
			stream:  strings.Repeat(":", 20),
			want:    []string{""},
			wantErr: ErrTooLarge,
		},
		"an event over the limit is an error, and has its beginning": {
			stream:  strings.Repeat("data: a\n", 10),
			want:    []string{strings.Repeat("a\n", 8) + "a"},
			wantErr: ErrTooLarge,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			reader := NewReader(iotest.OneByteReader(strings.NewReader(tc.stream)), limit)

			got, err := readUntilError(reader)

			if !slices.Equal(got, tc.want) {
				t.Errorf("got the events %q, want %q", got, tc.want)
			}
			if !errors.Is(err, tc.wantErr) {
				t.Errorf("got error %v, want %v", err, tc.wantErr)
			}
		})
	}
}

func readUntilError(reader *Reader) ([]string, error) {
	var events []string
	for {
		data, err := reader.Next()
		events = append(events, data)
		if err != nil {
			return events, err
		}
	}
}
