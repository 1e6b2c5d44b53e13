// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// recentReplies is the length of the inbox's list of questions that have a reply.
const recentReplies = 5

// inbox is the page "Waiting for you": four lists, and one item beside them.
type inbox struct {
	Queues          []queue
	ShowsNamespaces bool
	Item            *item
}

type queue struct {
	Name    string
	Count   int
	Entries []queueEntry
}

type queueEntry struct {
	*v1alpha1.Delegation
	Since metav1.Time
	Text  string
}

// item is an open question, an unknown outcome, something to correct, or what came of one of them.
type item struct {
	*v1alpha1.Delegation
	Since         metav1.Time
	Sent, Results []file
	// Refusal is why the API server wouldn't accept this user's reply or decision.
	Refusal                        string
	NeedsDecision, NeedsCorrection bool

	// Question is nil unless it is open.
	Question *compose.Question
	Words    prose
	Evidence []evidence
	Files    []file
	// Reply is the latest reply that the agent has or may get. FailedReply is a later one that it never got.
	Reply, FailedReply *v1alpha1.Delegation
}

func (v *visit) showInbox(ctx context.Context) (err error) {
	all := v.index.list()
	page := inbox{Queues: fillQueues(all, v.waitingElsewhere)}
	// The script names the item that it shows, so that an update doesn't move on to the next one.
	name := cmp.Or(v.Request.PathValue("name"), v.Request.Form.Get("item"))
	open := slices.Concat(page.Queues[0].Entries, page.Queues[1].Entries, page.Queues[2].Entries)
	if at := slices.IndexFunc(open, func(e queueEntry) bool { return e.Namespace == v.Namespace }); name == "" && at >= 0 {
		name = open[at].Name
	}
	page.ShowsNamespaces = len(v.waitingElsewhere) > 0
	if name != "" {
		if page.Item, err = v.readItem(ctx, name, all); err != nil {
			return err
		}
	}
	return v.render("inbox", "Waiting for you", page)
}

// fillQueues puts the longest wait first, so that a new question doesn't move the others. all are the Delegations of
// the page's namespace.
func fillQueues(all, waitingElsewhere []*v1alpha1.Delegation) []queue {
	var questions, unknown, stalled, replied []queueEntry
	isListed, byName := map[string]bool{}, state.MapByName(all)
	for _, d := range append(listWaiting(all), waitingElsewhere...) {
		isListed[d.Name] = isListed[d.Name] || byName[d.Name] == d
		switch {
		case state.NeedsDecision(d):
			unknown = append(unknown, queueEntry{d, findWaitStart(d), "“" + findTitle(d) + "” may have arrived, or not."})
		case state.NeedsCorrection(d):
			stalled = append(stalled, queueEntry{d, findWaitStart(d), explainPhase(d)})
		default:
			questions = append(questions, queueEntry{d, findWaitStart(d), previewWords(d.Status.Question)})
		}
	}
	for _, d := range all {
		to := d.Spec.Continues
		if to == nil || isListed[to.Name] || isListed[d.Name] || state.HasEndedUnaccepted(d) {
			continue
		}
		if asker := byName[to.Name]; asker != nil && !state.IsForOtherJob(d, asker) {
			isListed[to.Name] = true
			if replied = append(replied, describeReplied(asker, d)); len(replied) == recentReplies {
				break
			}
		}
	}
	oldestFirst := func(name string, list []queueEntry) queue {
		slices.SortFunc(list, func(a, b queueEntry) int {
			return cmp.Or(a.Since.Compare(b.Since.Time), state.CompareAge(a.Delegation, b.Delegation))
		})
		return queue{name, len(list), list[:min(len(list), pageSize)]}
	}
	return []queue{
		oldestFirst("Questions", questions), oldestFirst("Outcome unknown", unknown),
		oldestFirst("Needs a correction", stalled), {"Replied", len(replied), replied},
	}
}

// describeReplied prefers the job's record of the accepted reply, because anybody may add a Delegation later.
func describeReplied(job, reply *v1alpha1.Delegation) queueEntry {
	if q := job.Status.LatestQuestion(); q != nil && q.IsReplied() {
		text := introduceReply(q.Reply.Author) + screen.QuoteReply(q.Reply)
		return queueEntry{job, *q.Reply.Time, strings.TrimSpace(text) + "."}
	}
	text := introduceReply(reply.Spec.Author) + "“" + findTitle(reply) + "”."
	return queueEntry{job, reply.CreationTimestamp, text}
}

func findWaitStart(d *v1alpha1.Delegation) metav1.Time {
	if state.NeedsCorrection(d) {
		return ptr.Deref(meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionStalled), state.Ready(d)).
			LastTransitionTime
	}
	if questions := d.Status.Questions; len(questions) > 0 {
		return questions[len(questions)-1].Time
	}
	return *cmp.Or(d.Status.Delivery.LastAttemptTime, &d.CreationTimestamp)
}

