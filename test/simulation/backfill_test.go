// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// backfillScenarios create the run of a night that a schedule has missed.
//
// Time is virtual, and starts on January 1, 2000 at midnight. A run is due each night at 02:00, and works for 20
// minutes.
var backfillScenarios = map[string]func(*world){
	"backfill runs a missed night once, even after the runs are pruned": func(w *world) {
		const backfill = "kubectl delegation create -n books --from-schedule report --at 2000-01-%02d"

		a := w.startAgent(platform, "shared", traits{lookup: v1alpha1.LookupNone})
		a.register()
		a.scheduleNightly("report", v1alpha1.ConcurrencyAllow)

		// No manager runs during the first night.
		w.runManagerAt(2, nightlyTime+5*time.Minute, 40*time.Minute)
		time.Sleep(time.Minute)      // the manager settles
		w.run(backfill, 1)           // January 1
		w.run(backfill, 1)           // a repetition must start nothing
		time.Sleep(25 * time.Minute) // the run works for 20 minutes

		run := w.get(books, nightlyRun("report", 1)+"-backfill")
		w.expect(run.Status.Phase == v1alpha1.PhaseCompleted, "the backfill is %q; want Completed", run.Status.Phase)
		const wantID = "report/2000-01-01T02:00Z"
		w.expect(run.Spec.MessageID == wantID, "the backfill has messageId %q; want %q", run.Spec.MessageID, wantID)

		w.run("kubectl delegation prune -n books --all")
		time.Sleep(time.Minute) // the deletions end
		w.run(backfill, 1)
		w.run(backfill, 2)
		w.expectRemaining()

		// Cleanup: the oracle expects a recent run when the on-call user suspends a schedule.
		sleepUntilJanuary(3, nightlyTime)
		w.startManager()
	},
}
