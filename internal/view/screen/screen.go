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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxReason is the width of a job's REASON in a list of several. A reply's is never cut, because it
// ends with the author.
const maxReason = 72

// SilentManagerGrace is how long the operator may take to react before the plugin warns.
const SilentManagerGrace = 10 * time.Second

// ListOptions say what a table of Delegations shows.
type ListOptions struct {
	// AllNamespaces adds the column NAMESPACE. Wide adds the duration, the author and the task.
	AllNamespaces, Wide bool
	// JobsAhead is from state.JobsAhead.
	JobsAhead map[*v1alpha1.Delegation]int
	Now       time.Time
}

// List is the table of Delegations, with what to do about each.
func List(prompt state.Prompt, list []*v1alpha1.Delegation, options ListOptions) string {
	rows := [][]string{{"NAMESPACE", "NAME", "AGENT", "STATUS", "AGE", "DURATION", "AUTHOR", "TASK", "REASON", "NEXT"}}
	for _, d := range list {
		age := options.Now.Sub(d.CreationTimestamp.Time)
		reason, next := cmp.Or(explainPhase(d), "-"), state.SuggestCommand(prompt, d)
		if ahead, isQueued := options.JobsAhead[d]; isQueued {
			reason = Count(ahead, "job") + " of this namespace before it"
		} else if d.Status.Phase == "" && !d.Spec.Attempted && age > SilentManagerGrace {
			reason, next = "no manager has responded", prompt.Command("check", &metav1.ObjectMeta{Namespace: d.Namespace})
		}
		if d.Status.Delivery.Retry > 0 {
			reason = fmt.Sprintf("(retry %d) %s", d.Status.Delivery.Retry, reason)
		}
		if len(list) > 1 && d.Spec.Continues == nil && !options.Wide {
			reason = Line(reason, maxReason)
		}
		rows = append(rows, []string{
			d.Namespace, d.Name, AgentName(d), state.Label(d), duration.HumanDuration(age),
			duration.HumanDuration(state.Duration(d, options.Now)), cmp.Or(d.Spec.Author, "-"), cmp.Or(d.Status.TaskID, "-"),
			reason, next,
		})
	}
	from, to := slices.Index(rows[0], "DURATION"), slices.Index(rows[0], "REASON")
	for i := range rows {
		if !options.Wide {
			rows[i] = slices.Delete(rows[i], from, to)
		}
		if !options.AllNamespaces {
			rows[i] = rows[i][1:]
		}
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

// AgentName returns the name of the RemoteAgent, with its namespace if that is another.
func AgentName(d *v1alpha1.Delegation) string {
	return strings.TrimPrefix(d.AgentKey().String(), d.Namespace+"/")
}

// Progress returns one line about a Delegation. It has no time, so that callers can skip equal lines.
func Progress(d *v1alpha1.Delegation, namespaces bool) string {
	return strings.TrimSpace(fmt.Sprintf("%-24s  %-13s  %s", formatName(d, namespaces), state.Label(d),
		textutil.CleanLine(describeProgress(d))))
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
		if byPhase[state.Label(d)]++; record.IsFinished(d) {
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
	case state.IsBlocked(d), state.IsMarkedDone(d), state.IsResultMissing(d), state.HasStartedTask(d):
	case record.IsRetryPending(d):
		return "a retry is requested"
	case state.Claim(d) != nil:
		return "has the reply " + state.Claim(d).Name
	case state.HasRepeatedQuestion(d):
		return "still asks after a reply, so another may do the work twice: " + st.Question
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
		if state.ExitCode(d) != state.Done {
			rows = append(rows, []string{"", formatName(d, namespaces), state.Label(d), explainPhase(d)})
		}
	}
	if len(rows) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d did not complete:\n%s", len(rows), len(list), Table(rows))
}

// findReason returns the reason of the condition Ready, unless it adds nothing to the label.
func findReason(d *v1alpha1.Delegation) string {
	reason := d.Status.Reason()
	// These two reasons also cover the phases Submitted and AuthRequired, which say more.
	isImplied := reason == v1alpha1.ReasonWorking || reason == v1alpha1.ReasonInputRequired
	if isImplied || string(reason) == state.Label(d) || record.IsRetryPending(d) {
		return ""
	}
	return string(reason)
}

// findMessage returns the message of the condition Ready. It leaves out the long commands of an Unknown Delegation.
func findMessage(d *v1alpha1.Delegation) string {
	message := state.Ready(d).Message
	if d.Status.Phase == v1alpha1.PhaseUnknown {
		message, _, _ = strings.Cut(message, ". ")
	}
	return message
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
			row[i] = textutil.CleanLine(row[i])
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
