// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestDisasterAtEachCrashPoint kills the manager after each mutating call of a reply and of a retry. An administrator
// then restores the Delegations as they were at that moment, or applies their manifests again. The flow ends as it does
// without faults, and the agent does no work twice.
func TestDisasterAtEachCrashPoint(t *testing.T) {
	agents := newAgents(t)

	t.Run("plans", func(t *testing.T) {
		for _, f := range []flow{findFlow("reply"), findFlow("retry")} {
			for _, d := range disasters {
				for _, c := range []contract{messageIDContract, authoritativeContract} {
					if c.deduplicates && d.isBackupOld {
						continue // an agent that doesn't deduplicate shows each mistake as a second task
					}
					d.playAtEachCall(t, &f, agents.of(&f, c), c)
				}
			}
		}
	})
}

// disaster is a way to lose the Delegations and to create them again.
type disaster struct {
	name string
	// withStatus restores the status too.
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

// playAtEachCall starts a subtest for each mutating call of a flow.
func (d *disaster) playAtEachCall(t *testing.T, f *flow, agent *harness.Agent, c contract) {
	t.Helper()
	for i, site := range knownSites(t, f.plan(c)) {
		isQuick := !c.deduplicates && !d.withStatus && site == agentSite(harness.SendMessage)
		if !*full && !isQuick {
			continue
		}

		at := crash{call: i + 1, mode: lost}
		t.Run(fmt.Sprintf("%s/%s/%s/%d %s", f.name, d.name, c.name, at.call, site), func(t *testing.T) {
			t.Parallel()
			results.add(fmt.Sprintf("administrator: %s, %s", d.name, f.name), d.play(t, f, agent, c, at))
		})
	}
}

func (d *disaster) play(t *testing.T, f *flow, agent *harness.Agent, c contract, at crash) row {
	t.Helper()
	r := f.playWithFault(t, agent, c, []crash{at}, fault{endsAtCrash: true})

	backup := r.space.Delegations()
	if d.fromGit {
		for i := range backup {
			backup[i].ObjectMeta = metav1.ObjectMeta{Name: backup[i].Name}
			backup[i].Spec.Attempted = false
		}
	}

	if d.isBackupOld {
		r.restartManager()
		r.awaitEnd()
		r.manager.Kill()
	}

	r.space.Wipe()
	r.space.Create(r.ledgerInput(harness.LedgerTable))
	r.space.Restore(backup, d.withStatus)
	r.isRestored = true
	r.restartManager()
	r.awaitEnd()

	want := &reference{sites: knownSites(t, f.plan(c)), phases: map[string]v1alpha1.Phase{}}
	for _, name := range f.objects {
		want.phases[name] = v1alpha1.PhaseCompleted
	}
	r.allowedExtraWrites = 12

	return r.verify(want)
}
