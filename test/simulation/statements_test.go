// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file searches for false statements. A reader compares what internal/view says with the agent's ledger.

const (
	promiseStatement promise = "the plugin and the web UI say only what is so"
	promiseSameView  promise = "a statement is the same for a job from the index as for the whole object"
	promiseOffer     promise = "the manager accepts each action that is offered"
)

const (
	// readInterval is no divisor of the on-call user's rounds, so the reader sees the moments between them.
	readInterval = 3700 * time.Millisecond
	// noticeWithin is how long a view may take to say that something is overdue.
	noticeWithin = 90 * time.Second
)

func TestStatements(t *testing.T) {
	days := map[string]func(*world){"a careless day": inventCarelessDay, "a random schedule": inventSchedule}
	seeds := min(*schedulesFlag, 20)
	if testing.Short() {
		seeds = min(seeds, 3)
	}

	for name, day := range days {
		t.Run(name, func(t *testing.T) {
			for played := 0; played < seeds && !shouldStop(); played++ {
				seed := *seedFlag + uint64(played)
				play(t, seed, func(w *world) { w.readDuring(day) }).failIfBroken(t, seed)
			}
		})
	}

	for name, day := range awkwardDays {
		t.Run(name, func(t *testing.T) {
			play(t, *seedFlag, func(w *world) { w.readDuring(day) }).failIfBroken(t, *seedFlag)
		})
	}
}

// readDuring checks the statements about all objects, again and again, until the work of a scenario has ended.
func (w *world) readDuring(scenario func(*world)) {
	r := reader{w: w, reported: map[violation]bool{}, lacked: map[types.UID][]string{}}
	ctx, stop := context.WithCancel(w.t.Context())
	var reading sync.WaitGroup
	reading.Go(func() { wait.UntilWithContext(ctx, func(context.Context) { r.read() }, readInterval) })

	scenario(w)
	w.users.Wait()
	w.beOnCall()

	stop()
	reading.Wait()
}

type reader struct {
	w        *world
	reported map[violation]bool
	// lacked has the failed members of each summary, as they were when it was last seen unsent.
	lacked map[types.UID][]string
}

func (r reader) expect(holds bool, p promise, format string, args ...any) {
	if v := (violation{p, fmt.Sprintf(format, args...)}); !holds && !r.reported[v] {
		r.reported[v] = true
		r.w.report(v)
	}
}

func (r reader) read() {
	for _, namespace := range namespaces {
		all := r.w.listDelegations(namespace)
		index := make([]*v1alpha1.Delegation, len(all))
		for i, d := range all {
			index[i] = d.DeepCopy()
			state.Trim(index[i], "a title")
		}

		for i, d := range all {
			whole, trimmed := listStatements(d, all), listStatements(index[i], index)
			r.expect(whole == trimmed, promiseSameView, "%s is %s, but in the index %s", d.Name, whole, trimmed)

			r.checkDeliveries(d)
			r.checkReply(d)
			r.checkNextStep(d, index)
			r.checkWait(d)
			r.checkBatch(d, index)
			r.checkWindow(d)
			r.checkEnd(d)
		}
		r.checkSchedules(namespace, index)
	}
}

func (w *world) listDelegations(namespace string) (all []*v1alpha1.Delegation) {
	versions, _ := w.api.list(objectKey{resource: delegations, namespace: namespace}, "")
	for _, v := range versions {
		all = append(all, v.delegation)
	}
	return all
}

// listStatements returns what the lists and the inbox say about a Delegation.
func listStatements(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) string {
	var next state.Step
	if d.Status.Phase != v1alpha1.PhaseCompleted {
		next = state.NextStep(state.Prompt{}, d, all)
	}

	return fmt.Sprintf("%q", []any{
		screen.StateName(d), screen.SummaryLine(d, time.Now()), screen.ExplainPhase(d), state.Actions(d), next,
	})
}

// hasReceived reports whether any agent has accepted a message.
func (w *world) hasReceived(messageID string) bool {
	return slices.ContainsFunc(w.listAgents(), func(a *agent) bool {
		return len(a.listTasks(func(t *task) bool { return t.hasMessage(messageID) })) > 0
	})
}

