// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// pageSize limits every list on a page.
const pageSize = 100

// group has the Delegations of one stage, which says whose turn it is.
type group struct {
	Stage string
	Count int
	Rows  []*v1alpha1.Delegation
}

// The stages, in the order of a page.
const (
	waiting = iota
	failed
	suspended
	inProgress
	completed
	canceled
)

// groupByStage groups the Delegations that match, without routine replies. It takes all of a namespace, because a
// question stops waiting as soon as its reply exists.
func groupByStage(all []*v1alpha1.Delegation, matches func(*v1alpha1.Delegation) bool) []group {
	byKey, hasReply := map[client.ObjectKey]*v1alpha1.Delegation{}, map[*v1alpha1.Delegation]bool{}
	for _, d := range all {
		byKey[client.ObjectKeyFromObject(d)] = d
	}
	for _, d := range all {
		find := func(name string) *v1alpha1.Delegation {
			return byKey[client.ObjectKey{Namespace: d.Namespace, Name: name}]
		}
		if claim := state.Claim(d); claim != nil && (claim.Time != nil || state.HasClaim(find(claim.Name), claim)) {
			hasReply[d] = true
		}
		if to := d.Spec.Continues; to != nil && find(to.Name) != nil && !record.IsFinished(d) &&
			state.IsReplyTo(d, find(to.Name)) {
			hasReply[find(to.Name)] = true
		}
	}
	groups := []group{
		{Stage: "Waiting for you"}, {Stage: "Failed"}, {Stage: "Suspended"}, {Stage: "In progress"}, {Stage: "Completed"},
		{Stage: "Canceled"},
	}
	for _, d := range all {
		if !state.IsRoutineReply(d) && matches(d) {
			g := &groups[findStage(d, hasReply[d])]
			g.Count, g.Rows = g.Count+1, append(g.Rows, d)
		}
	}
	return groups
}

func findStage(d *v1alpha1.Delegation, hasReply bool) int {
	switch label := state.Label(d); {
	case state.NeedsDecision(d), state.NeedsCorrection(d), state.IsAsking(d) && !d.Spec.Cancel && !hasReply:
		return waiting
	case label == string(v1alpha1.ReasonSuspended):
		return suspended
	case !record.IsFinished(d):
		return inProgress
	case d.Status.Phase == v1alpha1.PhaseCompleted && !state.IsResultMissing(d):
		return completed
	case label == string(v1alpha1.PhaseCanceled):
		return canceled
	}
	return failed
}

// isNeededByInbox reports whether a Delegation waits for a person, or is a reply that ends such a wait.
func isNeededByInbox(d *v1alpha1.Delegation) bool {
	return findStage(d, false) == waiting || d.Spec.Continues != nil && !record.IsFinished(d)
}

func listWaiting(all []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	return groupByStage(all, func(*v1alpha1.Delegation) bool { return true })[waiting].Rows
}

// findTitle returns the beginning of the message's first text or of its decision, or else the Delegation's name.
func findTitle(d *v1alpha1.Delegation) string {
	if decision := screen.DescribeConfirmation(d); decision != "" {
		return screen.Line(textutil.Abbreviate(decision, maxSummaryText), 100)
	}
	for _, p := range d.Spec.Message.Parts {
		if screen.IsPlainText(p) {
			return cmp.Or(screen.Line(textutil.Abbreviate(strings.TrimSpace(*p.Text), maxSummaryText), 100), d.Name)
		}
	}
	return d.Name
}

func textMessage(text string) v1alpha1.MessageTemplate {
	return v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &text}}}
}

// describeLatest returns the agent's last words in quotation marks, or else the operator's.
func describeLatest(d *v1alpha1.Delegation) string {
	words := cmp.Or(d.Status.Question, d.Status.Result.Preview, d.Status.StateMessage)
	switch {
	case state.IsMarkedDone(d):
	case state.Label(d) != state.Phase(d), state.HasStartedTask(d): // the agent's words would hide the problem
	case words != "" && !record.IsRetryPending(d):
		return "“" + previewWords(words) + "”"
	case state.NeedsDecision(d):
		return "The message may have arrived, or not."
	}
	return explainPhase(d)
}

// work is the page "Jobs".
type work struct {
	Groups []group
	Total  int
	Ahead  map[*v1alpha1.Delegation]int
	// Previous and Next are page numbers; 0 if there is no such page.
	Previous, Next int
}

