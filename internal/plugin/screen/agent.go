// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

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
		add("Endpoint:", auth.PublicURL(e.URL), e.ProtocolBinding+" "+e.ProtocolVersion)
	}
	add("Configured:", describeCondition(ra, v1alpha1.ConditionReady))
	add("Reachable:", describeCondition(ra, v1alpha1.ConditionReachable))
	if last := ra.Status.LastContactTime; !last.IsZero() {
		add("Last response:", duration.HumanDuration(max(0, now.Sub(last.Time)))+" ago")
	}
	add("Credentials accepted:", describeCondition(ra, v1alpha1.ConditionAuthenticated))
	add("Safe to retry:", describeRetrySafety(prompt, ra))
	for _, limitation := range ra.Status.Limitations {
		add("Limitation:", limitation.Message)
	}

	create := prompt.Command("create", &metav1.ObjectMeta{Namespace: namespace, Name: "my-task"}) + " --agent " +
		strings.TrimPrefix(ra.Namespace+"/"+ra.Name, namespace+"/") + " --wait"
	for _, uri := range card.RequiredExtensions {
		create += " --extension " + quoteForShell(uri)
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
		add("Example:", create+" --text "+quoteForShell(cmp.Or(cmp.Or(skill.Examples...), "TEXT")))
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

// describeRetrySafety says whether the operator can send a message again after a lost response.
func describeRetrySafety(prompt state.Prompt, ra *v1alpha1.RemoteAgent) string {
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
	recovery := "the operator looks the task up; if it finds none, a person decides"
	switch mode := ra.Spec.Contract.TaskLookup.Mode; {
	case mode == v1alpha1.LookupNone, !agent.CanListTasks(*ra.Status.Endpoint):
		recovery = "the Delegation becomes Unknown, and a person decides"
	case mode == v1alpha1.LookupAuthoritative:
		return "yes, after a lookup: spec.contract says that the agent lists every task that it accepted"
	}
	return fmt.Sprintf("no. After a lost response %s. To test the agent: %s", recovery, prompt.Command("agent probe", ra))
}

// quoteForShell makes one word of an agent's text, so that pasting an example into a POSIX shell runs nothing else.
func quoteForShell(text string) string {
	return "'" + strings.ReplaceAll(agent.CleanLine(text), "'", `'\''`) + "'"
}
