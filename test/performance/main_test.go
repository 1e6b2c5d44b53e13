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
	for name, rows := range map[string]int{"throughput": 13, "agents": 9, "crowd": 10, "scale": 6, "steady": 6, "proxy": 6} {
		t.Run(name, func(t *testing.T) {
			program := "manager"
			if name == "proxy" {
				program = "dedup-proxy"
			}
			l := newLab(t, options{size: 0.003, rounds: 1, against: testenv.Binary(t, program)})
			benchmarks[name](l)
			results := l.results
			if len(results.rows) < rows { // an approval during the handover adds one
				t.Errorf("rows = %q, want at least %d", results.rows, rows)
			}
			for c, values := range results.values {
				if v := values[0]; v < 0 || math.IsNaN(v) || math.IsInf(v, 0) {
					t.Errorf("%v = %v, want a finite number that isn't negative", c, v)
				}
			}
			writes := results.values[cell{"writes per Delegation", "bin/manager"}]
			if name == "throughput" && !slices.Equal(writes, []float64{3}) {
				t.Errorf("writes per Delegation = %v, want 3: journal, bind, finish", writes)
			}
		})
	}
}
