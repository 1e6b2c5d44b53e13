// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

// pageSize limits every list on a page.
const pageSize = 100

// stage says whose turn it is. Its value is its heading.
type stage string

const (
	waiting      stage = "Waiting for you"
	inProgress   stage = "In progress"
	completed    stage = "Completed"
	unsuccessful stage = "Ended without a result"
)

var stages = []stage{waiting, inProgress, completed, unsuccessful}

// groupByStage takes all Delegations of a namespace, because a question stops waiting as soon as its reply exists.
func groupByStage(all []*v1alpha1.Delegation) map[stage][]*v1alpha1.Delegation {
	byName, hasReply := state.MapByName(all), map[string]bool{}
	for _, d := range all {
		if claim := d.Status.AnsweredBy; claim != nil && claim.Interruption == d.Status.Interruptions &&
			state.HasClaim(byName[claim.Name], claim) {
			hasReply[d.Name] = true
		}
		if to := d.Spec.Continues; to != nil && byName[to.Name] != nil {
			hasReply[d.Name] = true // a reply repeats the task's next question, which is listed only once
			if to.Question == byName[to.Name].Status.Interruptions && !d.Status.Phase.Finished() && !state.IsAbandoned(d) {
				hasReply[to.Name] = true
			}
		}
	}
	groups := map[stage][]*v1alpha1.Delegation{}
	for _, d := range all {
		at := inProgress
		switch {
		case state.NeedsDecision(d), state.IsAsking(d) && !d.Spec.Cancel && !hasReply[d.Name]:
			at = waiting
		case d.Status.Phase == v1alpha1.PhaseCompleted:
			at = completed
		case d.Status.Phase.Finished(), state.IsAbandoned(d):
			at = unsuccessful
		}
		groups[at] = append(groups[at], d)
	}
	return groups
}

// findTitle returns the beginning of the message's first text, or else the Delegation's name.
func findTitle(d *v1alpha1.Delegation) string {
	for _, p := range d.Spec.Message.Parts {
		if screen.IsPlainText(p) {
			return cmp.Or(screen.Line(*p.Text, 100), d.Name)
		}
	}
	return d.Name
}

func textMessage(text string) v1alpha1.MessageTemplate {
	return v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &text}}}
}

// describeLatest returns the agent's last words in quotation marks, or else the operator's.
func describeLatest(d *v1alpha1.Delegation) string {
	if words := cmp.Or(d.Status.Question, d.Status.StateMessage, d.Status.Reply); words != "" {
		return "“" + screen.Line(words, 200) + "”"
	}
	return state.Ready(d).Message
}

// work is the page "Work".
type work struct {
	Groups []group
	Total  int
	// Previous and Next are page numbers; 0 if there is no such page.
	Previous, Next int
}

type group struct {
	Stage stage
	Count int
	// Rows are those on this page.
	Rows []*v1alpha1.Delegation
}

func (v *visit) showWork(context.Context) error {
	query := v.Request.Form
	show, agent, search := stage(query.Get("show")), query.Get("agent"), strings.ToLower(query.Get("q"))
	number, _ := strconv.Atoi(query.Get("page"))
	page := work{Previous: max(number, 1) - 1}
	byStage, position := groupByStage(v.index.list()), 0
	for _, at := range stages {
		g := group{Stage: at}
		for _, d := range byStage[at] {
			if agent != "" && agent != d.Spec.AgentRef.Name ||
				search != "" && !strings.Contains(strings.ToLower(d.Name+" "+d.Spec.AgentRef.Name+" "+findTitle(d)), search) {
				continue
			}
			g.Count++
			if show != "" && show != at {
				continue
			}
			if position/pageSize == page.Previous {
				g.Rows = append(g.Rows, d)
			} else if position/pageSize > page.Previous {
				page.Next = page.Previous + 2
			}
			position++
		}
		page.Groups, page.Total = append(page.Groups, g), page.Total+g.Count
	}
	return v.render("work", "Work", page)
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
	Turns []turn
	// Omitted counts the messages that don't fit on the page.
	Omitted int
	// Revisable is the last completed task, and RevisionName is a free name for its revision.
	Revisable, RevisionName string
}