func (v *visit) readItem(ctx context.Context, name string, all []*v1alpha1.Delegation) (*item, error) {
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return nil, err
	}
	it := &item{Delegation: d, NeedsDecision: state.NeedsDecision(d), NeedsCorrection: state.NeedsCorrection(d)}
	if it.NeedsDecision {
		trial := compose.Decision{Action: v1alpha1.ResolutionAbandon}
		it.Refusal = describeRefusal(resolve(ctx, client.NewDryRunClient(v.client), d.DeepCopy(), trial))
	} else if !it.NeedsCorrection {
		q, err := compose.ReadQuestion(ctx, v.client, v.bucket, v.Namespace, name)
		if err != nil {
			return nil, err
		}
		it.Delegation = q.Delegation
		it.findReplies(all, q)
		if q.Check("") == nil {
			it.Question = q
		}
	}
	it.Since, it.Sent = findWaitStart(it.Delegation), v.loadFiles(ctx, it.Delegation, sentParts)
	q := it.Question
	if q == nil {
		it.Results = v.loadFiles(ctx, it.Delegation, finalResults)
		return it, nil
	}
	var isMarked map[string]bool
	if isMarked, it.Evidence = findEvidence(q.Text, it.Sent); !isListOfFields(q) {
		it.Words = renderProse(q.Text, isMarked)
	}
	it.Refusal = cmp.Or(describeRefusal(v.tryReply(ctx, *q)), checkFormSize(q))
	it.Files = slices.DeleteFunc(v.loadFiles(ctx, it.Delegation, strconv.Itoa(int(q.Number))), func(f file) bool {
		return slices.ContainsFunc(q.Parts, func(p compose.Part) bool { return p.InQuestion && p.Name == f.Name })
	})
	it.Results = v.loadRefinedResults(ctx, it.Delegation)
	return it, nil
}

// isListOfFields reports whether the agent wrote no text, so that the question's text only repeats the form.
func isListOfFields(q *compose.Question) bool {
	return len(q.Fields) > 0 && len(q.Notes) == 0 && len(q.Warnings) == 0 &&
		!slices.ContainsFunc(q.Parts, func(p compose.Part) bool { return p.InQuestion })
}

// checkFormSize says why the page shows no form for a question; empty if it does.
func checkFormSize(q *compose.Question) string {
	const maxControls = 1000
	controls := 0
	for _, field := range q.Fields {
		controls += max(1, len(field.Choices))
	}
	if controls <= maxControls {
		return ""
	}
	return "The agent's form is too large for this page. Use " + state.Prompt{}.Command("reply", q.Delegation)
}

// loadRefinedResults returns the results of the tasks that a message refers to. The name of a Delegation isn't enough,
// because a later Delegation may have taken it.
func (v *visit) loadRefinedResults(ctx context.Context, d *v1alpha1.Delegation) (files []file) {
	for _, ref := range d.Spec.Refines {
		earlier, err := v.getDelegation(ctx, ref.Name)
		if err == nil && earlier.AgentKey() == d.AgentKey() &&
			slices.Contains(findAttempt(d).References, earlier.Status.TaskID) {
			files = append(files, v.loadFiles(ctx, earlier, finalResults)...)
		} else {
			files = append(files, file{Name: ref.Name, Problem: "the task that the message refers to can't be found"})
		}
	}
	return files
}

// PreviousReply returns the job's record of the last reply that the agent accepted; nil if there is none.
func (it *item) PreviousReply() *v1alpha1.Reply {
	for _, q := range slices.Backward(it.Status.Questions) {
		if q.IsReplied() {
			return q.Reply
		}
	}
	return nil
}

func (it *item) findReplies(all []*v1alpha1.Delegation, q *compose.Question) {
	it.Reply = q.Reply // the index may not have it yet
	for _, d := range all {
		switch {
		case it.Reply != nil:
			return
		case d.Spec.Continues == nil || d.Spec.Continues.Name != it.Name || state.IsForOtherJob(d, it.Delegation):
		case state.HasEndedUnaccepted(d):
			it.FailedReply = cmp.Or(it.FailedReply, d)
		default:
			it.Reply = d
		}
	}
}

// tryReply creates a reply as a dry run, which asks RBAC and the admission policies.
func (v *visit) tryReply(ctx context.Context, q compose.Question) error {
	q.Request = forms.Request{}
	return createReply(ctx, client.NewDryRunClient(v.client), &q, forms.Answer{Text: "dry run"})
}

func describeRefusal(err error) string {
	if !apierrors.IsForbidden(err) {
		return ""
	}
	if _, message, isPolicy := strings.Cut(err.Error(), " denied request: "); isPolicy {
		return message
	}
	return err.Error() + ". Ask an administrator: a reply needs the role delegation-operator-approver, " +
		"and all other actions need the role edit."
}

