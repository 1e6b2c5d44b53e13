// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// scheduleScenarios check when a DelegationSchedule is Stalled. The simulated clock starts on January 1 at midnight.
//
// Time is virtual. A missing or forbidden RemoteAgent stalls a schedule after a minute, and a blocked run after an
// hour. A schedule keeps its 30 most recent results by default.
var scheduleScenarios = map[string]func(*world){
	"schedule is stalled while its agent is missing": func(w *world) {
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.scheduleNightly("report", v1alpha1.ConcurrencyAllow)

		sleepUntilJanuary(1, 10*time.Minute)
		a.register()
		sleepUntilJanuary(1, 20*time.Minute)
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"allowedNamespaces":{"from":"Same"}}}'`)
		sleepUntilJanuary(1, 30*time.Minute)
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"allowedNamespaces":{"from":"All"}}}'`)

		sleepUntilJanuary(1, nightlyTime)
		w.expectStalls("report", "Jan 1 00:01 ObjectNotFound", "Jan 1 00:10 ends", "Jan 1 00:21 ObjectNotFound", "Jan 1 00:30 ends")
	},
	"schedule stops at its failure limit until its template is fixed, and a failed run is replaced": func(w *world) {
		a := w.setUp(traits{})
		w.create(schedules, books, "report", nil, v1alpha1.DelegationScheduleSpec{
			Schedule:                "0 2 * * *",
			ConsecutiveFailureLimit: new(int32(2)),
			Template: v1alpha1.DelegationTemplate{
				Spec: a.newJob(script{Name: "report", Work: 20 * time.Minute, Failures: 2}),
			},
		})
		sleepUntilJanuary(4, 9*time.Hour)
		w.expect(len(w.getSchedule("report").Status.MissedTimes) == 2, "the schedule hasn't missed two nights")

		fixed, _ := json.Marshal(a.newJob(script{Name: "report", Work: 20 * time.Minute}).Message)
		w.run(`kubectl patch delegationschedule -n books report -p '{"spec":{"template":{"spec":{"message":%s}}}}'`, fixed)
		w.run("kubectl delegation retry -n books %s --current-template --force", nightlyRun("report", 2))

		w.expectPhaseAfter(time.Hour, nightlyRun("report", 2)+"-rerun", v1alpha1.PhaseCompleted)
		w.expectPhaseAfter(24*time.Hour, nightlyRun("report", 5), v1alpha1.PhaseCompleted)
		w.expectStalls("report", "Jan 2 02:20 FailureLimitReached", "Jan 4 09:00 ends")
	},
	"run that a policy has refused as invalid starts when the policy is lifted": func(w *world) {
		a := w.setUp(traits{})
		refusal := apierrors.NewInvalid(v1alpha1.GroupVersion.WithKind("Delegation").GroupKind(), "report", nil)
		w.changeFaults(func(f *faults) { f.runError = refusal })
		a.scheduleNightly("report", v1alpha1.ConcurrencyAllow)
		sleepUntilJanuary(1, nightlyTime+time.Hour)

		w.changeFaults(func(f *faults) { f.runError = nil })

		w.expectPhaseAfter(time.Minute, nightlyRun("report", 1), v1alpha1.PhaseWorking)
		w.expectStalls("report", "Jan 1 00:00 InvalidSpec", "Jan 1 03:00 ends")
	},
	"schedule is stalled from replacing an unsent run until a run is sent": func(w *world) {
		a := w.setUp(traits{})
		w.setSuspend("remoteagent", platform, "shared", true)
		a.schedule(books, script{Name: "report", Work: 20 * time.Minute}, v1alpha1.ConcurrencyReplace)

		sleepUntilJanuary(1, 9*time.Minute)
		w.setSuspend("remoteagent", platform, "shared", false)

		sleepUntilJanuary(1, 15*time.Minute)

		// Runs are due every two minutes, so the run of 00:04 is the first that replaces another.
		w.expectStalls("report", "Jan 1 00:04 RunReplaced", "Jan 1 00:09 ends")
	},
	"schedule is stalled when an outage has blocked a due run for an hour": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusTooManyRequests, 70*time.Minute)
		a.schedule(books, script{Name: "report", Work: time.Minute}, v1alpha1.ConcurrencyForbid)

		sleepUntilJanuary(1, 69*time.Minute)

		// The run of 00:02 can't be sent, and blocks the one that is due at 00:04.
		w.expectStalls("report", "Jan 1 01:04 RunBlocked")
	},
}

// nightlyTime is when the runs of scheduleNightly are due.
const nightlyTime = 2 * time.Hour

// The nights of TestFortyNights that aren't routine, as days of January 2000.
const (
	firstFailure = 11
	lastFailure  = 13
	// questionDay is a Friday, and replyDay the next Tuesday.
	questionDay = 21
	replyDay    = 25
)

