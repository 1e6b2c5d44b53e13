// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"flag"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var withFrameworks = flag.Bool("frameworks", false, "run the agents of examples/, which make examples installs")

// framework is the framework of an agent in examples/.
type framework struct {
	title     string
	directory string
}

var (
	adk       = framework{title: "ADK JS", directory: "adk"}
	mastra    = framework{title: "Mastra", directory: "mastra"}
	strands   = framework{title: "Strands", directory: "strands"}
	voltAgent = framework{title: "VoltAgent", directory: "voltagent"}

	frameworks = []framework{adk, mastra, strands, voltAgent}
)

// scenario is a row of the table in docs/contributing/frameworks.md.
type scenario struct {
	// id is a part of the names of the Delegation and of the order.
	id    string
	title string
	// run performs the scenario and returns its outcome.
	run func(*trial) string
	// correctOutcomes has the outcomes that a user may expect. The test expects the first, unless a deviation applies.
	correctOutcomes []string
	// knownDeviations has the outcome of each framework that behaves incorrectly, and the explanation.
	knownDeviations map[framework]exception
	// behindProxy overrides the expected outcome if the proxy is in front of the agent.
	behindProxy map[framework]exception
	// disruptive is true if the scenario would disturb the others, so it runs after them.
	disruptive bool
}

// expected returns the outcome that a deployment must have. A correct outcome has no explanation.
func (s *scenario) expected(d deployment) exception {
	if e, found := s.behindProxy[d.framework]; found && d.proxied {
		return e
	}
	if e, found := s.knownDeviations[d.framework]; found {
		return e
	}
	return exception{want: s.correctOutcomes[0]}
}

// lostResponseID makes the order's id match lostMark.
const lostResponseID = "lost-response"

// recoveredOutcomes has the outcomes of a lost response with one tool run.
var recoveredOutcomes = []string{"Completed by Lookup", "Completed by Replay"}

// The footnotes of the table. Each names the framework's fault, and what the user can do.
const (
	joinsTexts = "Mastra and Strands join what the model says before and after a tool call, and mark no boundary. " +
		"Instruct the model to call tools without comment."

	strandsSkipsQuestion = "Strands reports a task that waits for an approval as completed, with the interrupt as its result. " +
		"The tool doesn't run. Ask in the agent with the option `ask` of `HumanInTheLoop`, or approve before you delegate."
	voltSkipsQuestion = "VoltAgent reports a task that waits for an approval as completed, without a result. " +
		"The tool doesn't run. Don't use `needsApproval` over A2A; approve before you delegate."

	strandsHidesFailure = "Strands leaves the task working after the model has failed. " +
		"Set `spec.activeDeadlineSeconds`, and read the agent's log."
	voltFailsCall = "VoltAgent responds with an internal error instead of a failed task, so tools may have run. " +
		"The Delegation becomes `Unknown` with the error. Check the effects, then use `kubectl delegation resolve`."

	refusesCancel = "ADK JS and Strands can't cancel a task. " +
		"The Delegation says so, and follows the task to its end. Stop the work at the agent."
	mastraIgnoresCancel = "Mastra reports the task as canceled, but lets the model and its tools continue. " +
		"Check the effects, and require an approval for a tool that must not run after a cancel."
	voltHidesTask = "VoltAgent responds only when the task has ended, so the operator has no task id to cancel. Stop the work at the agent."

	listsNoTasks = "The framework speaks A2A 0.3, which can't list tasks, and it doesn't deduplicate. " +
		"The operator doesn't resend. Put [the proxy](../dedup-proxy.md) in front."

	voltLosesCall = "VoltAgent responds only when the task has ended, so the call breaks before the operator " +
		"has a task id. The Delegation becomes `Unknown`. Check the effects, then use `kubectl delegation resolve`."
)

