// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestExitCodeAndSuggestedCommand(t *testing.T) {
	resend := &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 2}
	asked := func(questions ...v1alpha1.Question) func(*v1alpha1.Delegation) {
		return func(d *v1alpha1.Delegation) { d.Status.Questions = questions }
	}
	open, claimed := v1alpha1.Question{Number: 1, Digest: "0123456789abcdef"}, v1alpha1.Question{Number: 1, Reply: &v1alpha1.Reply{Name: "r"}}
	elsewhere := func(d *v1alpha1.Delegation) { d.Namespace = "other" }
	for _, c := range []struct {
		name  string
		phase v1alpha1.Phase
		with  func(*v1alpha1.Delegation)
		code  Code
		next  string
	}{
		{"new", "", nil, Timeout, ""},
		{"sending", v1alpha1.PhaseSending, nil, Timeout, ""},
		{"completed", v1alpha1.PhaseCompleted, nil, Done, ""},
		{
			"completed with results",
			v1alpha1.PhaseCompleted,
			func(d *v1alpha1.Delegation) { d.Status.Artifacts = make([]v1alpha1.ArtifactStatus, 1) },
			Done,
			"kubectl delegation result x",
		},
		{"failed", v1alpha1.PhaseFailed, nil, Unsuccessful, "kubectl delegation retry x"},
		{"failed while the task may still run", v1alpha1.PhaseFailed, func(d *v1alpha1.Delegation) {
			d.Status.TaskID, d.Status.State, d.Status.Delivery.State = "t-1", v1alpha1.TaskStateWorking, v1alpha1.DeliveryAccepted
		}, Unsuccessful, "kubectl delegation describe x"},
		{"failed with a requested retry", v1alpha1.PhaseFailed, func(d *v1alpha1.Delegation) {
			d.Spec.MessageID, d.Spec.RetryRequest = "m", &v1alpha1.RetryRequest{Number: 1, MessageID: "m"}
		}, Timeout, ""},
		{"waits for a failed source", v1alpha1.PhasePending, func(d *v1alpha1.Delegation) {
			d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: "DependencyFailed"}}
		}, Blocked, "kubectl delegation describe x"},
		{"canceled", v1alpha1.PhaseCanceled, nil, Unsuccessful, ""},
		{"rejected", v1alpha1.PhaseRejected, nil, Unsuccessful, ""},
		{"asks", v1alpha1.PhaseInputRequired, asked(open), Waiting, "kubectl delegation reply x --digest 0123456789abcdef"},
		{
			"asks for credentials", v1alpha1.PhaseAuthRequired, asked(open), Waiting,
			"kubectl delegation reply x --from-secret SECRET/KEY --digest 0123456789abcdef",
		},
		{"has a reply", v1alpha1.PhaseInputRequired, asked(claimed), Timeout, ""},
		{
			"asks again", v1alpha1.PhaseInputRequired, asked(claimed, v1alpha1.Question{Number: 2, Digest: "22"}), Waiting,
			"kubectl delegation reply x --digest 22",
		},
		{"asks, and is to be canceled", v1alpha1.PhaseInputRequired, func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }, Timeout, ""},
		{"unknown", v1alpha1.PhaseUnknown, nil, Unknown, "kubectl delegation resolve x (--adopt TASK | --resend | --done | --abandon)"},
		{
			"unknown, decided just now", v1alpha1.PhaseUnknown,
			func(d *v1alpha1.Delegation) { d.Spec.Resolution, d.Generation = resend, 2 }, Timeout, "",
		},
		{"unknown, decision refused", v1alpha1.PhaseUnknown, func(d *v1alpha1.Delegation) {
			d.Spec.Resolution, d.Generation, d.Status.ObservedGeneration = resend, 2, 2
		}, Unknown, "kubectl delegation resolve x (--adopt TASK | --resend | --done | --abandon)"},
		{"unknown, decided before", v1alpha1.PhaseUnknown, func(d *v1alpha1.Delegation) {
			d.Spec.Resolution = resend
			d.Generation = 2
			d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 2}
		}, Unknown, "kubectl delegation resolve x (--adopt TASK | --resend | --done | --abandon)"},
		{
			"abandoned",
			v1alpha1.PhaseFailed,
			func(d *v1alpha1.Delegation) { d.Status.Delivery.WaitsFor = v1alpha1.WaitsForForce },
			Unsuccessful,
			"kubectl delegation describe x",
		},
		{"asks in another namespace", v1alpha1.PhaseInputRequired, elsewhere, Waiting, "kubectl delegation reply -n other x"},
		{
			"asks for credentials in another namespace", v1alpha1.PhaseAuthRequired, elsewhere, Waiting,
			"kubectl delegation reply -n other x --from-secret SECRET/KEY",
		},
		{
			"unknown in another namespace",
			v1alpha1.PhaseUnknown,
			elsewhere,
			Unknown,
			"kubectl delegation resolve -n other x (--adopt TASK | --resend | --done | --abandon)",
		},
		{"completed with results in another namespace", v1alpha1.PhaseCompleted, func(d *v1alpha1.Delegation) {
			d.Namespace, d.Status.Artifacts = "other", make([]v1alpha1.ArtifactStatus, 1)
		}, Done, "kubectl delegation result -n other x"},
	} {
		d := &v1alpha1.Delegation{}
		d.Namespace, d.Name, d.Status.Phase = "books", "x", c.phase
		if c.with != nil {
			c.with(d)
		}
		if code := ExitCode(d); code != c.code {
			t.Errorf("%s: code %d, want %d", c.name, code, c.code)
		}
		if next := SuggestCommand(Prompt{Namespace: "books"}, d); next != c.next {
			t.Errorf("%s: next is %q, want %q", c.name, next, c.next)
		}
	}
}