// TestFortyNights plays two nightly schedules side by side. One has the default policy, and the other has Forbid.
// A manager runs only around the times when there is work: its work queues tick twice a second, so 40 idle days would
// take minutes of CPU time.
func TestFortyNights(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates 40 days")
	}

	play(t, *seedFlag, func(w *world) {
		// Polls every five seconds would take most of the test's CPU time.
		a := w.startAgent(platform, "shared", traits{pollInterval: time.Minute})
		a.adjustTask = func(started *task) {
			night := time.Now().UTC().YearDay()
			started.willFail = night >= firstFailure && night <= lastFailure
			if night == questionDay {
				started.Questions = 1
			}
		}
		a.register()
		a.scheduleNightly("default", "") // no concurrencyPolicy
		a.scheduleNightly("serial", v1alpha1.ConcurrencyForbid)

		for today := 1; today <= 40; today++ {
			w.runManagerAt(today, nightlyTime, 25*time.Minute)
			if today == replyDay {
				w.runManagerAt(today, 9*time.Hour, time.Hour)
				w.followAdvice(books, nightlyRun("default", questionDay))
				w.followAdvice(books, nightlyRun("serial", questionDay))
			}

			sleepUntilJanuary(today, 12*time.Hour)
			w.expectNightlyRuns("default", today)
			w.expectNightlyRuns("serial", today)

			phase := w.getSchedule("default").Status.LastRunPhase
			want := nightlyPhase("default", today, today)
			w.expect(phase == want, "on day %d, lastRunPhase is %q; want %q", today, phase, want)
		}

		w.expectStalls("default")
		w.expectStalls("serial", "Jan 22 02:00 RunBlocked", "Jan 25 09:00 ends")
		w.expect(w.get(books, nightlyRun("default", 7)).Name == "", "the 31st most recent result is kept")
		w.expect(w.get(books, nightlyRun("default", 8)).Name != "", "the 30th most recent result is gone")

		// Cleanup: the oracle expects a recent run when the on-call user suspends a schedule.
		sleepUntilJanuary(41, nightlyTime)
		w.startManager()
	}).failIfBroken(t, *seedFlag)
}

// runManagerAt sleeps until a time. A manager starts shortly before that time, and runs for a duration after it.
func (w *world) runManagerAt(date int, timeOfDay, duration time.Duration) {
	sleepUntilJanuary(date, timeOfDay-time.Minute)
	manager := w.startManager()

	sleepUntilJanuary(date, timeOfDay)
	time.AfterFunc(duration, manager.terminate)
}

// expectNightlyRuns checks the outcomes of the last two weeks, which includes a full week after the late reply.
func (w *world) expectNightlyRuns(schedule string, today int) {
	for night := max(1, today-14); night <= today; night++ {
		name := nightlyRun(schedule, night)
		status := w.get(books, name).Status
		want := nightlyPhase(schedule, night, today)

		w.expect(status.Phase == want, "on day %d, %s is %q; want %q", today, name, status.Phase, want)
		if want == v1alpha1.PhaseCompleted {
			w.expect(status.StoredBytes > 0, "on day %d, %s has no result", today, name)
		}
	}
}

// nightlyPhase returns the phase that a night's run has at noon today. It is empty if the run was skipped.
func nightlyPhase(schedule string, night, today int) v1alpha1.Phase {
	behindQuestion := night > questionDay && night < replyDay

	switch {
	case night >= firstFailure && night <= lastFailure:
		return v1alpha1.PhaseFailed
	case night == questionDay && today < replyDay:
		return v1alpha1.PhaseInputRequired
	case behindQuestion && schedule == "serial":
		return noPhase
	default:
		return v1alpha1.PhaseCompleted
	}
}

// scheduleNightly creates a schedule whose runs work for 20 minutes, with a 30-minute deadline.
func (a *agent) scheduleNightly(name string, policy v1alpha1.ConcurrencyPolicy) {
	spec := a.newJob(script{Name: name, Work: 20 * time.Minute})
	spec.ActiveDeadlineSeconds = new(int64(30 * 60))

	a.w.create(schedules, books, name, nil, v1alpha1.DelegationScheduleSpec{
		Schedule:          "0 2 * * *",
		ConcurrencyPolicy: policy,
		Template:          v1alpha1.DelegationTemplate{Spec: spec},
	})
}

func nightlyRun(schedule string, night int) string {
	return schedule + january(night).Add(nightlyTime).Format("-20060102-1504z")
}

// january returns the start of a day of the simulation. Days after the 31st are in February.
func january(date int) time.Time { return time.Date(2000, time.January, date, 0, 0, 0, 0, time.UTC) }

func sleepUntilJanuary(date int, timeOfDay time.Duration) {
	time.Sleep(time.Until(january(date).Add(timeOfDay)))
}

func (w *world) getSchedule(name string) *v1alpha1.DelegationSchedule {
	return decodeSchedule(mustGet(w.api.do(caller{}, http.MethodGet, objectKey{schedules, books, name}, false, nil)))
}

func decodeSchedule(v *version) *v1alpha1.DelegationSchedule {
	schedule := &v1alpha1.DelegationSchedule{}
	must(json.Unmarshal(v.text, schedule))
	return schedule
}

// expectStalls checks every change of a schedule's Stalled condition so far, however brief.
func (w *world) expectStalls(name string, want ...string) {
	const notStalled = "ends"

	var got []string
	previous := notStalled
	for _, v := range w.readHistory().versions {
		if v.key != (objectKey{schedules, books, name}) {
			continue
		}

		current := notStalled
		if stalled := meta.FindStatusCondition(decodeSchedule(v).Status.Conditions, v1alpha1.ConditionStalled); stalled != nil {
			current = stalled.Reason
		}
		if current != previous {
			got = append(got, v.at.UTC().Format("Jan 2 15:04 ")+current)
		}
		previous = current
	}

	w.expect(slices.Equal(got, want), "the stalls of %s are %q; want %q", name, got, want)
}