// submitInbox takes a reply or a decision. If that is refused, it shows the current state with the reason.
func (v *visit) submitInbox(ctx context.Context) error {
	name, form := v.Request.PathValue("name"), v.Request.PostForm
	submit := v.submitReply
	if form.Has("resourceVersion") {
		submit = v.submitDecision
	}
	if err := submit(ctx, name, form); err != nil {
		v.refuse(err)
		return v.showInbox(ctx)
	}
	return v.redirect(v.Link("inbox", name))
}

// refuse makes the next page show why a form failed.
func (v *visit) refuse(err error) {
	v.status, v.Problem = http.StatusConflict, "Nothing was sent: "+err.Error()
	if refusal := describeRefusal(err); refusal != "" {
		v.status, v.Problem = http.StatusForbidden, "Nothing was sent, because you may not do this: "+refusal
	}
	var broken *url.Error
	if errors.As(err, &broken) || apierrors.IsTimeout(err) || apierrors.IsInternalError(err) {
		v.Problem = "The cluster didn't confirm your input. Check below whether it arrived: " + err.Error()
	}
}

func (v *visit) submitReply(ctx context.Context, name string, form url.Values) error {
	q, err := compose.ReadQuestion(ctx, v.client, v.bucket, v.Namespace, name)
	if err != nil {
		return err
	}
	if err := q.Check(""); err != nil {
		return err
	}
	if form.Get("digest") != q.Digest {
		v.Request.PostForm = url.Values{"text": form["text"]} // no choice carries over to another question
		return compose.ErrChanged
	}
	if len(q.Warnings) > 0 && !form.Has("confirm") {
		return errors.New("the question is incomplete; confirm that you want to reply anyway")
	}
	answer, err := parseAnswer(q, form)
	if err != nil {
		return err
	}
	return createReply(ctx, v.client, q, answer)
}

func parseAnswer(q *compose.Question, form url.Values) (a forms.Answer, err error) {
	a.Text, a.Values = readText(form), map[string][]string{}
	switch choice := form.Get("choice"); {
	case choice != "":
		a.Decision = forms.Decision(choice)
	case form.Get("secret") != "":
		a.Message.Parts = make([]v1alpha1.Part, 1)
		a.Message.Parts[0], err = compose.ReferToSecret(form.Get("secret") + "/" + form.Get("key"))
	case a.Text == "" && !q.Approval && len(q.Fields) == 0:
		err = errors.New("the reply is empty; write a text first")
	}
	// The form names fields and choices by position, because the page shows the agent's texts cleaned.
	for i, field := range q.Fields {
		for _, value := range form["field"+strconv.Itoa(i)] {
			values := []string{value}
			if at, err := strconv.Atoi(value); err == nil && at >= 0 && at < len(field.Choices) {
				values = field.Choices[at : at+1]
			} else if field.Multiple {
				values = strings.Split(value, "\r\n")
			}
			a.Values[field.Name] = append(a.Values[field.Name], values...)
		}
	}
	return a, err
}

func readText(form url.Values) string {
	return strings.TrimSpace(strings.ReplaceAll(form.Get("text"), "\r\n", "\n"))
}

// HasPosted reports whether a refused form had this value.
func (v *visit) HasPosted(name, value string) bool {
	return slices.Contains(v.Request.PostForm[name], value)
}

func createReply(ctx context.Context, c client.Client, q *compose.Question, a forms.Answer) (err error) {
	if a.Author, err = compose.CurrentUser(ctx, c); err != nil {
		return err
	}
	d, err := q.Build(a, v1alpha1.Delegation{})
	if err != nil {
		return err
	}
	return q.Create(ctx, c, d)
}

// decisionActions are the decisions about an Unknown outcome, as the form names them.
var decisionActions = map[string]v1alpha1.ResolutionAction{
	"adopt": v1alpha1.ResolutionAdopt, "resend": v1alpha1.ResolutionResend,
	"done": v1alpha1.ResolutionDone, "abandon": v1alpha1.ResolutionAbandon,
}

// submitDecision compares the form's resourceVersion, so that the decision names the attempt that the person saw.
func (v *visit) submitDecision(ctx context.Context, name string, form url.Values) error {
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return err
	}
	if d.ResourceVersion != form.Get("resourceVersion") || !state.NeedsDecision(d) {
		return errors.New("the Delegation has changed since you opened it; read it again")
	}
	decision := compose.Decision{Action: decisionActions[form.Get("action")], Note: strings.TrimSpace(form.Get("note"))}
	if decision.Action == v1alpha1.ResolutionAdopt {
		if decision.TaskID = strings.TrimSpace(form.Get("task")); decision.TaskID == "" {
			return errors.New("the task id is missing; ask the agent's owner for it")
		}
	}
	return resolve(ctx, v.client, d, decision)
}

func resolve(ctx context.Context, c client.Client, d *v1alpha1.Delegation, decision compose.Decision) (err error) {
	if decision.Author, err = compose.CurrentUser(ctx, c); err != nil {
		return err
	}
	patch, err := decision.Apply(d)
	if err != nil {
		return err
	}
	return c.Patch(ctx, d, patch)
}
