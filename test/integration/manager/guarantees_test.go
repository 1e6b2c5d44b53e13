// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var update = flag.Bool("update", false, "write the table of docs/contributing/promises.md from what the test sees")

// guaranteeColumn is an agent's behavior and the contract in its RemoteAgent.
type guaranteeColumn struct {
	name       string
	agentFlags []string
	lookup     v1alpha1.LookupMode
}

var guaranteeColumns = []guaranteeColumn{
	{
		name:   "`deduplication: MessageID`",
		lookup: v1alpha1.LookupBestEffort,
	},
	{
		name:       "`taskLookup: Authoritative`",
		agentFlags: []string{"--dedup=false"},
		lookup:     v1alpha1.LookupAuthoritative,
	},
	{
		name:       "`taskLookup: BestEffort`, history kept",
		agentFlags: []string{"--dedup=false"},
		lookup:     v1alpha1.LookupBestEffort,
	},
	{
		name:       "`taskLookup: BestEffort`, no history",
		agentFlags: []string{"--dedup=false", "--history=false"},
		lookup:     v1alpha1.LookupBestEffort,
	},
	{
		name:       "`taskLookup: None`",
		agentFlags: []string{"--dedup=false"},
		lookup:     v1alpha1.LookupNone,
	},
}

// guaranteeRow is what goes wrong with the first attempt.
type guaranteeRow struct {
	name       string
	agentFlags []string
	// killManager kills the manager while the message is in flight. The message arrives.
	killManager bool
}

const promisesPath = "docs/contributing/promises.md"

var lostResponseRow = guaranteeRow{name: "lost response", agentFlags: []string{"--lose-responses=1"}}

var guaranteeRows = []guaranteeRow{
	{name: "nothing"},
	lostResponseRow,
	{name: "503 after acceptance", agentFlags: []string{"--fail-after-accept=1"}},
	{name: "503 before acceptance", agentFlags: []string{"--reject-first-with=503:1"}},
	{name: "429", agentFlags: []string{"--reject-first-with=429:1:1"}},
	{name: "401 once", agentFlags: []string{"--reject-first-with=401:1"}},
	{name: "400", agentFlags: []string{"--reject-first-with=400:1"}},
	{name: "manager killed while sending", killManager: true},
}

// TestGuarantees runs each contract against each fault, and compares the outcomes with docs/contributing/promises.md.
// With -short, the only fault is a lost response.
func TestGuarantees(t *testing.T) {
	t.Parallel()
	rows := guaranteeRows
	if testing.Short() {
		rows = []guaranteeRow{lostResponseRow}
	}
	cells := make([][]string, len(rows))

	t.Run("run", func(t *testing.T) {
		for i, row := range rows {
			cells[i] = make([]string, len(guaranteeColumns))
			for j, column := range guaranteeColumns {
				t.Run(column.name+"/"+row.name, func(t *testing.T) {
					t.Parallel()
					cells[i][j] = observeGuarantee(t, row, column)
				})
			}
		}
	})

	if testing.Short() {
		assert.Contains(t, promisesPath, readRepositoryFile(t, promisesPath), formatGuaranteeRow(rows[0], cells[0]))
		return
	}
	requireDocumentedGuarantees(t, formatGuarantees(cells))
}

// observeGuarantee returns one cell of the table.
//
// Many cells wait for the end of an attempt, so the timeout starts short. But an attempt that runs out of time on a busy
// machine is a second fault, which the cell isn't about. Such a run is repeated with twice the timeout.
func observeGuarantee(t *testing.T, row guaranteeRow, column guaranteeColumn) string {
	t.Helper()
	for timeout := shortAttempt; timeout < harness.Patience; timeout *= 2 {
		d, record, inTime := runGuarantee(t, row, column, timeout)
		if !inTime {
			t.Logf("an attempt didn't fit into %s: %s", timeout, harness.Describe(d))
			continue
		}

		if len(record.TaskIDs) > 1 || record.Bodies > 1 {
			t.Errorf("%s; want at most one task and one body", record)
		}

		cell := fmt.Sprintf("%s, %d sent, %d task", d.Status.Phase, record.Received, len(record.TaskIDs))
		if d.Status.RecoveredBy != "" {
			cell += ", " + string(d.Status.RecoveredBy)
		}
		return cell
	}

	t.Fatal("an attempt ran out of time with every timeout")
	return ""
}

