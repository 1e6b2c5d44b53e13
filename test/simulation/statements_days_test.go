// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file gives the reader of TestStatements the awkward situations of summaries, schedules, windows and failed jobs.

var awkwardDays = map[string]func(*world){
	"a summary's failed member is marked as done": func(w *world) {
		a := w.setUp(ordinary)
		a.submitExpecting(failedPayment)
		a.submit(books, script{Name: "sum"}, withResultsOf(0, "pay"))
		w.mustAwait(books, "sum", v1alpha1.ReasonDependencyFailed)

		w.run("kubectl delegation resolve -n books pay --done --wait=false")
		time.Sleep(time.Minute)
	},
	"a member is retried after its summary": func(w *world) {
		a := w.setUp(ordinary)
		a.submit(books, script{Name: "good", Work: time.Minute})
		a.submit(books, script{Name: "bad", Work: time.Second, Failures: 1})
		a.submit(books, script{Name: "sum"}, withResultsOf(1, "good", "bad"))
		w.mustAwait(books, "sum", v1alpha1.ReasonCompleted)

		w.run("kubectl delegation retry -n books bad --force --wait=false")
		time.Sleep(time.Minute)
	},
	"one of many running members has failed": func(w *world) {
		a := w.setUp(traits{limits: limitTo(20)})

		var members []string
		for i := range 12 {
			members = append(members, fmt.Sprintf("slow-%d", i))
			a.submit(books, script{Name: members[i], Work: 3 * time.Minute})
		}
		a.submit(books, script{Name: "bad", Work: time.Second, Failures: 1})
		a.submit(books, script{Name: "sum"}, withResultsOf(1, append(members, "bad")...))
		time.Sleep(2 * time.Minute)
	},
	"every run of a schedule hangs": func(w *world) {
		a := w.setUp(ordinary)
		a.schedule(books, script{Name: "report", Work: 15 * time.Minute}, v1alpha1.ConcurrencyAllow)

		time.Sleep(12 * time.Minute)
		w.setSuspend("delegationschedule", books, "report", true)
	},
	"a run expires while an agent without listing is down": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.schedule(books, script{Name: "report"}, v1alpha1.ConcurrencyAllow)
		w.run(`kubectl patch delegationschedule -n books report -p '{"spec":{"template":{"spec":{"deliveryDeadline":"1m"}}}}'`)

		a.stopGateway(http.StatusBadGateway, 5*time.Minute)
		time.Sleep(5 * time.Minute)
		w.setSuspend("delegationschedule", books, "report", true)
	},
	"a window closes while its job asks": func(w *world) {
		a := w.setUp(ordinary)
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1}, inWindowOf(time.Minute))

		time.Sleep(3 * time.Minute)
	},
	"a window closes while its agent is down": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupAuthoritative})
		a.stopGateway(http.StatusBadGateway, 5*time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second}, inWindowOf(time.Minute), withMessageID("m-1"))

		time.Sleep(6 * time.Minute)
	},
	"a failed job is canceled": func(w *world) {
		a := w.setUp(ordinary)
		a.submitExpecting(failedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonFailedAfterWork)

		w.run("kubectl delegation cancel -n books pay --wait=false")
		time.Sleep(time.Minute)
	},
}

func inWindowOf(length time.Duration) option {
	return func(s *v1alpha1.DelegationSpec) {
		s.NotBefore = &metav1.Time{Time: time.Now().Add(5 * time.Second)}
		s.NotAfter = &metav1.Time{Time: s.NotBefore.Add(length)}
	}
}

