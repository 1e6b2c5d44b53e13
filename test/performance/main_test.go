// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"math"
	"slices"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

func TestBenchmarksReportResultsAtTinySize(t *testing.T) {
	tests := map[string]struct {
		program string
		// wantRows is a minimum, because an approval during the handover adds a row.
		wantRows int
		// wantWrites is the number of writes per Delegation, if the benchmark counts them.
		wantWrites []float64
	}{
		"throughput": {program: "manager", wantRows: 14, wantWrites: []float64{3}}, // journal, bind, finish
		"agents":     {program: "manager", wantRows: 9},
		"crowd":      {program: "manager", wantRows: 10},
		"scale":      {program: "manager", wantRows: 6},
		"steady":     {program: "manager", wantRows: 6},
		"proxy":      {program: "dedup-proxy", wantRows: 6},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			lab := newLab(t, options{size: 0.003, rounds: 1, against: testenv.Binary(t, tc.program)})

			benchmarks[name](lab)

			if rows := lab.results.rows; len(rows) < tc.wantRows {
				t.Errorf("rows = %q, want at least %d", rows, tc.wantRows)
			}
			for position, values := range lab.results.values {
				if !isMeasurement(values[0]) {
					t.Errorf("%v = %v, want a finite number that isn't negative", position, values[0])
				}
			}

			writes := lab.results.values[cell{"writes per Delegation", "bin/manager"}]
			if tc.wantWrites != nil && !slices.Equal(writes, tc.wantWrites) {
				t.Errorf("writes per Delegation = %v, want %v", writes, tc.wantWrites)
			}
		})
	}
}

// isMeasurement reports whether a value is finite and not negative. NaN fails the comparison.
func isMeasurement(value float64) bool {
	return value >= 0 && !math.IsInf(value, 0)
}