// checkDeliveries checks the timeline's line for each message of a job. While a job is unfinished, its status may be
// behind an attempt.
func (r reader) checkDeliveries(d *v1alpha1.Delegation) {
	var messageIDs []string
	for _, earlier := range d.Status.RetryHistory {
		if earlier.FirstAttemptTime != nil {
			messageIDs = append(messageIDs, earlier.MessageID)
		}
	}
	messageIDs = append(messageIDs, d.Status.Delivery.MessageID)

	deliveries := slices.DeleteFunc(screen.Timeline(d), func(e screen.Event) bool { return e.Lead == "" })
	for i, event := range deliveries {
		received := r.w.hasReceived(messageIDs[i])
		isFinal := event.IsOfEarlierMessage || d.Status.Phase.Finished()

		if event.Label != screen.EventTried {
			r.expect(received, promiseStatement, "%s has %q, but the agent lacks %s", d.Name, event.Lead, messageIDs[i])
		} else if received && isFinal {
			admitsIt := strings.Contains(event.Text, "the agent may have it")
			r.expect(admitsIt, promiseStatement, "%s has only %q, but the agent has %s", d.Name, event.Lead, messageIDs[i])
		}
	}
}

// checkReply checks what a job's page says about the reply to its latest question.
func (r reader) checkReply(job *v1alpha1.Delegation) {
	question := job.Status.LatestQuestion()
	if question == nil || !question.HasFinalReply() {
		return
	}

	reply := r.w.get(job.Namespace, question.Reply.Name)
	statement := screen.DescribeFinalReply(job, question, reply)
	if reply.UID == question.Reply.UID && strings.HasSuffix(statement, "has the reply") {
		received := r.w.hasReceived(record.Read(reply).SentMessageID()) // its status may be written after its job's
		r.expect(received, promiseStatement, "%s says %q, but the agent lacks it", job.Name, statement)
	}
}

// checkNextStep checks that nobody is told to give up a summary which retries can complete.
func (r reader) checkNextStep(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) {
	batch := d.Spec.Message.ResultsOf()
	if batch == nil || !strings.Contains(state.NextStep(state.Prompt{}, d, all).Advice, "Retries can't provide") {
		return
	}

	var lost int32
	for _, name := range batch.Delegations {
		if member := r.w.get(d.Namespace, name); member.Status.Phase.Finished() && !canDeliver(member) {
			lost++
		}
	}
	r.expect(lost > batch.MaxFailed, promiseStatement, "%s should be given up, but only %d jobs are lost", d.Name, lost)
}

// canDeliver reports whether a finished job has its result, or is an ordinary failure.
func canDeliver(job *v1alpha1.Delegation) bool {
	hasResult := job.Status.Result.Artifact != "" && job.Status.Reason() == v1alpha1.ReasonCompleted && job.Spec.Output == v1alpha1.Output{}
	return hasResult || (job.Status.Reason() == v1alpha1.ReasonFailed && !isStopped(job))
}

// checkWait checks that a job which no manager has started says so.
func (r reader) checkWait(d *v1alpha1.Delegation) {
	waits := d.Status.Reason() == v1alpha1.ReasonWaitingForStart && d.Spec.NotBefore != nil
	isLate := waits && time.Since(d.Spec.NotBefore.Time) > noticeWithin
	r.expect(!isLate || screen.IsIgnored(d, time.Now()), promiseStatement, "%s still starts at a time in the past", d.Name)
}

// checkSchedules checks that a schedule is healthy only if its runs start.
func (r reader) checkSchedules(namespace string, index []*v1alpha1.Delegation) {
	versions, _ := r.w.api.list(objectKey{resource: schedules, namespace: namespace}, "")
	for _, v := range versions {
		s := &v1alpha1.DelegationSchedule{}
		must(json.Unmarshal([]byte(v.field("@this").Raw), s))

		runs := slices.DeleteFunc(slices.Clone(index), func(d *v1alpha1.Delegation) bool {
			return d.Labels[v1alpha1.ScheduleLabel] != s.Name
		})
		slices.SortFunc(runs, func(a, b *v1alpha1.Delegation) int { return state.CompareAge(b, a) })
		if screen.ScheduleHealth(s, runs, time.Now()).Label != "On schedule" {
			continue
		}

		isLate := time.Since(s.Status.NextScheduleTime.Time) > noticeWithin
		r.expect(!isLate, promiseStatement, "%s is on schedule, but its next run is in the past", s.Name)

		r.checkRunsEnd(s, runs)

		unsent := slices.DeleteFunc(runs, func(d *v1alpha1.Delegation) bool {
			return d.Status.Phase.Finished() || d.Spec.Attempted || time.Since(d.CreationTimestamp.Time) < noticeWithin
		})
		r.expect(len(unsent) < 2, promiseStatement, "%s is on schedule, but several runs are unsent", s.Name)
	}
}
