// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

const completedTasks = "a2a_tasks WHERE state = 'TASK_STATE_COMPLETED'"

// killPoint is the moment between two writes at which the example is killed.
type killPoint struct {
	// afterRowIn selects a row that the earlier write creates.
	afterRowIn string
	// blockedWrite is the later write.
	blockedWrite string
	// ordersBefore is the number of orders that the example has placed at that moment.
	ordersBefore int
	// wantOrders includes the orders after the restart.
	wantOrders int
}

func TestExampleMakesOneTaskOf64CopiesDespiteKill(t *testing.T) {
	t.Parallel()

	tests := map[string]killPoint{
		"between claim and plan": {
			afterRowIn:   "a2a_dedup_messages WHERE message_id = 'm'",
			blockedWrite: "UPDATE OF planned_task ON a2a_dedup_messages",
			wantOrders:   1,
		},
		"between plan and task": {
			afterRowIn:   "a2a_dedup_messages WHERE planned_task NOT NULL",
			blockedWrite: "INSERT ON a2a_tasks",
			wantOrders:   1,
		},
		"between task and bind": {
			afterRowIn:   "a2a_tasks",
			blockedWrite: "UPDATE OF task_id ON a2a_dedup_messages",
			wantOrders:   1,
		},
		"between bind and step": {
			afterRowIn:   "a2a_dedup_messages WHERE NOT is_open",
			blockedWrite: "INSERT ON a2a_steps",
			wantOrders:   1,
		},
		"between effect and result": {
			afterRowIn:   "a2a_steps",
			blockedWrite: "UPDATE ON a2a_steps",
			ordersBefore: 1,
			wantOrders:   2,
		},
		"between step and completion": {
			afterRowIn:   "a2a_steps WHERE result NOT NULL",
			blockedWrite: "UPDATE ON a2a_tasks",
			ordersBefore: 1,
			wantOrders:   1,
		},
		"after completion": {
			afterRowIn:   completedTasks,
			blockedWrite: "DELETE ON a2a_tasks",
			ordersBefore: 1,
			wantOrders:   1,
		},
	}
	for name, point := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testKillAt(t, point)
		})
	}
}

func testKillAt(t *testing.T, point killPoint) {
	dir := t.TempDir()
	agent := startExample(t, dir)
	db, err := sqlite.Open(t.Context(), filepath.Join(dir, "agent.db"))
	must(t, err)
	defer func() { _ = db.Close() }()
	unblock := blockWrite(t, db, point.blockedWrite)

	client := agent.newClient(t)
	beforeKill := make(chan []string, 1)
	go func() {
		outcomes, _ := sendCopies(t.Context(), client, "m", 64) // the kill breaks some calls
		beforeKill <- outcomes
	}()
	waitFor(t, point.afterRowIn, func() bool {
		return hasRow(db, point.afterRowIn) && len(searchLog(t, dir, "ordering")) == point.ordersBefore
	})
	agent.kill()
	unblock()

	restarted := startExample(t, dir).newClient(t)
	afterRestart, err := sendCopies(t.Context(), restarted, "m", 64)
	must(t, err)
	waitFor(t, "the task's completion", func() bool { return hasRow(db, completedTasks) })

	list, err := restarted.ListTasks(t.Context(), &a2a.ListTasksRequest{})
	must(t, err)
	if len(list.Tasks) != 1 {
		t.Fatalf("the agent has %d tasks, want 1", len(list.Tasks))
	}
	task := list.Tasks[0]

	outcomes := slices.Compact(append(<-beforeKill, afterRestart...))
	if !slices.Equal(outcomes, []string{describe(task)}) {
		t.Errorf("the copies got %q, want only %q", outcomes, describe(task))
	}

	wantKeys := slices.Repeat([]string{fmt.Sprintf("a2a:%s:step:1", task.ID)}, point.wantOrders)
	if keys := searchLog(t, dir, "ordering with key"); !slices.Equal(keys, wantKeys) {
		t.Errorf("the agent ordered with the keys %q, want %q", keys, wantKeys)
	}
}

