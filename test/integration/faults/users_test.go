// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestInterventionDuringAnAttempt lets a user cancel, delete or edit while an attempt is in doubt. Although the agent
// takes messages again afterward, no agent gets the message, or gets it a second time.
func TestInterventionDuringAnAttempt(t *testing.T) {
	agents := newAgents(t)
	other := harness.StartAgent(t)

	t.Run("plans", func(t *testing.T) {
		for _, plan := range interventions {
			for _, c := range contracts {
				isQuick := plan.quick && c.deduplicates
				if !*full && !isQuick {
					continue
				}

				t.Run(plan.name+"/"+c.name, func(t *testing.T) {
					t.Parallel()
					results.add("user: "+plan.name, plan.play(t, agents.of(&plan.flow, c), other, c))
				})
			}
		}
	})
}

// intervention is what a user does while a gateway holds the first attempt. The gateway then responds with 503.
type intervention struct {
	name string
	flow flow
	// hasArrived is whether the gateway has passed the attempt to the agent.
	hasArrived bool
	// act is what the user does. other is an agent that the run doesn't use.
	act func(r *run, other *harness.Agent)
	// wantPhase returns the final phase of the flow's first object, or "" if it is deleted.
	wantPhase func(contract) v1alpha1.Phase
	// quick is whether the intervention runs without -full.
	quick bool
}

var (
	longJob    = flow{name: "send", slow: true, begin: createJob, objects: []string{"d"}, cut: "d"}
	deletedJob = flow{name: "send", slow: true, begin: createJob, objects: []string{"d"}, deleted: true}
	// The job of deletedReply keeps asking, so the run doesn't wait for it.
	deletedReply = flow{name: "reply", prepare: prepareQuestion, begin: createReply, objects: []string{"a"}, deleted: true}
	jobWithInput = flow{name: "send", begin: createJobWithInput, objects: []string{"d"}, cut: "d"}
)

var interventions = []intervention{
	{
		name: "cancel of a message that hasn't arrived",
		flow: longJob,
		act:  cancelJob,
		wantPhase: func(c contract) v1alpha1.Phase {
			if c.lookup == v1alpha1.LookupAuthoritative {
				return v1alpha1.PhaseCanceled
			}
			return v1alpha1.PhaseUnknown
		},
		quick: true,
	},
	{
		name:       "cancel of a message that has arrived",
		flow:       longJob,
		hasArrived: true,
		act:        cancelJob,
		wantPhase:  ifFound(v1alpha1.PhaseCanceled),
	},
	{
		name:      "deletion of a message that hasn't arrived",
		flow:      deletedJob,
		act:       deletes("d"),
		wantPhase: always(""),
	},
	{
		name:       "deletion of a message that has arrived",
		flow:       deletedJob,
		hasArrived: true,
		act:        deletes("d"),
		wantPhase:  always(""),
	},
	{
		name:      "deletion of a reply",
		flow:      deletedReply,
		act:       deletes("a"),
		wantPhase: always(""),
		quick:     true,
	},
	{
		name:      "cancel of a reply's job",
		flow:      findFlow("reply"),
		act:       cancelJob,
		wantPhase: always(v1alpha1.PhaseUnknown),
	},
	{
		name:       "the RemoteAgent names another agent",
		flow:       findFlow("send"),
		hasArrived: true,
		act: func(r *run, other *harness.Agent) {
			r.patchAgent(fmt.Sprintf(`{"spec":{"cardURL":%q}}`, other.URL))
		},
		wantPhase: always(v1alpha1.PhaseUnknown),
		quick:     true,
	},
	{
		name:       "an input changes",
		flow:       jobWithInput,
		hasArrived: true,
		act: func(r *run, _ *harness.Agent) {
			requireNoError(r.t, r.space.Client.Update(r.t.Context(), r.ledgerInput(harness.UnusualLedger)))
		},
		wantPhase: ifFound(v1alpha1.PhaseCompleted),
	},
}