// checkBatch checks what a summary says about its members.
func (r reader) checkBatch(d *v1alpha1.Delegation, index []*v1alpha1.Delegation) {
	members := d.Spec.Message.ResultsOf()
	if members == nil {
		return
	}

	byName := state.MapByName(index)
	batch := screen.ReadBatch(d, func(name string) *v1alpha1.Delegation { return byName[name] })
	failed := slices.DeleteFunc(slices.Clone(members.Delegations), func(name string) bool {
		return byName[name] == nil || !record.IsFinished(byName[name]) || byName[name].Status.Phase == v1alpha1.PhaseCompleted
	})

	switch {
	case d.Status.Reason() == v1alpha1.ReasonDependencyFailed && !r.hasChangedJustNow(members.Delegations, byName):
		r.expect(len(batch.NotDone) > 0, promiseStatement, "%s has stalled on its members, but says %q", d.Name, batch)
	case d.Status.Reason() == v1alpha1.ReasonWaitingForDelegation:
		r.lacked[d.UID] = failed
		namesFailure := len(failed) == 0 || slices.Contains(batch.NotDone, failed[0])
		r.expect(namesFailure, promiseStatement, "%s doesn't name its failed member %q", d.Name, failed)
	case d.Status.Phase == v1alpha1.PhaseCompleted && d.Status.Attempts == 1 && !r.w.hasBeenDisturbed():
		for _, name := range r.lacked[d.UID] {
			r.expect(slices.Contains(batch.NotDone, name), promiseStatement, "%s was sent without %s, but doesn't say so", d.Name, name)
		}
	}
}

// hasChangedJustNow reports whether a manager may not have seen the latest change of one of the jobs.
func (r reader) hasChangedJustNow(names []string, byName map[string]*v1alpha1.Delegation) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		job := byName[name]
		return job == nil || job.Status.Delivery.Retry > 0 || job.Status.ObservedGeneration != job.Generation || r.w.hasBeenDisturbed()
	})
}

// checkWindow checks what a job says after its window has closed.
func (r reader) checkWindow(d *v1alpha1.Delegation) {
	end := record.Read(d).WindowEnd()
	if end.IsZero() || time.Since(end) < noticeWithin {
		return
	}

	if state.HasOpenQuestion(d) {
		row := screen.SummaryLine(d, time.Now())
		r.expect(strings.Contains(row, "rejected") || strings.Contains(row, "expires"), promiseStatement,
			"%s can only be rejected, but its row doesn't say so", d.Name)
	}

	isWaitingForAgent := d.Status.Reason() == v1alpha1.ReasonAgentUnreachable && !d.Spec.Attempted
	if isWaitingForAgent && d.Status.Delivery.NextAttemptTime != nil && d.Status.Delivery.NextAttemptTime.After(end.Add(noticeWithin)) {
		r.expect(strings.Contains(screen.ExplainPhase(d), "won't start"), promiseStatement, "%s doesn't say that it won't start", d.Name)
	}
}

// checkEnd checks that a job which has ended offers no hope and raises no doubt without a reason.
func (r reader) checkEnd(d *v1alpha1.Delegation) {
	explanation := screen.ExplainPhase(d)

	if d.Spec.Cancel && d.Status.Reason() == v1alpha1.ReasonFailedAfterWork {
		r.expect(!strings.Contains(explanation, "a retry"), promiseStatement, "%s is canceled, but speaks of a retry", d.Name)
	}

	due, isRun := record.ParseRunName(d.Labels[v1alpha1.ScheduleLabel], d.Name)
	isOnTime := isRun && d.CreationTimestamp.Sub(due) < 10*time.Second
	if isOnTime && d.Status.Phase == v1alpha1.PhaseUndelivered && d.Status.Delivery.Retry == 0 {
		r.expect(!strings.Contains(explanation, "earlier Delegation"), promiseStatement, "%s suspects an earlier Delegation", d.Name)
	}
}

// checkRunsEnd checks a schedule that is called healthy. runs are sorted newest first.
func (r reader) checkRunsEnd(s *v1alpha1.DelegationSchedule, runs []*v1alpha1.Delegation) {
	hasEndedOrAsks := func(d *v1alpha1.Delegation) bool { return d.Status.Phase.Finished() || state.IsAsking(d) }
	allHang := len(runs) >= 3 && s.Status.LastSuccessfulTime == nil && !slices.ContainsFunc(runs, hasEndedOrAsks)

	r.expect(!allHang, promiseStatement, "%s is on schedule, but none of its runs has ended", s.Name)
}
