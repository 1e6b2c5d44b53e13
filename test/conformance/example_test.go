// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conformance

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

const library = "github.com/delegation-dev/delegation-operator/pkg/idempotency"

// binDir holds the example's binary.
var binDir string

func TestMain(m *testing.M) {
	binDir = must(os.MkdirTemp("", "example"))
	defer func() { _ = os.RemoveAll(binDir) }()
	m.Run()
}

// buildExample uses the operator's versions of the dependencies, which are compiled already.
var buildExample = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-buildvcs=false", "-o", filepath.Join(binDir, "agent"), library+"/example").CombinedOutput()
})

type example struct {
	url  string
	kill func()
}

// startExample runs the example in dir, and appends its output to the file log there.
func startExample(t *testing.T, dir string) example {
	t.Helper()
	if output, err := buildExample(); err != nil {
		t.Fatalf("build the example: %v\n%s", err, output)
	}
	log := must(os.OpenFile(filepath.Join(dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer func() { _ = log.Close() }()
	starts := len(searchLog(dir, "listening on"))
	agent := exec.Command(filepath.Join(binDir, "agent"), "-listen=127.0.0.1:0")
	agent.Dir, agent.Stdout, agent.Stderr = dir, log, log
	if err := agent.Start(); err != nil {
		t.Fatal(err)
	}
	kill := func() { _, _ = agent.Process.Kill(), agent.Wait() }
	t.Cleanup(func() {
		if kill(); t.Failed() {
			t.Logf("the agent's log:\n%s", must(os.ReadFile(log.Name())))
		}
	})
	waitFor(t, "the agent's start", func() bool { return len(searchLog(dir, "listening on")) > starts })
	return example{searchLog(dir, "listening on")[starts], kill}
}

// searchLog returns the rest of each line that has the prefix.
func searchLog(dir, prefix string) (found []string) {
	for line := range strings.Lines(string(must(os.ReadFile(filepath.Join(dir, "log"))))) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			found = append(found, strings.TrimSpace(rest))
		}
	}
	return found
}

// A trigger that never ends holds the unchanged example in one of its writes, so that SIGKILL hits an exact point.
func TestExampleMakesOneTaskOf64CopiesDespiteKill(t *testing.T) {
	t.Parallel()
	const completed = "a2a_tasks WHERE state = 'TASK_STATE_COMPLETED'"
	for name, c := range map[string]struct {
		killAfter, blockedWrite   string
		ordersBefore, ordersTotal int
	}{
		"between claim and plan":      {"a2a_dedup_messages", "UPDATE OF planned_task ON a2a_dedup_messages", 0, 1},
		"between plan and task":       {"a2a_dedup_messages WHERE planned_task NOT NULL", "INSERT ON a2a_tasks", 0, 1},
		"between task and bind":       {"a2a_tasks", "UPDATE OF task_id ON a2a_dedup_messages", 0, 1},
		"between bind and step":       {"a2a_dedup_messages WHERE NOT is_open", "INSERT ON a2a_steps", 0, 1},
		"between effect and result":   {"a2a_steps", "UPDATE ON a2a_steps", 1, 2},
		"between step and completion": {"a2a_steps WHERE result NOT NULL", "UPDATE ON a2a_tasks", 1, 1},
		"after completion":            {completed, "DELETE ON a2a_tasks", 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			agent := startExample(t, dir)
			db := must(sqlite.Open(t.Context(), filepath.Join(dir, "agent.db")))
			defer func() { _ = db.Close() }()
			hasRow := func(from string) bool { return db.QueryRow("SELECT 1 FROM "+from).Scan(new(int)) == nil }
			must(db.Exec("CREATE TRIGGER block BEFORE " + c.blockedWrite + ` BEGIN
				SELECT count(*) FROM (WITH RECURSIVE endless(n) AS (SELECT 1 UNION ALL SELECT n FROM endless) SELECT n FROM endless); END`))

			before := make(chan []string, 1)
			client := newClient(t, fetchCard(t, agent.url).SupportedInterfaces[0], "")
			go func() { outcomes, _ := sendCopies(t.Context(), client, "m", 64); before <- outcomes }()
			waitFor(t, c.killAfter, func() bool { return hasRow(c.killAfter) && len(searchLog(dir, "ordering")) == c.ordersBefore })
			agent.kill()
			must(db.Exec("DROP TRIGGER block"))

			restarted := newClient(t, fetchCard(t, startExample(t, dir).url).SupportedInterfaces[0], "")
			after, err := sendCopies(t.Context(), restarted, "m", 64)
			if err != nil {
				t.Fatal(err)
			}
			waitFor(t, "the task's completion", func() bool { return hasRow(completed) })
			tasks := must(restarted.ListTasks(t.Context(), &a2a.ListTasksRequest{})).Tasks
			if outcomes := slices.Compact(append(<-before, after...)); len(tasks) != 1 || !slices.Equal(outcomes, []string{describe(tasks[0])}) {
				t.Fatalf("the agent has %d tasks, and the copies got %q", len(tasks), outcomes)
			}
			want := slices.Repeat([]string{fmt.Sprintf("a2a:%s:step:1", tasks[0].ID)}, c.ordersTotal)
			if keys := searchLog(dir, "ordering with key"); !slices.Equal(keys, want) {
				t.Errorf("the agent ordered with the keys %q, want %q", keys, want)
			}
		})
	}
}

func TestBrokenAgentsFailTheirChecks(t *testing.T) {
	t.Parallel()
	plain := a2asrv.NewHandler(a2asrv.AgentExecutorFunc(func(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) {
			_ = yield(a2a.NewSubmittedTask(call, call.Message), nil) && yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
		}
	}))
	table := &dedup.Table{Store: dedup.NewMemory()}
	for name, c := range map[string]struct {
		handler    a2asrv.RequestHandler
		extensions []a2a.AgentExtension
		want       string // the first two words of each failed check
	}{
		"plain SDK agent": {plain, nil, "card_declares replay_gets replay_with streamed_replay known_id concurrent_copies"},
		"agent that mixes up callers": {
			dedup.Handler(plain, table, dedup.SingleCaller),
			[]a2a.AgentExtension{table.Extension()},
			"another_caller",
		},
	} {
		t.Run(name, func(t *testing.T) {
			mux := http.NewServeMux()
			server := httptest.NewServer(mux)
			defer server.Close()
			mux.Handle("/", a2asrv.NewJSONRPCHandler(c.handler))
			mux.Handle(a2asrv.WellKnownAgentCardPath, a2asrv.NewStaticAgentCardHandler(&a2a.AgentCard{
				Capabilities:        a2a.AgentCapabilities{Streaming: true, Extensions: c.extensions},
				SupportedInterfaces: []*a2a.AgentInterface{a2a.NewAgentInterface(server.URL, a2a.TransportProtocolJSONRPC)},
			}))
			check := exec.Command(must(os.Executable()), "-test.run=TestConformance", "-url="+server.URL)
			check.Env = append(os.Environ(), "A2A_HEADER=X-User: ann", "A2A_OTHER_HEADER=X-User: bob")
			output, err := check.CombinedOutput()
			var failed []string
			for _, match := range regexp.MustCompile(`--- FAIL: \S+/([a-z]+_[a-z]+)`).FindAllSubmatch(output, -1) {
				failed = append(failed, string(match[1]))
			}
			if err == nil || strings.Join(failed, " ") != c.want {
				t.Errorf("the checks %q failed, want %s:\n%s", failed, c.want, output)
			}
		})
	}
}

func waitFor(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
