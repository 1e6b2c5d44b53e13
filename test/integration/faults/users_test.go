// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func findFlow(name string) flow {
	return flows[slices.IndexFunc(flows, func(f flow) bool { return f.name == name })]
}

// intervention is what a user does while a gateway holds the first attempt. The gateway then responds with 503.
type intervention struct {
	name string
	flow flow
	// hasArrived is whether the gateway has passed the attempt to the agent.
	hasArrived bool
	// act is what the user does. It gets another agent than that of the run.
	act func(r *run, other *harness.Agent)
	// ends returns the phase of the first object of the flow, or "" if it is deleted.
	ends  func(contract) v1alpha1.Phase
	quick bool
}

var (
	longJob    = flow{name: "send", slow: true, begin: begins("d"), objects: []string{"d"}, cut: "d"}
	deletedJob = flow{name: "send", slow: true, begin: begins("d"), objects: []string{"d"}, deleted: true}
	// The job of deletedReply keeps asking, so the run doesn't wait for it.
	deletedReply = flow{
		name:    "reply",
		prepare: findFlow("reply").prepare,
		begin:   findFlow("reply").begin,
		objects: []string{"a"},
		deleted: true,
	}
	jobWithInput = flow{name: "send", objects: []string{"d"}, cut: "d", begin: func(r *run) {
		r.space.Create(r.ledgerInput(harness.LedgerTable),
			r.space.Delegation("d").FileFrom("input", "ledger.csv").File("bank.csv", harness.BankTable).MessageID(r.message("d")).Build())
	}}
)

