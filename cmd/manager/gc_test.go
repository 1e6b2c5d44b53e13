// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

func TestGCPercent(t *testing.T) {
	for name, tc := range map[string]struct {
		liveMiB uint64
		want    int
	}{
		"the percentage is bounded before the first collection": {liveMiB: 0, want: 400},
		"a small heap grows by 48 MiB":                          {liveMiB: 24, want: 200},
		"a large heap grows by half":                            {liveMiB: 300, want: 50},
	} {
		t.Run(name, func(t *testing.T) {
			if got := gcPercent(tc.liveMiB << 20); got != tc.want {
				t.Errorf("got %d, want %d", got, tc.want)
			}
		})
	}
}