func TestBrokenAgentsFailTheirChecks(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		agent func() (a2asrv.RequestHandler, []a2a.AgentExtension)
		// wantFailed has the first two words of each failed check.
		wantFailed []string
	}{
		"plain SDK agent": {
			agent: func() (a2asrv.RequestHandler, []a2a.AgentExtension) {
				return newPlainHandler(), nil
			},
			wantFailed: []string{"card_declares", "replay_gets", "replay_with", "streamed_replay", "known_id", "concurrent_copies"},
		},
		"agent that mixes up callers": {
			agent: func() (a2asrv.RequestHandler, []a2a.AgentExtension) {
				table := &dedup.Table{Store: dedup.NewMemory()}
				return dedup.Handler(newPlainHandler(), table, dedup.SingleCaller), []a2a.AgentExtension{{URI: dedup.ExtensionURI}}
			},
			wantFailed: []string{"another_caller"},
		},
		"agent with an empty storeId that also mixes up callers": {
			agent: func() (a2asrv.RequestHandler, []a2a.AgentExtension) {
				table := &dedup.Table{Store: dedup.NewMemory()}
				extension := a2a.AgentExtension{URI: dedup.ExtensionURI, Params: map[string]any{dedup.StoreIDParam: ""}}
				return dedup.Handler(newPlainHandler(), table, dedup.SingleCaller), []a2a.AgentExtension{extension}
			},
			wantFailed: []string{"store_keeps", "another_caller"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			handler, extensions := tc.agent()
			url := serveAgent(t, handler, extensions)

			failed, output := runFailingChecks(t, url)

			if !slices.Equal(failed, tc.wantFailed) {
				t.Errorf("the checks %q failed, want %q:\n%s", failed, tc.wantFailed, output)
			}
		})
	}
}

// blockWrite holds the unchanged example in one of its writes with a trigger that never ends, so that SIGKILL hits an exact point.
func blockWrite(t *testing.T, db *sql.DB, write string) (unblock func()) {
	t.Helper()

	const endlessQuery = "SELECT count(*) FROM (WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT n FROM endless) SELECT n FROM endless)"
	_, err := db.Exec("CREATE TRIGGER block BEFORE " + write + " BEGIN " + endlessQuery + "; END")
	must(t, err)

	return func() {
		_, err := db.Exec("DROP TRIGGER block")
		must(t, err)
	}
}

func hasRow(db *sql.DB, from string) bool {
	return db.QueryRow("SELECT 1 FROM "+from).Scan(new(int)) == nil
}

// newPlainHandler returns an agent that completes each task at once and doesn't deduplicate.
func newPlainHandler() a2asrv.RequestHandler {
	return a2asrv.NewHandler(a2asrv.AgentExecutorFunc(func(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) {
			if !yield(a2a.NewSubmittedTask(call, call.Message), nil) {
				return
			}
			yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
		}
	}))
}

// serveAgent serves the handler and its card until the test ends, and returns the URL.
func serveAgent(t *testing.T, handler a2asrv.RequestHandler, extensions []a2a.AgentExtension) string {
	t.Helper()

	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	mux.Handle("/", a2asrv.NewJSONRPCHandler(handler))
	mux.Handle(a2asrv.WellKnownAgentCardPath, a2asrv.NewStaticAgentCardHandler(&a2a.AgentCard{
		Capabilities:        a2a.AgentCapabilities{Streaming: true, Extensions: extensions},
		SupportedInterfaces: []*a2a.AgentInterface{a2a.NewAgentInterface(server.URL, a2a.TransportProtocolJSONRPC)},
	}))
	return server.URL
}

// runFailingChecks runs TestConformance in another process, and returns the first two words of each failed check.
func runFailingChecks(t *testing.T, url string) (failed []string, output []byte) {
	t.Helper()

	self, err := os.Executable()
	must(t, err)
	cmd := exec.Command(self, "-test.run=TestConformance", "-url="+url)
	cmd.Env = append(os.Environ(), "A2A_HEADER=X-User: ann", "A2A_OTHER_HEADER=X-User: bob")

	output, err = cmd.CombinedOutput()
	if err == nil {
		t.Fatalf("the agent passed, want a failure:\n%s", output)
	}

	for _, match := range regexp.MustCompile(`--- FAIL: \S+/([a-z]+_[a-z]+)`).FindAllSubmatch(output, -1) {
		failed = append(failed, string(match[1]))
	}
	return failed, output
}