var interventions = []intervention{
	{name: "cancel of a message that hasn't arrived", flow: longJob, act: cancelJob, quick: true, ends: func(c contract) v1alpha1.Phase {
		if c.lookup == v1alpha1.LookupAuthoritative {
			return v1alpha1.PhaseCanceled
		}
		return v1alpha1.PhaseUnknown
	}},
	{name: "cancel of a message that has arrived", flow: longJob, hasArrived: true, act: cancelJob, ends: ifFound(v1alpha1.PhaseCanceled)},
	{name: "deletion of a message that hasn't arrived", flow: deletedJob, act: deletes("d"), ends: always("")},
	{name: "deletion of a message that has arrived", flow: deletedJob, hasArrived: true, act: deletes("d"), ends: always("")},
	{name: "deletion of a reply", flow: deletedReply, act: deletes("a"), ends: always(""), quick: true},
	{name: "cancel of a reply's job", flow: findFlow("reply"), act: cancelJob, ends: always(v1alpha1.PhaseUnknown)},
	{name: "the RemoteAgent names another agent", flow: findFlow("send"), hasArrived: true, quick: true, ends: always(v1alpha1.PhaseUnknown),
		act: func(r *run, other *harness.Agent) { r.patchAgent(fmt.Sprintf(`{"spec":{"cardURL":%q}}`, other.URL)) }},
	{
		name:       "an input changes",
		flow:       jobWithInput,
		hasArrived: true,
		ends:       ifFound(v1alpha1.PhaseCompleted),
		act: func(r *run, _ *harness.Agent) {
			if err := r.space.Client.Update(r.t.Context(), r.ledgerInput(harness.UnusualLedger)); err != nil {
				r.t.Fatal(err)
			}
		},
	},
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

// TestInterventionDuringAnAttempt lets a user cancel, delete or edit while an attempt is in doubt. Although the agent
// takes messages again afterward, no agent gets the message, or gets it a second time.
func TestInterventionDuringAnAttempt(t *testing.T) {
	agents, other := newAgents(t), harness.StartAgent(t)
	t.Run("plans", func(t *testing.T) {
		for _, plan := range interventions {
			for _, c := range contracts {
				if !*full && (!plan.quick || !c.deduplicates) {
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

func (p *intervention) play(t *testing.T, agent, other *harness.Agent, c contract) row {
	t.Helper()
	g := &gateway{forwardsFirst: p.hasArrived, holding: make(chan struct{}), repaired: make(chan struct{})}
	r := p.flow.playWithFault(t, agent, c, nil, fault{agent: g.around, during: func(r *run) {
		defer close(g.repaired)
		harness.AwaitClosed(t, g.holding, "the first attempt")
		p.act(r, other)
	}})
	name := p.flow.objects[0]
	record, want := agent.Record(r.message(name)), 0
	if p.hasArrived {
		want = 1
	}
	// An edit reaches the manager's cache late, so a replay may still go to the agent that deduplicates it.
	if record.Accepted != want || (record.Received != want && (!p.hasArrived || !c.deduplicates)) {
		t.Errorf("%s: %s; want it %d times", r.describe(nil), record, want)
	}
	other.Require(record.MessageID, 0, 0)
	if p.flow.slow && c.lookup != v1alpha1.LookupNone && len(record.TaskIDs) > 0 {
		r.task = record.TaskIDs[0]
	}
	ref := &reference{phases: map[string]v1alpha1.Phase{"d": v1alpha1.PhaseCanceled}}
	ref.phases[name], r.allowed = p.ends(c), 12
	out := r.verify(ref, nil)
	if p.ends(c) == v1alpha1.PhaseUnknown {
		out.unknown++
	}
	return out
}

// gateway holds the messages of a flow until it is repaired, and responds to them with 503. Later messages pass.
type gateway struct {
	forwardsFirst     bool
	first             sync.Once
	holding, repaired chan struct{}
}

func (g *gateway) around(r *run) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if site, _ := agentCall(r.t)(req); site != agentSite(harness.SendMessage) || !r.script.isCounting() || g.isRepaired() {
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

// disaster is a way to lose the Delegations and to create them again.
type disaster struct {
	name       string
	withStatus bool
	// fromGit leaves only what the user wrote.
	fromGit bool
	// isBackupOld lets the flow finish after the backup, so that the agent is ahead of all records.
	isBackupOld bool
}

var disasters = []disaster{
	{name: "restore with status", withStatus: true},
	{name: "restore without status"},
	{name: "rebuild from Git", fromGit: true},
	{name: "restore of an old backup with status", withStatus: true, isBackupOld: true},
	{name: "restore of an old backup without status", isBackupOld: true},
}

// TestDisasterAtEachCrashPoint kills the manager after each mutating call of a reply and of a retry. An administrator
// then restores the Delegations as they were at that moment, or applies their manifests again. The flow ends as it does
// without faults, and the agent does no work twice.
func TestDisasterAtEachCrashPoint(t *testing.T) {
	agents := newAgents(t)
	t.Run("plans", func(t *testing.T) {
		for _, f := range []flow{findFlow("reply"), findFlow("retry")} {
			for _, d := range disasters {
				for _, c := range contracts[:2] {
					if c.deduplicates && d.isBackupOld {
						continue // an agent that doesn't deduplicate shows each mistake as a second task
					}
					for n, site := range knownSites(t, f.name+"/"+c.name) {
						if !*full && (c.deduplicates || d.withStatus || site != agentSite(harness.SendMessage)) {
							continue
						}
						t.Run(fmt.Sprintf("%s/%s/%s/%d %s", f.name, d.name, c.name, n+1, site), func(t *testing.T) {
							t.Parallel()
							results.add(fmt.Sprintf("administrator: %s, %s", d.name, f.name), d.play(t, &f, agents.of(&f, c), c, crash{n + 1, lost}))
						})
					}
				}
			}
		}
	})
}

func (d *disaster) play(t *testing.T, f *flow, agent *harness.Agent, c contract, at crash) row {
	t.Helper()
	ref := &reference{sites: knownSites(t, f.name+"/"+c.name), phases: map[string]v1alpha1.Phase{}}
	for _, name := range f.objects {
		ref.phases[name] = v1alpha1.PhaseCompleted
	}
	r := f.playWithFault(t, agent, c, []crash{at}, fault{endsAtCrash: true})
	backup := r.space.Delegations()
	if d.isBackupOld {
		r.restartManager()
		r.awaitEnd()
		r.manager.Kill()
	}
	if d.fromGit {
		for i := range backup {
			backup[i].ObjectMeta, backup[i].Spec.Attempted = metav1.ObjectMeta{Name: backup[i].Name}, false
		}
	}
	r.space.Wipe()
	r.space.Create(r.ledgerInput(harness.LedgerTable))
	r.space.Restore(backup, d.withStatus)
	r.isRestored, r.allowed = true, 12
	r.restartManager()
	r.awaitEnd()
	return r.verify(ref, []crash{at})
}