// scenarios returns the rows. next is the agent that receives a result.
func scenarios(next *harness.ScriptedAgent) []*scenario {
	return []*scenario{
		{
			id:              "simple",
			title:           "simple result",
			run:             askFor("Hello", "Hello from the shop."),
			correctOutcomes: []string{"Completed"},
		},
		{
			id:              "thoughts",
			title:           "result with thoughts",
			run:             askFor("Think", "It is 42."),
			correctOutcomes: []string{"Completed"},
		},
		{
			id:              "tool",
			title:           "result after a tool call",
			run:             shipAndPassOn(next),
			correctOutcomes: []string{"Completed"},
			knownDeviations: map[framework]exception{
				mastra:  {want: "Completed, with earlier text", why: joinsTexts},
				strands: {want: "Completed, with earlier text", why: joinsTexts},
			},
		},
		{
			id:              "slow",
			title:           "model takes 35 s",
			run:             shipSlowly,
			correctOutcomes: []string{"Completed"},
		},
		{
			id:              "approve",
			title:           "`--approve`",
			run:             approveRefund,
			correctOutcomes: []string{"Completed"},
			knownDeviations: skippedQuestions,
		},
		{
			id:              "reject",
			title:           "`--reject` with a reason",
			run:             rejectRefund,
			correctOutcomes: []string{"Completed"},
			knownDeviations: skippedQuestions,
		},
		{
			id:              "fail",
			title:           "model fails",
			run:             failModel,
			correctOutcomes: []string{"Failed"},
			knownDeviations: hiddenFailures,
		},
		{
			id:              "throttled-once",
			title:           "model fails once after the tool has run",
			run:             failModelAfterTool("Ship order ID, then throttle once"),
			correctOutcomes: []string{"Completed"},
		},
		{
			id:              "throttled",
			title:           "model keeps failing after the tool has run",
			run:             failModelAfterTool("Ship order ID, then throttle"),
			correctOutcomes: []string{"Failed"},
			knownDeviations: hiddenFailures,
		},
		{
			id:              "cancel",
			title:           "cancel",
			run:             cancelBeforeTool,
			correctOutcomes: []string{"Canceled"},
			knownDeviations: map[framework]exception{
				adk:       {want: "CancelRefused, then Completed, tool ran", why: refusesCancel},
				strands:   {want: "CancelRefused, then Completed, tool ran", why: refusesCancel},
				mastra:    {want: "Canceled, tool ran", why: mastraIgnoresCancel},
				voltAgent: {want: "Completed, tool ran", why: voltHidesTask},
			},
		},
		{
			id:              lostResponseID,
			title:           "lost response",
			run:             loseResponse,
			correctOutcomes: recoveredOutcomes,
			knownDeviations: map[framework]exception{
				adk:       {want: "Unknown", why: listsNoTasks},
				strands:   {want: "Unknown", why: listsNoTasks},
				voltAgent: {want: "Unknown", why: listsNoTasks},
			},
			behindProxy: map[framework]exception{
				adk:       {want: "Completed by Replay"},
				mastra:    {want: "Completed by Replay"},
				strands:   {want: "Completed by Replay"},
				voltAgent: {want: "Completed by Replay"},
			},
		},
		{
			id:              "restart",
			title:           "agent restarts",
			run:             restartAgent,
			correctOutcomes: []string{"Failed (TaskNotFound)"},
			disruptive:      true,
			knownDeviations: map[framework]exception{
				voltAgent: {want: "Unknown", why: voltLosesCall},
			},
		},
		{
			id:              "file",
			title:           "name of an attached file",
			run:             attachFile,
			correctOutcomes: []string{"Completed"},
		},
		{
			id:              "refine",
			title:           "follow-up",
			run:             followUp,
			correctOutcomes: []string{"Completed"},
		},
	}
}

// The deviations that show in several scenarios.
var (
	skippedQuestions = map[framework]exception{
		strands:   {want: "Completed, no question", why: strandsSkipsQuestion},
		voltAgent: {want: "Completed, no question", why: voltSkipsQuestion},
	}
	hiddenFailures = map[framework]exception{
		strands:   {want: "Working", why: strandsHidesFailure},
		voltAgent: {want: "Unknown", why: voltFailsCall},
	}
)

