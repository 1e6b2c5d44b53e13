// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

type option = func(*v1alpha1.Delegation)

func newDelegation(name string, phase v1alpha1.Phase, reason v1alpha1.Reason, options ...option) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: name}}
	d.Spec.AgentRef.Name = "finance"
	d.Status.Phase = phase
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(reason)}}

	for _, apply := range options {
		apply(d)
	}
	return d
}

func TestNextStepIgnoresTheMessage(t *testing.T) {
	for _, reason := range []v1alpha1.Reason{"AgentError", "AuthenticationFailed", "Canceling", "ObjectNotFound", "WrongEndpoint"} {
		t.Run(string(reason), func(t *testing.T) {
			d := newDelegation("x", v1alpha1.PhasePending, reason)
			want := NextStep(Prompt{}, d, nil)

			d.Status.Conditions[0].Message = "no. To fix this: kubectl create clusterrolebinding. Or: kubectl delegation cancel x"

			if got := NextStep(Prompt{}, d, nil); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestNextStepCancelsAStalledReplyToAFinishedJob(t *testing.T) {
	job := newDelegation("x", v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
	reply := newDelegation("r", v1alpha1.PhasePending, v1alpha1.ReasonAgentError)
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "x"}

	step := NextStep(Prompt{Namespace: "books"}, reply, []*v1alpha1.Delegation{job, reply})
	if want := "kubectl delegation cancel r"; step.Command != want {
		t.Errorf("got %q, want %q", step.Command, want)
	}
}

func TestNextStepWaitsForAJobThatMayHoldTheContext(t *testing.T) {
	ahead := newDelegation("a", v1alpha1.PhaseWorking, v1alpha1.ReasonWorking)
	waiting := newDelegation("x", v1alpha1.PhasePending, v1alpha1.ReasonWaitingForContext)

	step := NextStep(Prompt{Namespace: "books"}, waiting, []*v1alpha1.Delegation{ahead, waiting})

	if want := "kubectl delegation watch x"; step.Command != want {
		t.Errorf("got %q, want %q", step.Command, want)
	}
}

func TestNextStep(t *testing.T) {
	task := func(d *v1alpha1.Delegation) {
		d.Status.TaskID = "t-1"
		d.Status.Delivery.State = v1alpha1.DeliveryAccepted
	}
	question := func(d *v1alpha1.Delegation) { d.Status.Questions = []v1alpha1.Question{{Number: 1, Digest: "11"}} }
	history := func(d *v1alpha1.Delegation) { d.Status.Questions[0].Fingerprint.History = "22" }
	canceled := func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }
	agentGone := func(d *v1alpha1.Delegation) { d.Status.Delivery.Cancellation = v1alpha1.CancellationRequested }
	sendHangs := func(d *v1alpha1.Delegation) { d.Status.Delivery.WaitsFor = v1alpha1.WaitsForResponse }
	unread := func(d *v1alpha1.Delegation) {
		d.Status.OmittedArtifacts = &v1alpha1.OmittedArtifacts{Unlisted: 1, Message: results.CauseUnread}
	}
	shared := func(d *v1alpha1.Delegation) { d.Spec.AgentRef.Namespace = "platform" }
	noAgent := func(d *v1alpha1.Delegation) { d.Status.Delivery.WaitsFor = v1alpha1.WaitsForAgent }
	artifact := func(d *v1alpha1.Delegation) { d.Status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "a.md"}} }
	mainResult := func(d *v1alpha1.Delegation) { d.Status.Result.Artifact = "a.md" }
	refinesX := func(d *v1alpha1.Delegation) { d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "x"}} }

	job := func(phase v1alpha1.Phase, reason v1alpha1.Reason, options ...option) *v1alpha1.Delegation {
		return newDelegation("x", phase, reason, options...)
	}
	reply := func(phase v1alpha1.Phase, reason v1alpha1.Reason) *v1alpha1.Delegation {
		d := newDelegation("r", phase, reason)
		d.Spec.Continues = &v1alpha1.QuestionReference{Name: "x", Digest: "11"}
		return d
	}
	asking := job("InputRequired", "InputRequired", task, question)
	lost := job("InputRequired", "AgentError", task, question)

	// All Delegations of a case lead to the same step.
	type list = []*v1alpha1.Delegation
	for name, c := range map[string]struct {
		all  list
		want string
	}{
		"running":             {list{job("Working", "Working", task)}, "watch x"},
		"no progress":         {list{job("Working", "NoProgress", task)}, "cancel x"},
		"completed":           {list{job("Completed", "Completed", artifact, mainResult), reply("Completed", "Completed")}, "result x"},
		"no main result":      {list{job("Completed", "Completed", artifact)}, "artifacts x"},
		"result missing":      {list{job("Completed", "ResultMissing", task)}, "artifacts x --from-agent --save x"},
		"response too large":  {list{job("Completed", "ResultMissing", task, unread)}, ""},
		"history question":    {list{job("InputRequired", "InputRequired", task, question, history)}, "reply x --digest 11"},
		"rejected reply":      {list{asking, reply("Rejected", "Rejected")}, "reply x --digest 11"},
		"unsent reply":        {list{asking, reply("Pending", "AgentUnreachable")}, "agent describe finance"},
		"unknown reply":       {list{asking, reply("Unknown", "OutcomeUnknown")}, "resolve r (--done | --abandon)"},
		"waiting reply":       {list{asking, reply("Pending", "WaitingForDelegation")}, "watch r"},
		"lost task":           {list{lost, reply("Pending", "AgentUnreachable")}, "resolve x --abandon"},
		"task just lost":      {list{job("InputRequired", "AgentFailing", task, question)}, "resolve x --abandon"},
		"abandoned":           {list{job("Failed", "Abandoned", task)}, "retry x --force"},
		"failed dependency":   {list{job("Failed", "Failed"), newDelegation("y", "Pending", "DependencyFailed", refinesX)}, "retry x"},
		"cycle":               {list{job("Pending", "WaitingForDelegation", refinesX)}, "watch x"},
		"messageId in use":    {list{job("Rejected", "MessageIDInUse")}, "create NEW-NAME --from x"},
		"rejected spec":       {list{job("Rejected", "Rejected")}, ""},
		"context is blocked":  {list{job("Pending", "WaitingForContext")}, "cancel x"},
		"canceling":           {list{job("Working", "Canceling", task, canceled)}, "watch x"},
		"cancel is stuck":     {list{job("Working", "Canceling", task, canceled, agentGone)}, "resolve x --abandon"},
		"canceled send hangs": {list{job("Sending", "Canceling", canceled, sendHangs)}, "resolve x --abandon"},
		"canceled":            {list{job("Canceled", "Canceled", canceled)}, ""},
		"misspelled agent":    {list{job("Pending", "ObjectNotFound", noAgent)}, "agent list"},
		"access denied":       {list{job("Pending", "AccessDenied", noAgent)}, "watch x"},
		"suspended agent":     {list{job("Pending", "Suspended")}, "agent set --suspend=false finance"},
		"shared agent":        {list{job("Pending", "AuthenticationFailed", shared)}, ""},
	} {
		for _, d := range c.all {
			step := NextStep(Prompt{Namespace: "books"}, d, c.all)
			if got := strings.TrimPrefix(step.Command, "kubectl delegation "); got != c.want {
				t.Errorf("%s: the step of %s is %q, want %q", name, d.Name, got, c.want)
			}
		}
	}
}