// turn is a message, a question, or the state of a task.
type turn struct {
	*v1alpha1.Delegation
	Time metav1.Time
	// Source is sentParts, a question's number, or finalResults.
	Source string
	// Preview stands in for the agent's words if no file has them.
	Preview   string
	Files     []file
	IsWaiting bool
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
	members, open := listConversation(all, named.Name), state.MapByName(groupByStage(all)[waiting])
	page := conversation{First: members[0], Omitted: max(0, len(members)-pageSize)}
	at := slices.IndexFunc(members, func(d *v1alpha1.Delegation) bool { return d.Name == named.Name })
	taskStart := 0
	for _, summary := range members[min(at, page.Omitted):][:len(members)-page.Omitted] {
		d, err := v.getDelegation(ctx, summary.Name)
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return err
		}
		ownsTask := d.Spec.Continues == nil || len(page.Turns) == 0
		if ownsTask {
			taskStart = len(page.Turns)
			if d.Status.Phase == v1alpha1.PhaseCompleted {
				page.Revisable = d.Name
			}
		}
		page.Turns = append(page.Turns, listTurns(d, ownsTask, open[d.Name] != nil)...)
		slices.SortStableFunc(page.Turns[taskStart:], func(a, b turn) int { return cmp.Compare(a.order, b.order) })
	}
	// The latest results come first when the room for previews is shared out.
	for i, t := range slices.Backward(page.Turns) {
		if t.Source == sentParts {
			page.Turns[i].Files = v.listSent(ctx, t.Delegation)
		} else {
			page.Turns[i].Files = v.listResults(ctx, t.Delegation, t.Source)
		}
	}
	page.RevisionName = compose.NameRefinement(page.Revisable, all)
	return v.render("conversation", findTitle(page.First), page)
}

// listConversation returns the tasks of a conversation, the oldest first, each followed by its replies.
func listConversation(all []*v1alpha1.Delegation, name string) []*v1alpha1.Delegation {
	var tasks [][]*v1alpha1.Delegation
	var walk func(n *screen.Node, task int)
	walk = func(n *screen.Node, task int) {
		if n.Delegation != nil && !n.IsRepeated {
			if !n.HasTaskAbove {
				task, tasks = len(tasks), append(tasks, nil)
			}
			tasks[task] = append(tasks[task], n.Delegation)
		}
		for _, child := range n.Children {
			walk(child, task)
		}
	}
	walk(screen.Conversation(all, name), 0)
	slices.SortStableFunc(tasks, func(a, b []*v1alpha1.Delegation) int {
		return a[0].CreationTimestamp.Compare(b[0].CreationTimestamp.Time)
	})
	return slices.Concat(tasks...)
}

// listTurns returns a Delegation's message and, if it owns the task, the questions and the outcome.
func listTurns(d *v1alpha1.Delegation, ownsTask, isWaiting bool) []turn {
	const last = 1 << 30
	turns := []turn{{Delegation: d, Time: d.CreationTimestamp, Source: sentParts}}
	if !ownsTask {
		turns[0].order = cmp.Or(d.Status.RepliesTo, d.Spec.Continues.Question, last+1)
	} else {
		for _, q := range d.Status.Questions {
			turns = append(turns,
				turn{Delegation: d, Time: q.Time, Source: strconv.Itoa(int(q.Number)), Preview: q.Preview, order: q.Number})
		}
		if since := cmp.Or(d.Status.CompletionTime, d.Status.StartTime); d.Status.StartTime != nil && !state.IsAsking(d) {
			turns = append(turns,
				turn{Delegation: d, Time: *since, Source: finalResults, Preview: d.Status.StateMessage, order: last})
		}
	}
	turns[len(turns)-1].IsWaiting = isWaiting
	return turns
}

func (v *visit) submitRevision(ctx context.Context) error {
	if err := v.createRevision(ctx, v.Request.PostForm); err != nil {
		v.refuse(err)
		return v.showConversation(ctx)
	}
	v.redirect(v.Link("conversation", v.Request.PostForm.Get("name")))
	return nil
}

