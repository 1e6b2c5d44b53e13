// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file is a day on which users take any action that is offered, without asking the agent's owner.

// inventCarelessDay has messages in doubt, a summary of failed jobs, a slow schedule, and minutes without a manager.
func inventCarelessDay(w *world) {
	d := w.newDice("careless")
	manager := w.startManager()
	w.disturbFor(0)

	a := w.startSharedAgent(traits{lookup: v1alpha1.LookupNone})
	a.changeGateway(func(g *gateway) {
		g.losesResponses = 3
		g.replyLosses = []loss{pick(d, requestLost, responseLost), requestLost}
	})
	a.submitBatch(books, 3, script{Name: "pay", Work: time.Minute})
	time.Sleep(time.Minute)

	a.submitBatch(books, 2, script{Name: "ask", Work: time.Second, Questions: 1})
	a.submit(books, script{Name: "good", Work: time.Second})
	a.submit(books, script{Name: "bad", Work: time.Second, Failures: 1, FailsAfterWork: d.chance(50)})
	a.submit(books, script{Name: "sum"}, withResultsOf(0, "good", "bad"))
	a.submit(books, script{Name: "mail"}, withResultOf("sum"))

	slow := w.startAgent(travel, "own", traits{limits: v1alpha1.Delivery{MaxActiveTasks: 1}}).register()
	slow.schedule(travel, script{Name: "report", Work: pick(d, time.Second, 7*time.Minute)}, v1alpha1.ConcurrencyAllow)

	w.actForRounds(d, 2)
	time.Sleep(time.Until(w.start.Add(8 * time.Minute))) // three runs have been due

	a.submit(platform, script{Name: "later"}, func(s *v1alpha1.DelegationSpec) {
		s.NotBefore = &metav1.Time{Time: time.Now().Add(time.Minute)}
	})
	time.Sleep(10 * time.Second)

	manager.terminate()
	time.Sleep(4 * time.Minute)
	w.disturbFor(0)
	w.startManager()

	w.setSuspend("delegationschedule", travel, "report", true)
	w.actForRounds(d, 3)
}

func (w *world) actForRounds(d dice, rounds int) {
	for range rounds {
		time.Sleep(time.Minute)
		for _, job := range w.listDelegations(books) {
			w.actCarelessly(d, w.get(books, job.Name))
		}
	}
}

// actCarelessly answers a question, or takes one of the offered actions, which must then take effect.
func (w *world) actCarelessly(d dice, job *v1alpha1.Delegation) {
	if state.HasOpenQuestion(job) {
		w.answerQuestionOf(job.Name)
		return
	}

	commands := w.listOffers(job)
	if len(commands) == 0 {
		return
	}

	command := pick(d, commands...)
	w.run("kubectl delegation %s -n %s %s --wait=false", command, job.Namespace, job.Name)
	time.Sleep(20 * time.Second)

	after := w.get(job.Namespace, job.Name)
	isPending := func(e screen.Event) bool { return e.Label == screen.EventRequest }
	if after.Generation == job.Generation || slices.ContainsFunc(screen.Timeline(after), isPending) {
		w.report(violation{promiseOffer, fmt.Sprintf("%s is %s, and refuses %s", job.Name, describe(job), command)})
	}
}

// listOffers returns a command for each action that the web UI offers for an Unknown or a finished Delegation.
func (w *world) listOffers(d *v1alpha1.Delegation) (commands []string) {
	if d.Status.Phase.Finished() {
		byAction := map[string]string{
			state.ActionCancel: "cancel", state.ActionDone: "resolve --done", state.ActionRetry: "retry --force",
		}
		for _, action := range state.Actions(d) {
			commands = append(commands, byAction[action])
		}
	}
	if !state.NeedsDecision(d) {
		return commands
	}

	var job *v1alpha1.Delegation
	if d.Spec.Continues != nil {
		job = w.get(d.Namespace, d.Spec.Continues.Name)
	}

	taskID := w.askAgentOwner(d).taskID
	for _, choice := range compose.Choices(d, job) {
		if choice != v1alpha1.ResolutionAdopt {
			commands = append(commands, "resolve --"+strings.ToLower(string(choice)))
		} else if taskID != "" {
			commands = append(commands, "resolve --adopt "+taskID)
		}
	}
	return commands
}
