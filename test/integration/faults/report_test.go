// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
)

// row sums up the runs of one plan.
type row struct {
	runs        int
	tasks       int
	duplicates  int
	lost        int
	unknown     int
	extraWrites int
}

func (r *row) add(other row) {
	r.runs += other.runs
	r.tasks += other.tasks
	r.duplicates += other.duplicates
	r.lost += other.lost
	r.unknown += other.unknown
	r.extraWrites = max(r.extraWrites, other.extraWrites)
}

func (r *row) format(plan string) string {
	return fmt.Sprintf("%s\t%d\t%d\t%d\t%d\t%d\t%d", plan, r.runs, r.tasks, r.duplicates, r.lost, r.unknown, r.extraWrites)
}

// report collects rows; runs end in any order.
type report struct {
	mu   sync.Mutex
	rows map[string]*row
}

var results = &report{rows: map[string]*row{}}

// add records the result of one run.
func (r *report) add(plan string, result row) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.rows[plan] == nil {
		r.rows[plan] = &row{}
	}

	result.runs = 1
	r.rows[plan].add(result)
}

// table formats the report. Duplicates are tasks beyond a message's first. Lost Delegations didn't end as their
// contract requires. Extra writes are the most that one run needed beyond the run without faults.
func (r *report) table() string {
	if len(r.rows) == 0 {
		return ""
	}

	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "PLAN\tRUNS\tTASKS\tDUPLICATES\tLOST\tUNKNOWN\tEXTRA WRITES")

	var total row
	for _, plan := range slices.Sorted(maps.Keys(r.rows)) {
		_, _ = fmt.Fprintln(w, r.rows[plan].format(plan))
		total.add(*r.rows[plan])
	}
	_, _ = fmt.Fprintln(w, total.format("all"))

	if err := w.Flush(); err != nil {
		return err.Error()
	}
	return out.String()
}
