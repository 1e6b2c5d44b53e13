// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"slices"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The order of a turn is one of these, or the number of a question.
const (
	beforeQuestions = 0
	afterQuestions  = 1 << 30
	afterOutcome    = afterQuestions + 1
)

// turn is a timeline entry: a message, a question, a delivery event, or the state of a task.
type turn struct {
	*v1alpha1.Delegation
	Time metav1.Time
	// Source is sentParts, a question's number, or finalResults. It is empty if Event is set.
	Source string
	Event  *screen.Event
	// Preview is displayed if no file contains the agent's text.
	Preview string
	Files   []file
	Waiting bool
	// Overruled is true for the failure of a task whose job was then marked as done.
	Overruled bool
	// Reply is the job's record of the accepted reply. It is nil if the reply has its own turn.
	Reply *v1alpha1.Reply

	// order sorts the turns of one task. Timestamps can't, because their resolution is one second.
	order int32
}

// timeline returns the turns of a conversation. In members, each job must be followed by its replies.
func timeline(members []*v1alpha1.Delegation, waitingByName map[string]*v1alpha1.Delegation) []turn {
	var all []turn
	jobStart := 0

	for _, d := range members {
		if d.Spec.Continues == nil {
			jobStart = len(all)
		}

		turns := turnsOf(d)
		turns[len(turns)-1].Waiting = waitingByName[d.Name] != nil

		// After a retry, the job no longer lists the questions of its earlier task.
		task := d.Status.Delivery.Internal.RepliesTo.TaskID
		repliesToEarlierTask := task != "" && jobStart < len(all) && task != all[jobStart].Status.TaskID
		if repliesToEarlierTask {
			setOrder(turns, beforeQuestions)
		}

		all = append(all, turns...)
		slices.SortStableFunc(all[jobStart:], compareTurns)
	}

	hideRepeatedReplies(all)
	return all
}

// turnsOf returns a Delegation's message and delivery events, and the questions and outcome of its latest task.
func turnsOf(d *v1alpha1.Delegation) []turn {
	turns := []turn{{Delegation: d, Time: d.CreationTimestamp, Source: sentParts}}
	turns = append(turns, eventTurns(d)...)

	for _, q := range d.Status.Questions {
		t := turn{Delegation: d, Time: q.Time, Source: strconv.Itoa(int(q.Number)), Preview: q.Preview, order: q.Number}
		if q.HasFinalReply() {
			t.Reply = q.Reply
		}
		turns = append(turns, t)
	}

	// A reply has an outcome of its own only if the agent's response couldn't be recorded in the job.
	isReply := d.Spec.Continues != nil
	hasOutcome := !isReply || len(d.Status.Artifacts) > 0 || state.HasStartedTask(d)
	if hasOutcome && !state.IsAsking(d) {
		turns = append(turns, turn{
			Delegation: d,
			Time:       *cmp.Or(d.Status.CompletionTime, d.Status.StartTime, &d.CreationTimestamp),
			Source:     finalResults,
			Preview:    state.StatusMessage(d),
			Overruled:  wasOverruledHere(d),
			order:      afterQuestions,
		})
	}

	if isReply {
		setOrder(turns, cmp.Or(d.Status.Delivery.Internal.RepliesTo.Number, afterOutcome))
	}
	return turns
}

// eventTurns returns the sends, retries and decisions. Other events have content, and turnsOf adds them.
func eventTurns(d *v1alpha1.Delegation) []turn {
	var turns []turn
	events := screen.Timeline(d)
	for i, event := range events {
		t := turn{Delegation: d, Time: metav1.NewTime(event.Time), Event: &event}

		switch event.Label {
		case "sent":
			if d.Spec.Continues == nil || event.Text != "" {
				turns = append(turns, t)
			}
		case "retried":
			turns = append(turns, t)
		case "decided":
			if questions := d.Status.Questions; len(questions) > 0 && event.Time.After(questions[0].Time.Time) {
				t.order = afterQuestions
			}
			if i == len(events)-1 && wasOverruledHere(d) {
				t.order = afterOutcome
			}
			turns = append(turns, t)
		}
	}

	return turns
}

// wasOverruledHere reports whether this job, and not a deleted one, has failed and was then marked as done.
func wasOverruledHere(d *v1alpha1.Delegation) bool {
	return state.IsOverruled(d) && !state.HasInheritedResolution(d)
}

func setOrder(turns []turn, order int32) {
	for i := range turns {
		turns[i].order = order
	}
}

func compareTurns(a, b turn) int {
	if a.order == beforeQuestions && b.order == beforeQuestions {
		return a.Time.Compare(b.Time.Time)
	}
	return cmp.Compare(a.order, b.order)
}

// hideRepeatedReplies removes a job's record of a reply if the timeline already shows that reply as accepted.
func hideRepeatedReplies(turns []turn) {
	accepted := sets.New[types.UID]()
	for _, t := range turns {
		if t.Status.Delivery.State == v1alpha1.DeliveryAccepted || t.IsUnsentRejection() {
			accepted.Insert(t.UID)
		}
	}

	for i, t := range turns {
		if t.Reply != nil && accepted.Has(t.Reply.UID) {
			turns[i].Reply = nil
		}
	}
}
