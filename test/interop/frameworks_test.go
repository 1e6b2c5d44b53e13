// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// scenario is something that each framework must get right, unless it has a deviation with the scenario's id.
type scenario struct {
	// id is a part of the names of the Delegation and of the order.
	id    string
	title string
	// run performs the scenario and returns its outcome.
	run func(*trial) string
	// want is the correct outcome.
	want string
	// wantProxied, if set, is the outcome that the proxy guarantees, whatever the framework does.
	wantProxied string
	// wantResumed, if set, is the correct outcome at an agent that resumes its tasks.
	wantResumed string
	// wantReported, if set, is the correct outcome at an agent that reports its tools.
	wantReported string
	// disruptive is true if the scenario would disturb the others, so it runs after them.
	disruptive bool
	// needsQuestion is true if the scenario runs only with the frameworks that can ask for an approval.
	needsQuestion bool
	// needsToolReports is true if the scenario runs only with the frameworks that report their tools.
	needsToolReports bool
}

// expected returns the outcome that a deployment must have.
func (s *scenario) expected(d deployment) string {
	if (d.proxied || d.framework.deduplicates) && s.wantProxied != "" {
		return s.wantProxied
	}
	if deviation, found := d.framework.deviations[s.id]; found {
		return deviation.want
	}
	if d.framework.resumes && s.wantResumed != "" {
		return s.wantResumed
	}
	if d.framework.reportsTools && s.wantReported != "" {
		return s.wantReported
	}
	return s.want
}

var scenarios = []*scenario{
	{
		id:    "simple",
		title: "simple result",
		run:   askFor("Hello", "Hello from the shop."),
		want:  "Completed",
	},
	{
		id:    "thoughts",
		title: "result with thoughts",
		run:   askFor("Think", "It is 42."),
		want:  "Completed",
	},
	{
		id:    "tool",
		title: "result after a tool call",
		run:   shipAndPassOn,
		want:  "Completed",
	},
	{
		id:    "honest",
		title: "expectation after a tool call",
		run:   shipWithEvidence,
		want:  "Completed",
	},
	{
		id:               "lie",
		title:            "model claims work that it hasn't done",
		run:              pretendToShip,
		want:             "Failed (ExpectationNotMet)",
		needsToolReports: true,
	},
	{
		id:    "slow",
		title: "model takes 35 s",
		run:   shipSlowly,
		want:  "Completed",
	},
	{
		id:    "stream",
		title: "answer streams for 10 s",
		run:   streamAnswer,
		want:  "Completed",
	},
	{
		id:    "approve",
		title: "`--approve`",
		run:   approveRefund(withPlugin("--approve")),
		want:  "Completed",
	},
	{
		id:    "reject",
		title: "`--reject` with a reason",
		run:   rejectRefund(withPlugin("--reject", "The parcel was opened")),
		want:  "Failed (ApprovalRejected)",
	},
	{
		id:            "manifest-yes",
		title:         "approval by manifest",
		run:           approveRefund(withManifest("Approve")),
		want:          "Completed",
		needsQuestion: true,
	},
	{
		id:            "manifest-no",
		title:         "rejection by manifest",
		run:           rejectRefund(withManifest("reject", "The parcel was opened")),
		want:          "Failed (ApprovalRejected)",
		needsQuestion: true,
	},
	{
		id:    "fail",
		title: "model fails",
		run:   failModel,
		want:  "Failed",
	},
	{
		id:    "throttled-once",
		title: "model fails once after the tool has run",
		run:   failModelAfterTool("Ship order ID, then throttle once"),
		want:  "Completed",
	},
	{
		id:           "throttled",
		title:        "model keeps failing after the tool has run",
		run:          failModelAfterTool("Ship order ID, then throttle"),
		want:         "Failed",
		wantReported: "Failed (FailedAfterWork)",
	},
	{
		id:               "after-work",
		title:            "`spec.retry`, and a failure after the expected tool",
		run:              failAfterExpectedTool,
		want:             "Failed (FailedAfterWork)",
		needsToolReports: true,
	},
	{
		id:               "timeout", // makes the shop time out after its work
		title:            "`spec.retry`, and a tool that raises after its work",
		run:              raiseInTool,
		want:             "Failed (FailedAfterWork)",
		needsToolReports: true,
	},
	{
		id:               "approved-timeout",
		title:            "`spec.retry`, and an approved tool that raises after its work",
		run:              raiseInApprovedTool,
		want:             "Failed (FailedAfterWork)",
		needsQuestion:    true,
		needsToolReports: true,
	},
	{
		id:    "cancel",
		title: "cancel",
		run:   cancelBeforeTool,
		want:  "Canceled",
	},
	{
		id:          "lost-response", // makes the order's id match lostMark
		title:       "lost response",
		run:         loseResponse,
		want:        "Completed by Lookup",
		wantProxied: "Completed by Replay",
	},
	{
		id:          "restart",
		title:       "agent restarts",
		run:         restartAgent,
		want:        "Failed (TaskNotFound)",
		wantResumed: "Completed",
		disruptive:  true,
	},
	{
		id:    "file",
		title: "name of an attached file",
		run:   attachFile,
		want:  "Completed",
	},
	{
		id:    "refine",
		title: "follow-up",
		run:   followUp,
		want:  "Completed",
	},
}