// runGuarantee sends one message, and returns what the operator and the agent know about it in the end. inTime is true
// if every attempt reached the agent and ended well before its deadline.
func runGuarantee(
	t *testing.T, row guaranteeRow, column guaranteeColumn, attemptTimeout time.Duration,
) (d *v1alpha1.Delegation, record harness.Record, inTime bool) {
	t.Helper()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, slices.Concat(column.agentFlags, row.agentFlags)...)
	timer := &attemptTimer{space: s, delegation: "d", margin: attemptTimeout / 3}
	relay := harness.StartRelay(t, agent.URL, nil, timer.around)
	manager := s.StartManager()
	var held *harness.HeldMessage
	if row.killManager {
		held = relay.Hold()
	}

	s.Create(
		s.RemoteAgent(relay.URL).AttemptTimeout(attemptTimeout).Lookup(column.lookup, shortConsistencyDelay).Build(),
		s.Reconciliation("d").Build(),
	)
	if row.killManager {
		harness.AwaitClosed(t, held.Arrived, "the message to be in flight")
		manager.Kill()
		held.Forward(t)
		manager = s.StartManager()
	}

	d = s.AwaitWithin(attemptTimeout+harness.Patience, "d", "to finish or become Unknown", func(d *v1alpha1.Delegation) bool {
		expired := d.Status.Delivery.LastError.Code == "AttemptExpired" // further attempts might never fit either
		return isFinishedOrUnknown(d) || expired
	})
	record = agent.Record(d.Spec.MessageID)
	manager.Kill() // frees the machine for a repetition

	return d, record, timer.timely.Load() >= decodedJournal(t, d).Number
}

// attemptTimer counts the messages of a Delegation that are responded to at least margin before their attempt's deadline.
type attemptTimer struct {
	space      *harness.Space
	delegation string
	margin     time.Duration
	timely     atomic.Int32
}

func (a *attemptTimer) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))

		if gjson.GetBytes(body, "method").Str == harness.SendMessage {
			stored := readStoredMessage(r.Context(), a.space, a.delegation)
			defer a.countIfTimely(stored.journal.Deadline) // deferred, because a lost response aborts the handler
		}
		next.ServeHTTP(w, r)
	})
}

func (a *attemptTimer) countIfTimely(deadline time.Time) {
	if time.Until(deadline) > a.margin {
		a.timely.Add(1)
	}
}

// formatGuarantees returns the cells as a Markdown table.
func formatGuarantees(cells [][]string) string {
	var table strings.Builder
	table.WriteString("| what goes wrong |")
	for _, column := range guaranteeColumns {
		table.WriteString(" " + column.name + " |")
	}
	table.WriteString("\n|---|" + strings.Repeat("---|", len(guaranteeColumns)) + "\n")

	for i, row := range guaranteeRows {
		table.WriteString(formatGuaranteeRow(row, cells[i]))
	}
	return table.String()
}

func formatGuaranteeRow(row guaranteeRow, cells []string) string {
	return "| " + row.name + " | " + strings.Join(cells, " | ") + " |\n"
}

// requireDocumentedGuarantees compares the table with the documented one, or replaces that if -update is set.
func requireDocumentedGuarantees(t *testing.T, table string) {
	t.Helper()
	const (
		beginMarker = "<!-- begin: written by TestGuarantees -->\n"
		endMarker   = "<!-- end -->\n"
	)
	before, rest, foundBegin := strings.Cut(readRepositoryFile(t, promisesPath), beginMarker)
	documented, after, foundEnd := strings.Cut(rest, endMarker)
	if !foundBegin || !foundEnd {
		t.Fatalf("%s lacks the markers of the table", promisesPath)
	}

	if *update {
		writeFile(t, filepath.Join(harness.Root(t), promisesPath), before+beginMarker+table+endMarker+after)
		return
	}

	if diff := cmp.Diff(documented, table); diff != "" {
		t.Errorf("the table of %s differs from the outcomes; -update rewrites it (-documented +seen):\n%s", promisesPath, diff)
	}
}
