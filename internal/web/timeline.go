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
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The order of a turn is one of these, or the number of a question.
const (
	beforeQuestions = 0
	afterQuestions  = 1 << 30
	atOutcome       = afterQuestions + 1
	afterOutcome    = afterQuestions + 2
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
	// Action is what the author of a message did.
	Action string
	// Need is what the user has to do. It is set only for the last turn of a Delegation that waits for them.
	Need string
	// Overruled is true for the failure of a task whose job was then marked as done.
	Overruled bool
	// Reply is the job's record of the accepted reply. It is nil if the reply has its own turn.
	Reply *v1alpha1.Reply

	// order sorts the turns of one task. Timestamps can't, because their resolution is one second.
	order int32
}

// timeline returns the turns of a conversation. In members, each job must be followed by its replies.
func timeline(members, relatives []*v1alpha1.Delegation) []turn {
	byName := state.MapByName(relatives)
	waitingByName := state.MapByName(listWaiting(relatives))

	var all []turn
	jobStart := 0

	for _, d := range members {
		if d.Spec.Continues == nil {
			jobStart = len(all)
		}

		turns := turnsOf(d)
		turns[0].Action = screen.DescribeCreation(d, byName)
		if waitingByName[d.Name] != nil && !record.IsFinished(d) {
			turns[len(turns)-1].Need = screen.DescribeNeed(d)
		}

		// After a retry, the numbers of the questions start again.
		task := d.Status.Delivery.Internal.RepliesTo.TaskID
		repliesToEarlierTask := task != "" && jobStart < len(all) && task != all[jobStart].Status.TaskID
		if repliesToEarlierTask {
			setOrder(turns, beforeQuestions)
		}

		all = slices.Insert(all, positionOf(d, all), turns...)
		slices.SortStableFunc(all[jobStart:], compareTurns)
	}

	hideRepeatedReplies(all)
	return all
}

// positionOf returns where a Delegation's turns go: after the question from before a retry that it has replied to, or
// else at the end.
func positionOf(d *v1alpha1.Delegation, turns []turn) int {
	question := slices.IndexFunc(turns, func(t turn) bool {
		return t.Event != nil && t.Reply != nil && t.Reply.UID == d.UID
	})
	if question < 0 {
		return len(turns)
	}
	return question + 1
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
			order:      atOutcome,
		})
	}

	if isReply {
		setOrder(turns, cmp.Or(d.Status.Delivery.Internal.RepliesTo.Number, afterOutcome))
	}
	return turns
}

// eventTurns returns the deliveries, the users' actions, and the questions from before a retry. Other events have
// content, and turnsOf adds them.
func eventTurns(d *v1alpha1.Delegation) []turn {
	var turns []turn
	order := int32(beforeQuestions)
	asked := 0

	for _, event := range screen.Timeline(d) {
		t := turn{Delegation: d, Time: metav1.NewTime(event.Time), Event: &event, order: order}

		switch event.Label {
		case screen.EventCreated, screen.EventReplied:
			continue
		case screen.EventEnded:
			order = afterOutcome
			continue
		case screen.EventAsked:
			if event.Earlier == nil {
				order = afterQuestions
				asked++
				continue
			}
			t.Reply = &event.Earlier.Reply
		case screen.EventClosed:
			t.order = d.Status.Questions[asked-1].Number + 1 // the stable sort keeps it before the next question
		case screen.EventSent:
			if d.Spec.Continues != nil && event.Text == "" {
				continue
			}
		case screen.EventRequest:
			t.order = afterOutcome
		}

		turns = append(turns, t)
	}

	return turns
}

// ReceiptNote is for the turn of a delivery.
func (t turn) ReceiptNote() string { return screen.ReceiptNote(t.Delegation) }

// wasOverruledHere reports whether this job, and not a deleted one, has failed and was then marked as done.
func wasOverruledHere(d *v1alpha1.Delegation) bool {
	return state.IsOverruled(d) && !state.HasInheritedResolution(d)
}

func setOrder(turns []turn, order int32) {
	for i := range turns {
		turns[i].order = order
	}
}

// compareTurns relies on a stable sort: a job's events are in order already, and some have no time.
func compareTurns(a, b turn) int {
	areEarly := a.order == beforeQuestions && b.order == beforeQuestions
	haveTimes := !a.Time.IsZero() && !b.Time.IsZero()
	if areEarly && haveTimes {
		return a.Time.Compare(b.Time.Time)
	}
	return cmp.Compare(a.order, b.order)
}

// hideRepeatedReplies removes a job's record of a reply if the timeline already shows that reply and its outcome.
func hideRepeatedReplies(turns []turn) {
	shown := sets.New[types.UID]()
	for _, t := range turns {
		if t.Status.Delivery.State == v1alpha1.DeliveryAccepted || t.IsUnsentRejection() || state.IsMarkedDone(t.Delegation) {
			shown.Insert(t.UID)
		}
	}

	for i, t := range turns {
		if t.Reply != nil && shown.Has(t.Reply.UID) {
			turns[i].Reply = nil
		}
	}
}