func (v *visit) showWork(context.Context) error {
	query := v.Request.Form
	number, _ := strconv.Atoi(query.Get("page"))
	all := v.index.list()
	page := work{Ahead: state.JobsAhead(all), Previous: min(max(number, 1), 1<<20) - 1}
	selector, err := labels.Parse(query.Get("label"))
	if err != nil {
		selector, v.status = labels.Nothing(), http.StatusBadRequest
		v.Problem = "The label filter is invalid. Write KEY=VALUE, such as batch=september, with commas between several."
	}
	page.Groups = groupByStage(all, func(d *v1alpha1.Delegation) bool {
		agent, text := d.Spec.AgentRef.Name, strings.ToLower(d.Name+" "+d.Spec.AgentRef.Name+" "+findTitle(d))
		return cmp.Or(query.Get("agent"), agent) == agent && strings.Contains(text, strings.ToLower(query.Get("q"))) &&
			selector.Matches(labels.Set(d.Labels))
	})
	start := page.Previous * pageSize // the page's first row, counted from the group's first
	for i, g := range page.Groups {
		if page.Total += g.Count; cmp.Or(query.Get("show"), g.Stage) != g.Stage {
			g.Rows = nil
		}
		clamp := func(row int) int { return min(max(row, 0), len(g.Rows)) }
		page.Groups[i].Rows = g.Rows[clamp(start):clamp(start+pageSize)]
		start -= len(g.Rows)
	}
	if start+pageSize < 0 {
		page.Next = page.Previous + 2
	}
	return v.render("work", "Jobs", page)
}

// LinkWith returns the address of this list with one parameter changed.
func (v *visit) LinkWith(name string, value any) string {
	query := v.Request.URL.Query()
	query.Del("page")
	query.Set(name, fmt.Sprint(value))
	return "?" + query.Encode()
}

// conversation is the page of a Delegation, its replies and its revisions.
type conversation struct {
	First *v1alpha1.Delegation
	// Job is the job that the address names, or to which the named Delegation replies. Queue is its position.
	Job   *v1alpha1.Delegation
	Queue string
	// Action is for the job that the address names. It may be nil.
	Action *jobAction
	Turns  []turn
	// Omitted counts the messages that don't fit on the page.
	Omitted int
	// Revisable is the last completed task, and RevisionName is a free name for its revision.
	Revisable, RevisionName string
}

// turn is an entry of the timeline: a message, a question, a step of the delivery, or the state of a task.
type turn struct {
	*v1alpha1.Delegation
	Time metav1.Time
	// Source is sentParts, a question's number, or finalResults. It is empty if Event is set.
	Source string
	Event  *screen.Event
	// Preview stands in for the agent's words if no file has them.
	Preview   string
	Files     []file
	IsWaiting bool
	// Reply is the job's record of the reply that the agent accepted. It is nil if the reply has its own turn.
	Reply *v1alpha1.Reply
	// order sorts the turns of one task. Times can't, because they are whole seconds.
	order int32
}

func (v *visit) showConversation(ctx context.Context) error {
	named, err := v.getDelegation(ctx, v.Request.PathValue("name"))
	if err != nil {
		return err
	}
	// The index may not have a revision that was just created.
	all := append(slices.DeleteFunc(v.index.list(), func(d *v1alpha1.Delegation) bool { return d.Name == named.Name }),
		named)
	members, open := listConversation(all, named.Name), state.MapByName(listWaiting(all))
	page := conversation{First: members[0], Job: named, Omitted: max(0, len(members)-pageSize)}
	page.Queue = describeQueue(named, state.JobsAhead(all))
	at := slices.IndexFunc(members, func(d *v1alpha1.Delegation) bool { return d.Name == named.Name })
	taskStart, loadedBytes := 0, 0
	for _, summary := range members[min(at, page.Omitted):][:len(members)-page.Omitted] {
		if loadedBytes > maxConversationBytes && summary.Name != named.Name {
			page.Omitted++
			continue
		}
		d, err := v.getDelegation(ctx, summary.Name)
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return err
		}
		loadedBytes += estimateBytes(d)
		if d.Spec.Continues == nil {
			taskStart = len(page.Turns)
			if to := named.Spec.Continues; to != nil && to.Name == d.Name {
				page.Job = d
			}
			if d.Status.Phase == v1alpha1.PhaseCompleted {
				page.Revisable = d.Name
			}
		}
		turns := listTurns(d, open[d.Name] != nil)
		if task := d.Status.Delivery.RepliesTo.TaskID; task != "" && taskStart < len(page.Turns) &&
			task != page.Turns[taskStart].Status.TaskID {
			for i := range turns {
				turns[i].order = 0 // the reply is for an earlier task, whose questions the job doesn't list any more
			}
		}
		page.Turns = append(page.Turns, turns...)
		slices.SortStableFunc(page.Turns[taskStart:], compareTurns)
	}
	page.Action = v.findAction(ctx, named)
	hideRepeatedReplies(page.Turns)
	// The latest results come first when the room for previews is shared out.
	for i, t := range slices.Backward(page.Turns) {
		page.Turns[i].Files = v.loadFiles(ctx, t.Delegation, t.Source)
	}
	page.RevisionName = compose.RefinementName(page.Revisable, all)
	return v.render("conversation", findTitle(page.First), page)
}

// compareTurns uses the times only before the latest task's first question, where turns have no number.
func compareTurns(a, b turn) int {
	if a.order == 0 && b.order == 0 {
		return a.Time.Compare(b.Time.Time)
	}
	return cmp.Compare(a.order, b.order)
}

