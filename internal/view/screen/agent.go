// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// skillsColumns is the width of the SKILLS column.
const skillsColumns = 72

// Agents returns the table of RemoteAgents. It names each as --agent does in the given namespace.
func Agents(list []v1alpha1.RemoteAgent, namespace string) string {
	rows := [][]string{{"NAME", "STATUS", "SHARED", "SKILLS"}}
	for i := range list {
		ra := &list[i]
		var skills []string
		for _, skill := range ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).Skills {
			skills = append(skills, cmp.Or(skill.Name, skill.ID))
		}
		rows = append(rows, []string{
			remoteAgentName(ra, namespace), state.AgentHealth(ra).Label, DescribeSharing(ra),
			Line(strings.Join(skills, ", "), skillsColumns),
		})
	}

	return Table(rows)
}

// DescribeSharing describes which other namespaces can use an agent.
func DescribeSharing(ra *v1alpha1.RemoteAgent) string {
	switch ra.Spec.AllowedNamespaces.From {
	case v1alpha1.NamespacesFromAll:
		return "with all namespaces"
	case v1alpha1.NamespacesFromSelector:
		selector := metav1.FormatLabelSelector(ra.Spec.AllowedNamespaces.Selector)
		return "with " + strings.TrimPrefix(selector, corev1.LabelMetadataName+" in ")
	}

	return "with nobody"
}

func remoteAgentName(ra *v1alpha1.RemoteAgent, namespace string) string {
	return strings.TrimPrefix(ra.Namespace+"/"+ra.Name, namespace+"/")
}

// labeledRows is a table of labels and values.
type labeledRows [][]string

// add appends a row, unless all texts are empty.
func (r *labeledRows) add(label string, texts ...string) {
	if text := join(", ", texts...); text != "" {
		*r = append(*r, []string{label, text})
	}
}

// Agent describes a RemoteAgent from its status. jobs are the Delegations of the namespace that the examples use.
func Agent(
	prompt state.Prompt, ra *v1alpha1.RemoteAgent, jobs []*v1alpha1.Delegation, namespace string, now time.Time,
) string {
	rows := agentRows(ra, jobs, namespace, now)

	skills := ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).Skills
	if len(skills) == 0 {
		rows.add("Example:", exampleCommand(prompt, ra, namespace, nil))
	}

	for _, skill := range skills {
		rows = append(rows, nil)
		rows.add("Skill:", cmp.Or(skill.Name, skill.ID))
		rows.add("", skill.Description)
		rows.add("Accepts:", skill.InputModes...)
		rows.add("Returns:", skill.OutputModes...)
		rows.add("Example:", exampleCommand(prompt, ra, namespace, skill.Examples))
	}

	return Table(rows)
}

// AddedAgent is like [Agent], but only counts the skills. A framework may list each tool as one.
func AddedAgent(prompt state.Prompt, ra *v1alpha1.RemoteAgent, now time.Time) string {
	rows := agentRows(ra, nil, ra.Namespace, now)

	var examples []string
	if skills := ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).Skills; len(skills) > 0 {
		rows.add("Skills:", fmt.Sprintf("%d; to list them: %s", len(skills), prompt.Command("agent describe", ra)))
		examples = skills[0].Examples
	}
	rows.add("Example:", exampleCommand(prompt, ra, ra.Namespace, examples))

	return Table(rows)
}

func agentRows(ra *v1alpha1.RemoteAgent, jobs []*v1alpha1.Delegation, namespace string, now time.Time) labeledRows {
	var rows labeledRows

	card := ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{})
	rows.add("Agent:", cmp.Or(card.Name, ra.Name), card.Version)
	if e := ra.Status.Endpoint; e != nil {
		rows.add("Endpoint:", egress.PublicURL(e.URL), e.ProtocolBinding+" "+e.ProtocolVersion)
	}

	health := state.AgentHealth(ra)
	rows.add("Status:", join(": ", health.Label, health.Detail))
	if last := ra.Status.LastContactTime; !last.IsZero() {
		rows.add("Last response:", duration.HumanDuration(max(0, now.Sub(last.Time)))+" ago")
	}

	rows.add("After a lost response:", DescribeLostResponse(ra))
	rows.add("Jobs:", describeLoad(ra, jobs, namespace))
	for _, limitation := range ra.Status.Limitations {
		rows.add("Limitation:", limitation.Message)
	}

	return rows
}

// exampleCommand returns a command that sends the first of a skill's examples, or else a placeholder.
func exampleCommand(prompt state.Prompt, ra *v1alpha1.RemoteAgent, namespace string, examples []string) string {
	create := prompt.Command("create", &metav1.ObjectMeta{Namespace: namespace, Name: "my-task"}) + " --agent " +
		remoteAgentName(ra, namespace) + " --wait"
	for _, uri := range ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).RequiredExtensions {
		create += " --extension " + state.QuoteForShell(uri)
	}

	if example := cmp.Or(examples...); example != "" {
		return create + " --text " + state.QuoteForShell(example)
	}
	return create + " --text TEXT"
}

// DescribeLostResponse describes what the operator does if the response to a message is lost.
func DescribeLostResponse(ra *v1alpha1.RemoteAgent) string {
	d := ra.Status.Deduplication
	lookup := ra.Spec.Contract.TaskLookup.Mode
	switch {
	case d == nil || ra.Status.Endpoint == nil:
		return ""
	case meta.IsStatusConditionFalse(ra.Status.Conditions, v1alpha1.ConditionContractHonored):
		return "the operator sends the message again, although the agent has created duplicate tasks before"
	case d.Mode == v1alpha1.DeduplicationMessageID && d.Retention != nil:
		return "the operator sends the message again, and the agent deduplicates it for " +
			duration.HumanDuration(d.Retention.Duration)
	case lookup == v1alpha1.LookupNone, ra.Status.HasLimitation(v1alpha1.LimitationNoTaskListing):
		return "the operator asks you: the job becomes Unknown"
	case lookup == v1alpha1.LookupAuthoritative:
		return "the operator looks the task up, and sends the message again if there is none"
	}

	return "the operator tries to look the task up; failing that, it asks you"
}

// describeLoad counts the agent's running and queued jobs among those of one namespace.
func describeLoad(ra *v1alpha1.RemoteAgent, jobs []*v1alpha1.Delegation, namespace string) string {
	limit := ""
	if most := ra.EffectiveDelivery().MaxActiveTasks; most > 0 {
		limit = fmt.Sprintf("the agent runs at most %d", most)
	}

	var running, queued int
	for _, d := range jobs {
		usesAgent := d.AgentKey().Namespace == ra.Namespace && d.AgentKey().Name == ra.Name
		if !usesAgent || d.Spec.Continues != nil {
			continue
		}

		phase := d.Status.Phase
		switch {
		case phase == v1alpha1.PhaseSending, phase == v1alpha1.PhaseSubmitted, phase == v1alpha1.PhaseWorking:
			running++
		case state.IsQueued(d):
			queued++
		}
	}

	if running+queued == 0 {
		return limit
	}

	return join("; ", fmt.Sprintf("%d running and %d queued in namespace %s", running, queued, namespace), limit)
}
