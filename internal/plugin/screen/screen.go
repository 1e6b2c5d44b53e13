// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package screen formats tables, trees and progress lines. It removes control characters from all texts.
package screen

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/width"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/egress"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// maxReason is the width of a job's REASON in a list of several. A reply's is never cut, because it
// ends with the author.
const maxReason = 72

// List is the table of Delegations, with what to do about each.
func List(prompt state.Prompt, list []*v1alpha1.Delegation, namespaces bool, now time.Time) string {
	first := 1
	if namespaces {
		first = 0
	}
	rows := [][]string{[]string{"NAMESPACE", "NAME", "AGENT", "PHASE", "AGE", "REASON", "NEXT"}[first:]}
	for _, d := range list {
		reason := cmp.Or(explainPhase(d), "-")
		if d.Status.Delivery.Retry > 0 {
			reason = fmt.Sprintf("(retry %d) %s", d.Status.Delivery.Retry, reason)
		}
		if len(list) > 1 && d.Spec.Continues == nil {
			reason = Line(reason, maxReason)
		}
		rows = append(rows, []string{
			d.Namespace, d.Name, NameAgent(d), state.Phase(d), duration.HumanDuration(now.Sub(d.CreationTimestamp.Time)),
			reason, state.SuggestCommand(prompt, d),
		}[first:])
	}
	return Table(rows)
}

// Artifacts is the table of a Delegation's results.
func Artifacts(entries []v1alpha1.ArtifactStatus) string {
	rows := [][]string{{"NAME", "SIZE", "MEDIA TYPE", "WHERE", "ID"}}
	for _, a := range entries {
		rows = append(rows, []string{a.Name, cmp.Or(Size(a.Size), "-"), cmp.Or(a.MediaType, "-"), locateContent(a),
			cmp.Or(a.ArtifactID, "-")})
	}
	return Table(rows)
}

// locateContent says where the content of an artifact is.
func locateContent(a v1alpha1.ArtifactStatus) string {
	switch {
	case a.Expired:
		return "expired"
	case a.Truncated:
		return "incomplete"
	case a.Location != "":
		return a.Location
	case a.Text != "":
		return "status"
	case a.ConfigMapRef != nil:
		return "ConfigMap " + a.ConfigMapRef.Name
	case len(a.Chunks) > 0:
		return "ConfigMaps, " + Count(len(a.Chunks), "chunk")
	case a.URL != "":
		return a.URL
	}
	return "empty"
}

// NameAgent returns the name of the RemoteAgent, with its namespace if that is another.
func NameAgent(d *v1alpha1.Delegation) string {
	return strings.TrimPrefix(d.AgentKey().String(), d.Namespace+"/")
}

// Progress returns one line about a Delegation. It has no time, so that callers can skip equal lines.
func Progress(d *v1alpha1.Delegation, namespaces bool) string {
	return strings.TrimSpace(fmt.Sprintf("%-24s  %-13s  %s", formatName(d, namespaces), state.Phase(d),
		agent.CleanLine(describeProgress(d))))
}

// Time formats the time of a change in the user's time zone. It includes the date unless that is today's.
func Time(at, now time.Time) string {
	if at = at.In(now.Location()); at.Format(time.DateOnly) != now.Format(time.DateOnly) {
		return at.Format(time.DateTime)
	}
	return at.Format(time.TimeOnly)
}

// CountPhases returns a line such as "45 of 50 finished: 40 Completed, 5 Failed, 5 Working".
func CountPhases(list []*v1alpha1.Delegation) string {
	finished, byPhase := 0, map[string]int{}
	for _, d := range list {
		if byPhase[state.Phase(d)]++; record.IsFinished(d) {
			finished++
		}
	}
	var counts []string
	for _, phase := range slices.Sorted(maps.Keys(byPhase)) {
		counts = append(counts, fmt.Sprintf("%d %s", byPhase[phase], phase))
	}
	return join(": ", fmt.Sprintf("%d of %d finished", finished, len(list)), strings.Join(counts, ", "))
}

func formatName(d *v1alpha1.Delegation, namespaces bool) string {
	if namespaces {
		return d.Namespace + "/" + d.Name
	}
	return d.Name
}

// describeProgress returns the text after the phase. The operator's words follow their reason.
func describeProgress(d *v1alpha1.Delegation) string {
	text := explainPhase(d)
	if text == findMessage(d) {
		return join(": ", findReason(d), text)
	}
	return text
}

// resultColumns is how much of the main result a line shows.
const resultColumns = 60