func TestExitCodeOfAPendingDelegationFollowsTheClassOfItsReason(t *testing.T) {
	for reason, want := range map[v1alpha1.Reason]Code{
		v1alpha1.ReasonAgentUnreachable: Timeout, v1alpha1.ReasonWaitingForObjects: Timeout, "OfANewerOperator": Timeout,
		v1alpha1.ReasonObjectNotFound: Blocked, v1alpha1.ReasonAuthenticationFailed: Blocked, v1alpha1.ReasonSuspended: Blocked,
	} {
		d := &v1alpha1.Delegation{}
		d.Status.Phase, d.Status.Conditions = v1alpha1.PhasePending, []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(reason)}}
		if got := ExitCode(d); got != want {
			t.Errorf("%s: code %d, want %d", reason, got, want)
		}
		if d.Generation++; ExitCode(d) != Timeout {
			t.Errorf("%s: code %d after an edit that the operator hasn't seen, want %d", reason, ExitCode(d), Timeout)
		}
	}
}

func TestDelegationHasTheCodeOfASourceThatNeedsAUser(t *testing.T) {
	all := map[string]*v1alpha1.Delegation{}
	add := func(name string, phase v1alpha1.Phase, reason string, sources ...string) *v1alpha1.Delegation {
		d := &v1alpha1.Delegation{}
		d.Name, d.Status.Phase, d.Status.Conditions = name, phase, []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: reason}}
		for _, source := range sources {
			d.Spec.Message.Parts = append(d.Spec.Message.Parts, v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{
				ArtifactRef: &v1alpha1.ArtifactReference{Delegation: source},
			}})
		}
		all[name] = d
		return d
	}
	const pending, waits = v1alpha1.PhasePending, "WaitingForDelegation"
	add("misspelled", pending, "ObjectNotFound")
	add("working", v1alpha1.PhaseWorking, "Working")
	add("failed", v1alpha1.PhaseFailed, "Failed")
	add("asks", v1alpha1.PhaseInputRequired, "InputRequired")
	add("middle", pending, waits, "working", "misspelled")
	add("last", pending, waits, "middle")
	add("after-question", pending, waits, "asks")
	add("after-working", pending, waits, "working", "missing")
	add("after-failed", pending, waits, "failed")
	add("circle", pending, waits, "circle")
	add("sent", v1alpha1.PhaseWorking, "Working", "asks")
	add("revision", pending, waits).Spec.Refines = []v1alpha1.DelegationReference{{Name: "misspelled"}}
	for name, want := range map[string]Code{
		"last":           Blocked,
		"revision":       Blocked,
		"after-question": Waiting,
		"after-working":  Timeout,
		"after-failed":   Timeout,
		"circle":         Timeout,
		"sent":           Timeout,
	} {
		if got := EffectiveExitCode(all[name], func(_, name string) *v1alpha1.Delegation { return all[name] }); got != want {
			t.Errorf("%s: code %d, want %d", name, got, want)
		}
	}
}

