// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// plainExample is examples/python, for the helpers that take a framework.
var plainExample = &framework{directory: pythonExampleDirectory, program: "agent.py"}

func TestPythonExamplesConformToTheExtension(t *testing.T) {
	for _, f := range []*framework{plainExample, adkExample, langGraphExample} {
		t.Run(f.name(), func(t *testing.T) {
			requireAgent(t, f.directory)
			s := newSettlement(t, f)
			s.startAgent(s.program())

			cmd := exec.CommandContext(t.Context(), "go", "test", "./test/conformance", "-vet=off", "-count=1",
				"-run=^TestConformance$", "-url=http://"+s.address)
			cmd.Dir = harness.Root(t)
			output, err := cmd.CombinedOutput()

			if err != nil {
				t.Errorf("%v\n%s", err, output)
			}
		})
	}
}

func TestPythonAgentThatHasLostItsStoreGetsNoReplay(t *testing.T) {
	runAtBothAdapters(t, map[string]func(*settlement){
		"the job becomes Unknown": func(s *settlement) {
			storeIsLost := make(chan struct{})
			relay := harness.StartRelay(s.t, "http://"+s.address, nil, loseResponseWhen(storeIsLost))
			s.startAgent(s.program(), "PUBLIC_URL="+relay.URL)
			s.StartManager()
			s.Create(s.RemoteAgent(relay.URL).Build())
			s.Create(s.Message("settle", "Settle the orders").MessageID("m-lost-request").Build())
			s.awaitMoment("the shipment", func() bool { return s.shop.callsTo(shipLampPath) > 0 })

			s.agent.Kill()
			must(s.t, os.RemoveAll(s.dataDirectory))
			s.startAgent(s.program(), "PUBLIC_URL="+relay.URL)
			close(storeIsLost)

			s.AwaitWithin(4*harness.Patience, "settle", "to be Unknown", func(d *v1alpha1.Delegation) bool {
				return d.Status.Phase == v1alpha1.PhaseUnknown
			})
			assert.Same(s.t, "messages to the agent", relay.Calls()["SendMessage"], 1)
			assert.Same(s.t, "ship calls", s.shop.callsTo(shipLampPath), 1)
		},
	})
}

// loseResponseWhen is like loseFirst, but keeps the connection open until a channel is closed.
func loseResponseWhen(lost <-chan struct{}) harness.Around {
	lose := loseFirst()

	return func(next http.Handler) http.Handler {
		var hold sync.Once

		return lose(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next.ServeHTTP(w, r)

			if _, isLost := w.(*httptest.ResponseRecorder); isLost {
				hold.Do(func() { <-lost })
			}
		}))
	}
}

func TestPythonAgentServesOnlyItsNamespaces(t *testing.T) {
	runAtBothAdapters(t, map[string]func(*settlement){
		"a job of its namespace runs": func(s *settlement) {
			s.start(s.program(), "NAMESPACES=other, "+s.Namespace)

			s.awaitQuestion(1)
		},
		"a job of another namespace waits, and learns the remedy": func(s *settlement) {
			s.start(s.program(), "NAMESPACES=other")

			s.Await("settle", "to name the cause", func(d *v1alpha1.Delegation) bool {
				return strings.Contains(d.Status.Summary+d.Status.Message(), "namespace")
			})
			assert.Same(s.t, "model calls", s.model.calls.Load(), 0)
		},
	})
}

func TestPythonAgentFinishesAnOpenCallAtSIGTERM(t *testing.T) {
	runAtBothAdapters(t, map[string]func(*settlement){
		"the task continues in the next process": func(s *settlement) {
			mayRespond := make(chan struct{})
			s.shop.disrupt(shipLampPath, 1, func(http.ResponseWriter, *http.Request) { <-mayRespond })
			s.start(s.wrapper("unmark_tools.py"))
			s.awaitMoment("the shipment", func() bool { return s.shop.callsTo(shipLampPath) > 0 })

			s.agent.Signal(syscall.SIGTERM)
			s.agent.AwaitOutput("Finishing the open steps")
			assert.Contains(s.t, "card during the drain", s.card(), "storeId")
			close(mayRespond)
			s.agent.AwaitEnd(harness.Patience)
			assert.Same(s.t, "model calls before the restart", s.model.calls.Load(), 1)

			s.startAgent(s.agentProgram)
			s.reply("desk", "approve")
			s.reply("sofa", "reject")
			s.awaitSettled(1)
		},
	})
}