// hideRepeatedReplies removes a job's record of a reply if the page shows that very reply as accepted.
func hideRepeatedReplies(turns []turn) {
	for i, t := range turns {
		if t.Reply != nil && slices.ContainsFunc(turns, func(other turn) bool {
			return other.UID == t.Reply.UID && other.Status.Delivery.State == v1alpha1.DeliveryAccepted
		}) {
			turns[i].Reply = nil
		}
	}
}

// listConversation returns the tasks of a conversation, the oldest first, each followed by its replies.
func listConversation(all []*v1alpha1.Delegation, name string) []*v1alpha1.Delegation {
	var tasks [][]*v1alpha1.Delegation
	taskOf := map[string]int{}
	for _, n := range screen.Conversation(all, name) {
		if n.Delegation == nil || n.Repeated {
			continue
		}
		task, hasParent := taskOf[n.Parent]
		if !hasParent || n.Delegation.Spec.Continues == nil {
			task, tasks = len(tasks), append(tasks, nil)
		}
		taskOf[n.Name], tasks[task] = task, append(tasks[task], n.Delegation)
	}
	slices.SortStableFunc(tasks, func(a, b []*v1alpha1.Delegation) int {
		return a[0].CreationTimestamp.Compare(b[0].CreationTimestamp.Time)
	})
	return slices.Concat(tasks...)
}

// listTurns returns a Delegation's message and its delivery, and the questions and the outcome of a job's latest task.
// A reply has an outcome only if the job couldn't take the agent's response.
func listTurns(d *v1alpha1.Delegation, isWaiting bool) []turn {
	const last = 1 << 30
	turns := []turn{{Delegation: d, Time: d.CreationTimestamp, Source: sentParts}}
	to, questions := d.Spec.Continues, d.Status.Questions
	for _, e := range screen.Timeline(d) { // the other events have content, and become the turns below
		if e.Label == "retried" || e.Label == "decided" || e.Label == "sent" && (to == nil || e.Text != "") {
			t := turn{Delegation: d, Time: metav1.NewTime(e.Time), Event: &e}
			if e.Label == "decided" && len(questions) > 0 && e.Time.After(questions[0].Time.Time) {
				t.order = last
			}
			turns = append(turns, t)
		}
	}
	for _, q := range questions {
		t := turn{Delegation: d, Time: q.Time, Source: strconv.Itoa(int(q.Number)), Preview: q.Preview, order: q.Number}
		if q.IsReplied() {
			t.Reply = q.Reply
		}
		turns = append(turns, t)
	}
	if !state.IsAsking(d) && (to == nil || len(d.Status.Artifacts) > 0 || state.HasStartedTask(d)) {
		since := cmp.Or(d.Status.CompletionTime, d.Status.StartTime, &d.CreationTimestamp)
		turns = append(turns,
			turn{Delegation: d, Time: *since, Source: finalResults, Preview: d.Status.StateMessage, order: last})
	}
	if to != nil {
		for i := range turns {
			turns[i].order = cmp.Or(d.Status.Delivery.RepliesTo.Number, last+1)
		}
	}
	turns[len(turns)-1].IsWaiting = isWaiting
	return turns
}

// submitConversation takes an action or a revision. The form names the revision, so that two posts make one task.
func (v *visit) submitConversation(ctx context.Context) (err error) {
	name, form := v.Request.PathValue("name"), v.Request.PostForm
	if form.Has("action") {
		err = v.submitAction(ctx, name)
	} else {
		name = form.Get("name")
		err = v.createRevision(ctx, name, form.Get("refines"), readText(form))
	}
	if err != nil {
		v.refuse(err)
		return v.showConversation(ctx)
	}
	return v.redirect(v.Link("conversation", name))
}

func (v *visit) createRevision(ctx context.Context, name, refines, text string) error {
	if text == "" {
		return errors.New("the text is empty; write what the agent should change")
	}
	target, err := v.getDelegation(ctx, refines)
	if err != nil {
		return err
	}
	draft := v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: inherit.Labels(target.Labels, nil)}}
	draft.Spec.Message = textMessage(text)
	compose.Refine(&draft, target)
	d, err := compose.Complete(draft, v.Namespace)
	if err != nil {
		return err
	}
	return compose.Create(ctx, v.client, d)
}

// agentRow is a row of the page "Agents".
type agentRow struct {
	*v1alpha1.RemoteAgent
	Health state.Health
	Groups []group
}

// rank puts the agents that take no work first.
func (r agentRow) rank() int {
	if r.Health.Healthy {
		return 1
	}
	return 0
}

func (v *visit) showAgents(ctx context.Context) error {
	var agents v1alpha1.RemoteAgentList
	if err := v.client.List(ctx, &agents, client.InNamespace(v.Namespace)); err != nil {
		return err
	}
	var rows []agentRow
	all := v.index.list()
	for _, a := range agents.Items {
		usesAgent := func(d *v1alpha1.Delegation) bool { return d.AgentKey() == client.ObjectKeyFromObject(&a) }
		rows = append(rows, agentRow{&a, state.AgentHealth(&a), groupByStage(all, usesAgent)})
	}
	slices.SortStableFunc(rows, func(a, b agentRow) int { return cmp.Compare(a.rank(), b.rank()) })
	return v.render("agents", "Agents", rows)
}