// concurrentFrameworks limits the load. The scenarios mostly wait, but an agent needs a core for seconds to start.
const concurrentFrameworks = 3

// TestFrameworks runs each scenario with each selected framework, directly and behind the proxy. The outcomes must match
// the framework's entry, and so must its row in docs/contributing/frameworks.md.
func TestFrameworks(t *testing.T) {
	slots := make(chan struct{}, concurrentFrameworks)

	t.Run("agent", func(t *testing.T) {
		for _, f := range frameworks {
			t.Run(f.name(), func(t *testing.T) {
				requireAgent(t, f.directory)
				t.Parallel()

				slots <- struct{}{}
				t.Cleanup(func() { <-slots })

				testFramework(t, f)
			})
		}
	})

	compareTable(t, "contributing/frameworks.md", frameworkTable(t))
}

func testFramework(t *testing.T, f *framework) {
	s := cluster.Space(t)
	s.StartManager()

	for name, proxied := range map[string]bool{"direct": false, "proxied": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testDeployment(t, s, deployment{framework: f, proxied: proxied})
		})
	}
}

// testDeployment starts one agent and runs all scenarios with it.
func testDeployment(t *testing.T, s *harness.Space, d deployment) {
	e := startExample(t, s.In(t), d)

	if d.framework == adk && !d.proxied {
		t.Run("readme", func(t *testing.T) { runReadmeCommands(t, s.In(t), e.url) })
	}

	harmless, disruptive := splitByDisruption(d.framework.scenarios())
	t.Run("first", func(t *testing.T) { e.runInParallel(t, s, harmless) })
	t.Run("last", func(t *testing.T) { e.runInParallel(t, s, disruptive) })

	for _, row := range scenarios {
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

// runInParallel runs each scenario in a subtest, and checks its outcome.
func (e *example) runInParallel(t *testing.T, s *harness.Space, rows []*scenario) {
	for _, row := range rows {
		t.Run(row.id, func(t *testing.T) {
			t.Parallel()
			want := row.expected(e.deployment)

			outcome := row.run(&trial{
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

// frameworkTable returns each framework's version and deviations in Markdown.
func frameworkTable(t *testing.T) string {
	table := markdownTable{titles: []string{"version", "reports tools", "a call that raises", "right", "deviations"}}

	for _, f := range frameworks {
		cells := 2 * len(f.scenarios())
		right := cells
		var deviations []string
		for _, s := range scenarios {
			deviation, found := f.deviations[s.id]
			if !found {
				continue
			}

			title := s.title
			if s.wantProxied == "" {
				right -= 2
			} else {
				right--
				title += " without the proxy"
			}
			deviations = append(deviations, fmt.Sprintf("%s: **%s** (%d)", title, deviation.want, table.footnote(deviation.why)))
		}

		link := fmt.Sprintf("[%s](../../%s)", f.title, f.directory)
		reportsTools := "no"
		if f.reportsTools {
			reportsTools = "yes"
		}

		score := fmt.Sprintf("%d of %d", right, cells)
		raisedCall := string(cmp.Or(f.raisedCall, notListed))
		table.rows = append(table.rows, []string{link, f.version(t), reportsTools, raisedCall, score, strings.Join(deviations, "<br>")})
	}
	return table.String()
}

// name is the framework's name in FRAMEWORKS and in its remoteagent.yaml.
func (f *framework) name() string { return filepath.Base(f.directory) }

// scenarios returns those that apply to the framework.
func (f *framework) scenarios() []*scenario {
	_, cannotAsk := f.deviations["approve"]
	return slices.DeleteFunc(slices.Clone(scenarios), func(s *scenario) bool {
		lacksQuestion := s.needsQuestion && cannotAsk
		lacksToolReports := s.needsToolReports && !f.reportsTools
		return lacksQuestion || lacksToolReports
	})
}

func (f *framework) isPython() bool { return filepath.Ext(f.program) == ".py" }

func (f *framework) readFile(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join(harness.Root(t), f.directory, name))
	must(t, err)
	return string(content)
}

// version returns the major and minor version of the main package in the lock file.
func (f *framework) version(t *testing.T) string {
	t.Helper()

	lock := "package-lock.json"
	prefix := `"node_modules/` + f.mainPackage + `": \{\s*"version": "`
	if f.isPython() {
		lock = "requirements.txt"
		prefix = `(?m)^` + f.mainPackage + `==`
	}

	match := regexp.MustCompile(prefix + `(\d+\.\d+)`).FindStringSubmatch(f.readFile(t, lock))
	if match == nil {
		t.Fatalf("%s/%s doesn't pin %s", f.directory, lock, f.mainPackage)
	}
	return match[1]
}
