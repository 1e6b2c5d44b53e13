// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// longResumeDelay keeps a restarted example from resuming its tasks during a test.
const longResumeDelay = "RESUME_DELAY_SECONDS=3600"

// TestPythonAdaptersAfterACrash checks what the two examples that resume don't repeat. Its jobs are those of
// TestPythonAdapters.
func TestPythonAdaptersAfterACrash(t *testing.T) {
	cases := map[string]func(*settlement){
		"a kill in a tool without the mark fails the task, and leaves the call in doubt": func(s *settlement) {
			s.shop.disrupt(shipLampPath, 1, neverRespond)
			s.start(s.wrapper("unmark_tools.py"))

			s.killWhen("the shipment", func() bool { return s.shop.callsTo(shipLampPath) > 0 })

			d := s.AwaitPhase("settle", v1alpha1.PhaseFailed)
			assert.Same(s.t, "reason", d.Status.Reason(), v1alpha1.ReasonFailedAfterWork)
			assert.Contains(s.t, "message", harness.Ready(d).Message, "a call of ship, which isn't marked as read-only or idempotent")
			assert.Equal(s.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", InDoubt: 1}})
			assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 1)
		},
		"an approval doesn't repeat a tool without the mark": func(s *settlement) {
			s.shop.disrupt(refundDeskPath, 1, neverRespond)
			s.start(s.wrapper("unmark_tools.py"))
			s.reply("desk", "approve")

			s.killWhen("the refund", func() bool { return s.shop.callsTo(refundDeskPath) > 0 })

			d := s.AwaitPhase("settle", v1alpha1.PhaseFailed)
			assert.Equal(s.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{
				{Name: "ship", Succeeded: 1},
				{Name: "refund", InDoubt: 1},
			})
			assert.Same(s.t, "refund calls", s.shop.callsTo(refundDeskPath), 1)
		},
		"a task resumes if its tools without the mark have returned": func(s *settlement) {
			s.model.heldCall.Store(3)
			s.start(s.wrapper("unmark_tools.py"))
			s.reply("desk", "approve")

			s.killWhen("the third model call", func() bool { return s.model.calls.Load() >= 3 })
			s.reply("sofa", "approve")

			s.AwaitPhase("settle", v1alpha1.PhaseCompleted)
			assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 1)
			assert.Same(s.t, "refund calls", s.shop.callsTo(refundDeskPath), 1)
		},
		"a job that is canceled during an outage doesn't resume, and shows its open call": func(s *settlement) {
			s.start(s.wrapper("kill_at_first_call.py"))
			s.agent.AwaitEnd(harness.Patience)
			s.Await("settle", "to have a task", hasTask)

			s.Plugin("", "cancel", "settle")
			s.startAgent(s.program(), longResumeDelay)

			d := s.AwaitPhase("settle", v1alpha1.PhaseCanceled)
			assert.Equal(s.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", InDoubt: 1}})
			assert.Same(s.t, "ship calls after the restart", s.shop.callsTo(shipLampPath), 0)
		},
		"a job that is canceled during an outage shows the calls that have returned": func(s *settlement) {
			s.model.heldCall.Store(2)
			s.start(s.program())
			s.awaitMoment("the shipment's result", func() bool {
				id := s.Get("settle").Status.TaskID
				return id != "" && strings.Contains(s.taskAtAgent(id), "shipped")
			})
			s.agent.Kill()

			s.Plugin("", "cancel", "settle")
			s.startAgent(s.program(), longResumeDelay)

			d := s.AwaitPhase("settle", v1alpha1.PhaseCanceled)
			assert.Equal(s.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", Succeeded: 1}})
		},
		"a task whose reply is stored is working until it resumes": func(s *settlement) {
			s.start(s.wrapper("kill_after_reply.py"))
			s.reply("desk", "approve")
			s.agent.AwaitEnd(harness.Patience)

			s.startAgent(s.program(), longResumeDelay)

			assert.Contains(s.t, "task", s.taskAtAgent(s.Get("settle").Status.TaskID), "TASK_STATE_WORKING")
			assert.Same(s.t, "refund calls", s.shop.callsTo(refundDeskPath), 0)
		},
	}

	runAtBothAdapters(t, cases)
}

func TestPythonGraphReportsParallelCallsBeforeTheirResults(t *testing.T) {
	requireAgent(t, langGraphExample.directory)
	s := newSettlement(t, langGraphExample)
	s.model.callsInParallel.Store(true)
	s.start(s.program())

	s.reply("desk", "approve")
	s.awaitQuestion(2)

	task := s.taskAtAgent(s.Get("settle").Status.TaskID)
	reports := regexp.MustCompile(`tool_call|tool_result`).FindAllString(task, -1)
	assert.Equal(t, "reports", reports, []string{"tool_call", "tool_call", "tool_result", "tool_result"})
}

func TestPythonAdaptersDeclareReportedWork(t *testing.T) {
	runAtBothAdapters(t, map[string]func(*settlement){
		"in the card": func(s *settlement) {
			s.startAgent(s.program())

			assert.Contains(s.t, "card", s.card(), v1alpha1.ReportedWorkExtensionURI)
		},
	})
}

// card returns the agent's card, as JSON.
func (s *settlement) card() string {
	s.t.Helper()

	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+s.address+"/.well-known/agent-card.json", nil)
	must(s.t, err)
	response, err := http.DefaultClient.Do(request)
	must(s.t, err)
	defer func() { _ = response.Body.Close() }()

	card, err := io.ReadAll(response.Body)
	must(s.t, err)
	return string(card)
}