// createRevision takes the name from the form, so that a form that is posted twice makes one task.
func (v *visit) createRevision(ctx context.Context, form url.Values) error {
	if readText(form) == "" {
		return errors.New("the text is empty; write what the agent should change")
	}
	target, err := v.getDelegation(ctx, form.Get("refines"))
	if err != nil {
		return err
	}
	draft := v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: form.Get("name")}}
	draft.Spec.AgentRef, draft.Spec.Message = target.Spec.AgentRef, textMessage(readText(form))
	draft.Spec.Refines = []v1alpha1.DelegationReference{{Name: target.Name}}
	d, err := compose.Complete(draft, v.Namespace)
	if err != nil {
		return err
	}
	return compose.Create(ctx, v.client, d)
}

// agentRow is a row of the page "Agents".
type agentRow struct {
	v1alpha1.RemoteAgent
	Problems []metav1.Condition
	// Recovery says what the operator does after a lost response.
	Recovery string
	Groups   []group
}

func (v *visit) showAgents(ctx context.Context) error {
	var agents v1alpha1.RemoteAgentList
	if err := v.client.List(ctx, &agents, client.InNamespace(v.Namespace)); err != nil {
		return err
	}
	var rows []agentRow
	byStage := groupByStage(v.index.list())
	for _, a := range agents.Items {
		row := agentRow{RemoteAgent: a, Recovery: describeRecovery(&a)}
		for _, c := range a.Status.Conditions {
			isFalseWhenWell := c.Type == v1alpha1.ConditionStalled || c.Type == v1alpha1.ConditionReconciling
			if c.Status == metav1.ConditionFalse && !isFalseWhenWell {
				row.Problems = append(row.Problems, c)
			}
		}
		for _, at := range stages {
			g := group{Stage: at}
			for _, d := range byStage[at] {
				if d.AgentKey() == client.ObjectKeyFromObject(&a) {
					g.Count++
				}
			}
			row.Groups = append(row.Groups, g)
		}
		rows = append(rows, row)
	}
	slices.SortStableFunc(rows, func(a, b agentRow) int { return len(b.Problems) - len(a.Problems) })
	return v.render("agents", "Agents", rows)
}

func describeRecovery(a *v1alpha1.RemoteAgent) string {
	canList := !slices.ContainsFunc(a.Status.Limitations, func(l v1alpha1.Limitation) bool {
		return l.Reason == v1alpha1.LimitationNoTaskListing
	})
	switch lookup := a.Spec.Contract.TaskLookup.Mode; {
	case a.Status.Deduplication != nil && a.Status.Deduplication.Mode == v1alpha1.DeduplicationMessageID:
		return "The operator sends the same message again. The agent recognizes it and makes only one task."
	case lookup == v1alpha1.LookupNone || !canList:
		return "The operator can't find out whether the message arrived. You decide."
	case lookup == v1alpha1.LookupAuthoritative:
		return "The operator searches the agent's tasks. If it finds none, it sends the message again."
	}
	return "The operator searches the agent's tasks. If it finds none, you decide."
}

// showNamespaces offers the namespaces that the user may read. Many users may not list namespaces, so the configured
// ones are tried too, and any name can be typed.
func (v *visit) showNamespaces(ctx context.Context) error {
	if name := v.Request.Form.Get("namespace"); name != "" {
		v.redirect(v.Root + "inbox/" + url.PathEscape(name))
		return nil
	}
	var listed corev1.NamespaceList
	if err := v.client.List(ctx, &listed); err != nil && !apierrors.IsForbidden(err) {
		return err
	}
	names := slices.Clone(v.namespaces)
	for _, namespace := range listed.Items {
		names = append(names, namespace.Name)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	if checkAccess(ctx, v.client, metav1.NamespaceAll) != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return checkAccess(ctx, v.client, name) != nil })
	}
	if len(names) == 1 && !v.Request.Form.Has("namespace") {
		v.redirect(v.Root + "inbox/" + names[0])
		return nil
	}
	return v.render("namespaces", "Namespaces", names)
}