func TestReplyBelongsOnlyToTheQuestionItWasWrittenFor(t *testing.T) {
	for name, c := range map[string]struct {
		change func(reply, job *v1alpha1.Delegation)
		want   bool
	}{
		"same question":  {func(_, _ *v1alpha1.Delegation) {}, true},
		"other question": {func(reply, _ *v1alpha1.Delegation) { reply.Spec.Continues.Digest = "11" }, false},
		"other job":      {func(_, job *v1alpha1.Delegation) { job.Name = "other" }, false},
		"canceled reply": {func(reply, _ *v1alpha1.Delegation) { reply.Status.Phase = v1alpha1.PhaseCanceled }, false},
	} {
		reply, job := &v1alpha1.Delegation{}, &v1alpha1.Delegation{}
		job.Name, job.Status.Questions = "job", []v1alpha1.Question{{Number: 1, Digest: "11"}, {Number: 2, Digest: "22"}}
		reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job", Digest: "22"}
		if c.change(reply, job); IsReplyTo(reply, job) != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}
	}
}

func TestWorstExitCode(t *testing.T) {
	for _, c := range []struct {
		codes []Code
		want  Code
	}{
		{nil, Done}, {[]Code{Done, Waiting}, Waiting}, {[]Code{Waiting, Unknown}, Unknown}, {[]Code{Unknown, Unsuccessful}, Unsuccessful},
		{[]Code{Timeout, Waiting}, Waiting}, {[]Code{Unsuccessful, Error}, Error},
	} {
		if got := Worst(c.codes...); got != c.want {
			t.Errorf("of %v the worst is %d, want %d", c.codes, got, c.want)
		}
	}
}

func TestOnlyAnUncomparedTaskGetsAWarning(t *testing.T) {
	for message, want := range map[string]bool{record.UncomparedTask: true, "the agent already had the same message": false} {
		d := &v1alpha1.Delegation{Status: v1alpha1.DelegationStatus{
			RecoveredBy: v1alpha1.RecoveredByLookup,
			Conditions:  []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Message: message}},
		}}
		if got := HasUncomparedTask(d); got != want {
			t.Errorf("%q: %t, want %t", message, got, want)
		}
	}
}

func TestCheckResolution(t *testing.T) {
	done := v1alpha1.Resolution{Action: v1alpha1.ResolutionDone, Attempt: 1}
	adopt := v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, Attempt: 1, TaskID: "t-1"}
	observe := func(reason string) func(*v1alpha1.Delegation) {
		return func(d *v1alpha1.Delegation) {
			d.Status.ObservedGeneration = d.Generation
			d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: reason, Message: "no such task"}}
		}
	}
	for _, c := range []struct {
		name    string
		want    v1alpha1.Resolution
		with    func(*v1alpha1.Delegation)
		applied bool
		refusal string
	}{
		{"not seen yet", adopt, func(*v1alpha1.Delegation) {}, false, ""},
		{"adoption refused", adopt, observe("OutcomeUnknown"), false, "no such task"},
		{"adoption waits for the agent", adopt, observe("AgentUnreachable"), false, ""},
		{"another write came first", done, observe("OutcomeUnknown"), false, ""},
		{"end only in the journal", done, func(d *v1alpha1.Delegation) {
			journal := record.Read(d).Journal
			journal.End = &record.End{Phase: v1alpha1.PhaseCompleted, Reason: v1alpha1.ReasonCompleted, Delivery: v1alpha1.DeliveryInDoubt}
			if err := record.SetJournal(d, journal); err != nil || record.Read(d).Delivery != record.EndedLocally {
				t.Fatal(err, record.Read(d).JournalError)
			}
		}, false, ""},
		{"carried out", done, func(d *v1alpha1.Delegation) {
			d.Status.Phase, d.Status.Delivery.Resolution = v1alpha1.PhaseCompleted, &v1alpha1.ResolutionStatus{Action: done.Action, Attempt: 1}
		}, true, ""},
		{"task found meanwhile", done, func(d *v1alpha1.Delegation) { d.Status.Phase, d.Status.TaskID = v1alpha1.PhaseWorking, "t-1" },
			false, "it names task none, and the Delegation has task t-1"},
		{"replaced", done, func(d *v1alpha1.Delegation) { d.Spec.Resolution = &adopt }, false, "someone else has changed spec.resolution"},
	} {
		d := &v1alpha1.Delegation{Status: v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1}}
		d.Generation, d.Spec.Resolution, d.CreationTimestamp = 2, &c.want, metav1.Unix(1e9, 0)
		c.with(d)
		if applied, refusal := CheckResolution(d, c.want); applied != c.applied || refusal != c.refusal {
			t.Errorf("%s: got %t, %q; want %t, %q", c.name, applied, refusal, c.applied, c.refusal)
		}
	}
}