func createJobWithInput(r *run) {
	job := r.space.Delegation("d").FileFrom("input", "ledger.csv").File("bank.csv", harness.BankTable).MessageID(r.message("d"))
	r.space.Create(r.ledgerInput(harness.LedgerTable), job.Build())
}

func cancelJob(r *run, _ *harness.Agent) { r.space.Patch("d", `{"spec":{"cancel":true}}`) }

func deletes(name string) func(*run, *harness.Agent) {
	return func(r *run, _ *harness.Agent) { r.space.Delete(r.space.Get(name)) }
}

func always(phase v1alpha1.Phase) func(contract) v1alpha1.Phase {
	return func(contract) v1alpha1.Phase { return phase }
}

// ifFound is the end of a message that only a lookup can bind.
func ifFound(phase v1alpha1.Phase) func(contract) v1alpha1.Phase {
	return func(c contract) v1alpha1.Phase {
		if c.lookup == v1alpha1.LookupNone {
			return v1alpha1.PhaseUnknown
		}
		return phase
	}
}

func (p *intervention) play(t *testing.T, agent, other *harness.Agent, c contract) row {
	t.Helper()
	g := &gateway{forwardsFirst: p.hasArrived, holding: make(chan struct{}), repaired: make(chan struct{})}
	intervene := func(r *run) {
		defer close(g.repaired)
		harness.AwaitClosed(t, g.holding, "the first attempt")
		p.act(r, other)
	}

	r := p.flow.playWithFault(t, agent, c, nil, fault{agent: g.around, during: intervene})

	name := p.flow.objects[0]
	record := agent.Record(r.message(name))
	p.verifyDeliveries(r, record)
	other.Require(record.MessageID, 0, 0)

	canFindRunningTask := p.flow.slow && c.lookup != v1alpha1.LookupNone
	if canFindRunningTask && len(record.TaskIDs) > 0 {
		r.taskToCancel = record.TaskIDs[0]
	}

	// If the flow waits for a reply's job as well, the user has canceled that job.
	want := &reference{phases: map[string]v1alpha1.Phase{"d": v1alpha1.PhaseCanceled}}
	want.phases[name] = p.wantPhase(c)
	r.allowedExtraWrites = 12
	result := r.verify(want)
	if want.phases[name] == v1alpha1.PhaseUnknown {
		result.unknown++
	}

	return result
}

// verifyDeliveries checks that the agent got only the attempt that the gateway forwarded.
func (p *intervention) verifyDeliveries(r *run, record harness.Record) {
	r.t.Helper()
	want := 0
	if p.hasArrived {
		want = 1
	}

	if record.Accepted != want {
		r.errorf("%s; want it accepted %d times", record, want)
	}

	// An edit reaches the manager's cache late, so a replay may still go to the agent that deduplicates it.
	mayBeReplayed := p.hasArrived && r.contract.deduplicates
	if record.Received != want && !mayBeReplayed {
		r.errorf("%s; want it received %d times", record, want)
	}
}

// gateway holds the messages of a flow until it is repaired, and responds to them with 503. Later messages pass.
type gateway struct {
	forwardsFirst bool
	first         sync.Once
	// holding is closed when the first message is held.
	holding  chan struct{}
	repaired chan struct{}
}

func (g *gateway) around(r *run) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			isMessageOfFlow := isAgentCall(r.t, req, harness.SendMessage) && r.script.isCounting()
			if !isMessageOfFlow || g.isRepaired() {
				next.ServeHTTP(w, req)
				return
			}

			g.first.Do(func() {
				if g.forwardsFirst {
					next.ServeHTTP(httptest.NewRecorder(), req)
				}
				close(g.holding)
			})

			<-g.repaired
			w.WriteHeader(http.StatusServiceUnavailable)
		})
	}
}

func (g *gateway) isRepaired() bool {
	select {
	case <-g.repaired:
		return true
	default:
		return false
	}
}