// TestFrameworks runs each scenario with each agent of examples/, directly and behind the proxy, and compares the
// outcomes with the table of docs/contributing/frameworks.md.
func TestFrameworks(t *testing.T) {
	if !*withFrameworks {
		t.Skip("the frameworks take minutes to install and run: use make interop")
	}

	s := cluster.Space(t)
	s.StartManager()
	next := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(next.URL).Build())
	s.AwaitManagerStart()

	rows := scenarios(next)
	outcomes := newMatrix()
	var deployments []deployment
	for _, f := range frameworks {
		deployments = append(deployments, deployment{framework: f}, deployment{framework: f, proxied: true})
	}

	t.Run("agent", func(t *testing.T) {
		for _, d := range deployments {
			t.Run(d.name(), func(t *testing.T) {
				t.Parallel()
				testDeployment(t, s, d, rows, outcomes)
			})
		}
	})

	for _, f := range frameworks {
		behindProxy := deployment{framework: f, proxied: true}
		outcome, ran := outcomes.cells[cell{lostResponseID, behindProxy.name()}]
		if ran && !slices.Contains(recoveredOutcomes, outcome) {
			t.Errorf("a lost response of %s behind the proxy ends as %q; want it recovered with one tool run", f.title, outcome)
		}
	}
	outcomes.compare(t, "contributing/frameworks.md", len(rows)*len(deployments), func() string {
		return frameworkTable(rows, deployments, outcomes)
	})
}

// testDeployment starts one agent and runs all scenarios with it.
func testDeployment(t *testing.T, s *harness.Space, d deployment, rows []*scenario, outcomes *matrix) {
	e := startExample(t, s.In(t), d)

	if d.framework == adk && !d.proxied {
		t.Run("readme", func(t *testing.T) { runReadmeCommands(t, s.In(t), e.url) })
	}

	harmless, disruptive := splitByDisruption(rows)
	t.Run("first", func(t *testing.T) { e.runInParallel(t, s, harmless, outcomes) })
	t.Run("last", func(t *testing.T) { e.runInParallel(t, s, disruptive, outcomes) })

	for _, row := range rows {
		if runs := e.callShop(t, http.MethodGet, row.order()).toolRuns(); runs > 1 {
			t.Errorf("%s: the tool ran %d times; want at most once", row.title, runs)
		}
	}
}

// order is the id of the scenario's order. The scripted model needs a digit in it.
func (s *scenario) order() string { return "1-" + s.id }

func splitByDisruption(rows []*scenario) (harmless, disruptive []*scenario) {
	for _, row := range rows {
		if row.disruptive {
			disruptive = append(disruptive, row)
		} else {
			harmless = append(harmless, row)
		}
	}
	return harmless, disruptive
}

// runInParallel runs each scenario in a subtest, and records its outcome.
func (e *example) runInParallel(t *testing.T, s *harness.Space, rows []*scenario, outcomes *matrix) {
	for _, row := range rows {
		t.Run(row.id, func(t *testing.T) {
			t.Parallel()
			want := row.expected(e.deployment).want
			outcome := "broken" // if the scenario stops the test
			defer func() { outcomes.add(row.id, e.name(), outcome) }()

			outcome = row.run(&trial{
				example:     e,
				t:           t,
				space:       s.In(t),
				job:         e.name() + "-" + row.id,
				order:       row.order(),
				wantOutcome: want,
			})

			if outcome != want {
				t.Errorf("outcome %q; want %q", outcome, want)
			}
		})
	}
}

// frameworkTable returns the outcomes in Markdown. An outcome that isn't correct is bold and has a footnote.
func frameworkTable(rows []*scenario, deployments []deployment, outcomes *matrix) string {
	var table markdownTable
	for _, d := range deployments {
		title := d.framework.title
		if d.proxied {
			title += " + proxy"
		}
		table.titles = append(table.titles, title)
	}

	for _, row := range rows {
		texts := []string{row.title}
		for _, d := range deployments {
			text := outcomes.cells[cell{row.id, d.name()}]
			if !slices.Contains(row.correctOutcomes, text) {
				text = fmt.Sprintf("**%s** (%d)", text, table.footnote(row.expected(d).why))
			}
			texts = append(texts, text)
		}
		table.rows = append(table.rows, texts)
	}
	return table.String()
}