// explainPhase says in words why a Delegation is in its phase.
func explainPhase(d *v1alpha1.Delegation) string {
	switch st := &d.Status; {
	case state.IsBlocked(d), state.IsMarkedDone(d):
	case record.IsRetryPending(d):
		return "a retry is requested"
	case state.FindClaim(d) != nil:
		return "has the reply " + state.FindClaim(d).Name
	case state.IsAsking(d):
		return "asks: " + cmp.Or(st.Question, "(no text)")
	case st.Phase == v1alpha1.PhaseCompleted && st.Result.Preview != "":
		firstLine, _, _ := strings.Cut(strings.TrimSpace(st.Result.Preview), "\n")
		return "result: " + Line(firstLine, resultColumns)
	case st.Phase == v1alpha1.PhaseCompleted && len(st.Artifacts) > 0:
		return countArtifacts(&st.Results)
	case st.Phase == v1alpha1.PhaseCompleted && d.Spec.Continues != nil:
		return "accepted " + join(" by ", describeMessage(d), d.Spec.Author)
	case findReason(d) == "" && st.StateMessage != "": // the agent reported this phase
		return st.StateMessage
	case strings.HasSuffix(findMessage(d), " is in state "+string(st.State)): // the message only repeats the phase
		return "task " + st.TaskID
	}
	return cmp.Or(findMessage(d), findReason(d))
}

func countArtifacts(r *v1alpha1.Results) string {
	if r.HasExpired() {
		return "results expired"
	}
	return Count(len(r.Artifacts), "artifact")
}

// findResponse returns the beginning of the text with which the agent responded instead of making a task.
func findResponse(d *v1alpha1.Delegation) string {
	if d.Status.TaskID != "" {
		return ""
	}
	return d.Status.Result.Preview
}

// Summary lists the Delegations that didn't complete, with their reasons; empty if all completed.
func Summary(list []*v1alpha1.Delegation, namespaces bool) string {
	var rows [][]string
	for _, d := range list {
		if d.Status.Phase != v1alpha1.PhaseCompleted {
			rows = append(rows, []string{"", formatName(d, namespaces), state.Phase(d), explainPhase(d)})
		}
	}
	if len(rows) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d did not complete:\n%s", len(rows), len(list), Table(rows))
}

// findReason returns the reason of the condition Ready, unless it adds nothing to the phase.
func findReason(d *v1alpha1.Delegation) string {
	reason := d.Status.Reason()
	// These two reasons also cover the phases Submitted and AuthRequired, which say more.
	isImplied := reason == v1alpha1.ReasonWorking || reason == v1alpha1.ReasonInputRequired
	if isImplied || string(reason) == string(d.Status.Phase) || record.IsRetryPending(d) {
		return ""
	}
	return string(reason)
}

// findMessage returns the message of the condition Ready. It leaves out the long commands of an ended Delegation.
func findMessage(d *v1alpha1.Delegation) string {
	message, _, _ := strings.Cut(state.Ready(d).Message, "; to remove it: ")
	if d.Status.Phase == v1alpha1.PhaseUnknown {
		message, _, _ = strings.Cut(message, ". ")
	}
	return message
}

// Agent describes a RemoteAgent from its status. Its examples create Delegations in the given namespace.
func Agent(prompt state.Prompt, ra *v1alpha1.RemoteAgent, namespace string, now time.Time) string {
	if ra.Status.ObservedGeneration != ra.Generation {
		return fmt.Sprintf("The operator hasn't checked this version of RemoteAgent %s yet. Try again in a moment, "+
			"and check that the operator runs.\n", ra.Name)
	}
	var rows [][]string
	add := func(label string, texts ...string) {
		if text := join(", ", texts...); text != "" {
			rows = append(rows, []string{label, text})
		}
	}
	card := ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{})
	add("Agent:", cmp.Or(card.Name, ra.Name), card.Version)
	if e := ra.Status.Endpoint; e != nil {
		add("Endpoint:", egress.PublicURL(e.URL), e.ProtocolBinding+" "+e.ProtocolVersion)
	}
	if c := meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionReconciling); ra.DeletionTimestamp != nil {
		add("Being deleted:", ptr.Deref(c, metav1.Condition{Message: "yes"}).Message)
	}
	add("Configured:", describeCondition(ra, v1alpha1.ConditionReady))
	add("Reachable:", describeCondition(ra, v1alpha1.ConditionReachable))
	if last := ra.Status.LastContactTime; !last.IsZero() {
		add("Last response:", duration.HumanDuration(max(0, now.Sub(last.Time)))+" ago")
	}
	add("Credentials accepted:", describeCondition(ra, v1alpha1.ConditionAuthenticated))
	add("Safe to retry:", DescribeRetrySafety(prompt, ra))
	if ra.Spec.Suspend {
		add("Suspended:", "no new task starts until spec.suspend is false")
	}
	if limit := ra.Spec.Delivery.MaxActiveTasks; limit > 0 {
		add("Running tasks:", fmt.Sprintf("at most %d", limit))
	}
	for _, limitation := range ra.Status.Limitations {
		add("Limitation:", limitation.Message)
	}

	create := prompt.Command("create", &metav1.ObjectMeta{Namespace: namespace, Name: "my-task"}) + " --agent " +
		strings.TrimPrefix(ra.Namespace+"/"+ra.Name, namespace+"/") + " --wait"
	for _, uri := range card.RequiredExtensions {
		create += " --extension " + QuoteForShell(uri)
	}
	if len(card.Skills) == 0 {
		add("Skills:", "none known")
		add("Example:", create+" --text TEXT")
	}
	for _, skill := range card.Skills {
		rows = append(rows, nil)
		add("Skill:", cmp.Or(skill.Name, skill.ID))
		add("", skill.Description)
		add("Accepts:", skill.InputModes...)
		add("Returns:", skill.OutputModes...)
		add("Example:", create+" --text "+QuoteForShell(cmp.Or(cmp.Or(skill.Examples...), "TEXT")))
	}
	return Table(rows)
}

