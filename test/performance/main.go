// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command bench measures the programs in bin/ and prints a Markdown table. It needs Linux.
// docs/contributing/benchmarks.md explains the figures.
package main

import (
	"flag"
	"fmt"
	"log"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

var benchmarks = map[string]func(*lab){
	"throughput": (*lab).measureThroughput,
	"agents":     (*lab).measureAgents,
	"crowd":      (*lab).measureCrowd,
	"scale":      (*lab).measureScale,
	"steady":     (*lab).measureSteady,
	"limit":      (*lab).measureLimit,
	"proxy":      (*lab).measureProxy,
	"clients":    (*lab).measureClients,
}

type options struct {
	size    float64
	rounds  int
	against string
}

// scale applies -size to a count.
func (o options) scale(n int) int { return int(math.Ceil(float64(n) * o.size)) }

// scaleTime applies -size to a duration.
func (o options) scaleTime(d time.Duration) time.Duration { return time.Duration(float64(d) * o.size) }

func main() {
	var o options
	flag.Float64Var(&o.size, "size", 1, "factor for the size of each workload, such as 0.1 for a quick run")
	flag.IntVar(&o.rounds, "rounds", 3, "throughput, proxy: how often to measure")
	flag.StringVar(&o.against, "against", "",
		"throughput, crowd, proxy: bin/manager or bin/dedup-proxy of another checkout")
	flag.Parse()
	measure := benchmarks[flag.Arg(0)]
	if measure == nil || flag.NArg() > 1 || o.size <= 0 || o.rounds <= 0 {
		log.Fatal("usage: bench [FLAGS] throughput|agents|crowd|scale|steady|limit|proxy|clients; " +
			"-size and -rounds must be above 0")
	}
	// A benchmark runs as a test, so that the tests' harness starts its programs and cleans up after a failure.
	testing.Main(nil, []testing.InternalTest{{Name: flag.Arg(0), F: func(t *testing.T) {
		l := newLab(t, o)
		defer l.results.print()
		measure(l)
	}}}, nil, nil)
}

// table collects results. A cell has one value for each round.
type table struct {
	rows, columns []string
	values        map[cell][]float64
}

type cell struct{ row, column string }

func (t *table) add(row, column string, value float64) {
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	if !slices.Contains(t.columns, column) {
		t.columns = append(t.columns, column)
	}
	t.values[cell{row, column}] = append(t.values[cell{row, column}], value)
}

func (t *table) print() {
	if len(t.rows) == 0 {
		return
	}
	fmt.Printf("| | %s |\n|---|%s\n", strings.Join(t.columns, " | "), strings.Repeat("--:|", len(t.columns)))
	for _, row := range t.rows {
		fmt.Printf("| %s |", row)
		for _, column := range t.columns {
			fmt.Printf(" %s |", formatCell(t.values[cell{row, column}]))
		}
		fmt.Println()
	}
}

// formatCell returns the median, and the range if the rounds differ.
func formatCell(values []float64) string {
	if len(values) == 0 {
		return ""
	}
	median, low, high := quantile(values, 0.5), slices.Min(values), slices.Max(values)
	digits := 2
	if median >= 100 {
		digits = 0
	}
	if low == high {
		return fmt.Sprintf("%.*f", digits, median)
	}
	return fmt.Sprintf("%.*f (%.*f to %.*f)", digits, median, digits, low, digits, high)
}

// quantile returns the smallest value that the share q of the values doesn't exceed.
func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(math.Ceil(q*float64(len(values))))-1]
}

func toMillis(d time.Duration) float64 { return d.Seconds() * 1000 }