func describeCondition(ra *v1alpha1.RemoteAgent, kind string) string {
	switch c := meta.FindStatusCondition(ra.Status.Conditions, kind); {
	case c == nil || c.Status == metav1.ConditionUnknown || c.ObservedGeneration != ra.Generation:
		return "not known yet: the next message shows it"
	case c.Status == metav1.ConditionFalse:
		return fmt.Sprintf("no (%s): %s", c.Reason, c.Message)
	}
	return "yes"
}

// DescribeRetrySafety says whether the operator can send a message again after a lost response.
func DescribeRetrySafety(prompt state.Prompt, ra *v1alpha1.RemoteAgent) string {
	if meta.IsStatusConditionFalse(ra.Status.Conditions, v1alpha1.ConditionContractHonored) {
		return describeCondition(ra, v1alpha1.ConditionContractHonored)
	}
	d := ra.Status.Deduplication
	if d == nil || ra.Status.Endpoint == nil {
		return "not known until the agent is configured"
	}
	if d.Mode == v1alpha1.DeduplicationMessageID {
		text := "yes: its card says that it deduplicates by messageId"
		if d.Source == v1alpha1.DeduplicationDeclared {
			text = "yes: spec.contract says that it deduplicates by messageId"
		}
		if d.Retention != nil {
			text += " for " + duration.HumanDuration(d.Retention.Duration)
		}
		return text
	}
	recovery := "the operator searches the agent's tasks, and a person decides if it finds nothing"
	switch mode := ra.Spec.Contract.TaskLookup.Mode; {
	case mode == v1alpha1.LookupNone, ra.Status.HasLimitation(v1alpha1.LimitationNoTaskListing):
		recovery = "the Delegation becomes Unknown, and a person decides"
	case mode == v1alpha1.LookupAuthoritative:
		return "yes, after a lookup: spec.contract says that the agent lists every task that it accepted"
	}
	return fmt.Sprintf("no. After a lost response %s. To test the agent: %s", recovery, prompt.Command("agent probe", ra))
}

// QuoteForShell makes one word of an agent's text, so that pasting an example into a POSIX shell runs nothing else.
func QuoteForShell(text string) string {
	return "'" + strings.ReplaceAll(agent.CleanLine(text), "'", `'\''`) + "'"
}

// Line makes one line of a text from outside: no control characters, at most limit columns wide.
func Line(s string, limit int) string { return Cut(joinLines(s), limit) }

// joinLines is Line without a limit.
func joinLines(s string) string { return strings.Join(strings.Fields(Reveal(s)), " ") }

// Cut shortens a line to at most limit columns, and marks that with an ellipsis.
func Cut(s string, limit int) string {
	used, short := 0, ""
	for i, r := range s {
		if used < limit {
			short = s[:i]
		}
		if used += countColumns(string(r)); used > limit {
			return strings.TrimRight(short, " ") + "…"
		}
	}
	return s
}

// countColumns returns how wide a terminal shows a line.
func countColumns(s string) (n int) {
	for _, r := range s {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		case kind == width.EastAsianWide, kind == width.EastAsianFullwidth:
			n += 2
		default:
			n++
		}
	}
	return n
}

// Table makes one line of each cell and aligns the rows. Unlike text/tabwriter it knows wide characters.
func Table(rows [][]string) string {
	widths := map[int]int{}
	for _, row := range rows {
		for i := range row {
			row[i] = agent.CleanLine(row[i])
			widths[i] = max(widths[i], countColumns(row[i]))
		}
	}
	var out strings.Builder
	for _, row := range rows {
		for i, cell := range row {
			row[i] += strings.Repeat(" ", widths[i]-countColumns(cell))
		}
		out.WriteString(strings.TrimRight(strings.Join(row, "  "), " ") + "\n")
	}
	return out.String()
}

// join joins the texts that aren't empty.
func join(separator string, texts ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(texts), func(s string) bool { return s == "" }), separator)
}

// Size is a number of bytes for people; empty for none.
func Size(n int64) string {
	switch {
	case n <= 0:
		return ""
	case n < 1<<10:
		return fmt.Sprintf("%d B", n)
	case n < 1<<20:
		return fmt.Sprintf("%.1f KiB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

// Count is a number with its noun.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
