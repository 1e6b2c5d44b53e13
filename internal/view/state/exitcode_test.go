// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestExitCodeAndSuggestedCommand(t *testing.T) {
	cases := map[string]struct {
		phase       v1alpha1.Phase
		given       option
		wantCode    Code
		wantCommand string
	}{
		"a new job is in progress":                {wantCode: Timeout},
		"a job that is being sent is in progress": {phase: v1alpha1.PhaseSending, wantCode: Timeout},
		"a completed job is done":                 {phase: v1alpha1.PhaseCompleted, wantCode: Done},
		"a completed job with results leads to them": {
			phase:       v1alpha1.PhaseCompleted,
			given:       func(d *v1alpha1.Delegation) { d.Status.Artifacts = make([]v1alpha1.ArtifactStatus, 1) },
			wantCode:    Done,
			wantCommand: "kubectl delegation result x",
		},
		"a job whose task has failed isn't offered a retry without a warning": {
			phase:       v1alpha1.PhaseFailed,
			given:       withFailedTask,
			wantCode:    Unsuccessful,
			wantCommand: "kubectl delegation describe x",
		},
		"a failed job that had no task can be retried": {
			phase:       v1alpha1.PhaseFailed,
			wantCode:    Unsuccessful,
			wantCommand: "kubectl delegation retry x",
		},
		"a failed job whose task may still run isn't offered a retry": {
			phase: v1alpha1.PhaseFailed,
			given: func(d *v1alpha1.Delegation) {
				d.Status.TaskID = "t-1"
				d.Status.State = v1alpha1.TaskStateWorking
				d.Status.Delivery.State = v1alpha1.DeliveryAccepted
			},
			wantCode:    Unsuccessful,
			wantCommand: "kubectl delegation describe x",
		},
		"a failed job with a requested retry is in progress": {
			phase: v1alpha1.PhaseFailed,
			given: func(d *v1alpha1.Delegation) {
				d.Spec.MessageID = "m"
				d.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m"}
			},
			wantCode: Timeout,
		},
		"a job that waits for a failed source is blocked": {
			phase: v1alpha1.PhasePending,
			given: func(d *v1alpha1.Delegation) {
				d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: "DependencyFailed"}}
			},
			wantCode:    Blocked,
			wantCommand: "kubectl delegation describe x",
		},
		"a canceled job is unsuccessful": {phase: v1alpha1.PhaseCanceled, wantCode: Unsuccessful},
		"a rejected job is unsuccessful": {phase: v1alpha1.PhaseRejected, wantCode: Unsuccessful},
		"a question waits for a reply": {
			phase:       v1alpha1.PhaseInputRequired,
			given:       withQuestions(v1alpha1.Question{Number: 1, Digest: "0123456789abcdef"}),
			wantCode:    Waiting,
			wantCommand: "kubectl delegation reply x --digest 0123456789abcdef",
		},
		"a request for credentials waits for a reply from a Secret": {
			phase:       v1alpha1.PhaseAuthRequired,
			given:       withQuestions(v1alpha1.Question{Number: 1, Digest: "0123456789abcdef"}),
			wantCode:    Waiting,
			wantCommand: "kubectl delegation reply x --from-secret SECRET/KEY --digest 0123456789abcdef",
		},
		"a question with a reply is in progress": {
			phase:    v1alpha1.PhaseInputRequired,
			given:    withQuestions(v1alpha1.Question{Number: 1, Reply: &v1alpha1.Reply{Name: "r"}}),
			wantCode: Timeout,
		},
		"a second question waits for its own reply": {
			phase: v1alpha1.PhaseInputRequired,
			given: withQuestions(
				v1alpha1.Question{Number: 1, Reply: &v1alpha1.Reply{Name: "r"}},
				v1alpha1.Question{Number: 2, Digest: "22"},
			),
			wantCode:    Waiting,
			wantCommand: "kubectl delegation reply x --digest 22",
		},
		"a question of a canceled job needs no reply": {
			phase:    v1alpha1.PhaseInputRequired,
			given:    func(d *v1alpha1.Delegation) { d.Spec.Cancel = true },
			wantCode: Timeout,
		},
		"an unknown outcome needs a resolution": {
			phase:       v1alpha1.PhaseUnknown,
			wantCode:    Unknown,
			wantCommand: "kubectl delegation resolve x (--adopt TASK | --resend | --done | --abandon)",
		},
		"a resolution that the operator hasn't seen is in progress": {
			phase: v1alpha1.PhaseUnknown,
			given: func(d *v1alpha1.Delegation) {
				d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 2}
				d.Generation = 2
			},
			wantCode: Timeout,
		},
		"a refused resolution leaves the outcome unknown": {
			phase: v1alpha1.PhaseUnknown,
			given: func(d *v1alpha1.Delegation) {
				d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 2}
				d.Generation = 2
				d.Status.ObservedGeneration = 2
			},
			wantCode:    Unknown,
			wantCommand: "kubectl delegation resolve x (--adopt TASK | --resend | --done | --abandon)",
		},
		"a resolution that was applied earlier leaves the outcome unknown": {
			phase: v1alpha1.PhaseUnknown,
			given: func(d *v1alpha1.Delegation) {
				d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 2}
				d.Generation = 2
				d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 2}
			},
			wantCode:    Unknown,
			wantCommand: "kubectl delegation resolve x (--adopt TASK | --resend | --done | --abandon)",
		},
		"an abandoned job isn't offered a retry": {
			phase:       v1alpha1.PhaseFailed,
			given:       func(d *v1alpha1.Delegation) { d.Status.RetryNeedsForce = true },
			wantCode:    Unsuccessful,
			wantCommand: "kubectl delegation describe x",
		},
		"the reply command names another namespace": {
			phase:       v1alpha1.PhaseInputRequired,
			given:       inOtherNamespace,
			wantCode:    Waiting,
			wantCommand: "kubectl delegation reply -n other x",
		},
		"the reply command for credentials names another namespace": {
			phase:       v1alpha1.PhaseAuthRequired,
			given:       inOtherNamespace,
			wantCode:    Waiting,
			wantCommand: "kubectl delegation reply -n other x --from-secret SECRET/KEY",
		},
		"the resolve command names another namespace": {
			phase:       v1alpha1.PhaseUnknown,
			given:       inOtherNamespace,
			wantCode:    Unknown,
			wantCommand: "kubectl delegation resolve -n other x (--adopt TASK | --resend | --done | --abandon)",
		},
		"the result command names another namespace": {
			phase: v1alpha1.PhaseCompleted,
			given: func(d *v1alpha1.Delegation) {
				d.Namespace = "other"
				d.Status.Artifacts = make([]v1alpha1.ArtifactStatus, 1)
			},
			wantCode:    Done,
			wantCommand: "kubectl delegation result -n other x",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "x"}}
			d.Status.Phase = tc.phase
			if tc.given != nil {
				tc.given(d)
			}

			if got := ExitCode(d); got != tc.wantCode {
				t.Errorf("ExitCode = %d, want %d", got, tc.wantCode)
			}
			if got := SuggestCommand(Prompt{Namespace: "books"}, d); got != tc.wantCommand {
				t.Errorf("SuggestCommand = %q, want %q", got, tc.wantCommand)
			}
		})
	}
}

func TestExitCodeOfAPendingDelegationFollowsTheClassOfItsReason(t *testing.T) {
	for reason, want := range map[v1alpha1.Reason]Code{
		v1alpha1.ReasonAgentUnreachable:     Timeout,
		v1alpha1.ReasonWaitingForObjects:    Timeout,
		"OfANewerOperator":                  Timeout,
		v1alpha1.ReasonObjectNotFound:       Blocked,
		v1alpha1.ReasonAuthenticationFailed: Blocked,
		v1alpha1.ReasonSuspended:            Blocked,
	} {
		t.Run(string(reason), func(t *testing.T) {
			d := newJob(v1alpha1.PhasePending, reason)
			if got := ExitCode(d); got != want {
				t.Errorf("ExitCode = %d, want %d", got, want)
			}

			d.Generation++
			if got := ExitCode(d); got != Timeout {
				t.Errorf("ExitCode = %d after an edit that the operator hasn't seen, want %d", got, Timeout)
			}
		})
	}
}

func TestDelegationHasTheCodeOfASourceThatNeedsAUser(t *testing.T) {
	type list = []*v1alpha1.Delegation
	waiting := func(name string, options ...option) *v1alpha1.Delegation {
		return newDelegation(name, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForDelegation, options...)
	}

	cases := map[string]struct {
		job     *v1alpha1.Delegation
		sources list
		want    Code
	}{
		"an indirect source blocks the job": {
			job: waiting("last", withInputsFrom("middle")),
			sources: list{
				waiting("middle", withInputsFrom("working", "misspelled")),
				newDelegation("working", "Working", "Working"),
				newDelegation("misspelled", "Pending", "ObjectNotFound"),
			},
			want: Blocked,
		},
		"a refined job blocks its refinement": {
			job:     waiting("revision", refiningX),
			sources: list{newJob("Pending", "ObjectNotFound")},
			want:    Blocked,
		},
		"a source's question makes the job wait for a reply": {
			job:     waiting("next", withInputsFrom("x")),
			sources: list{newJob("InputRequired", "InputRequired")},
			want:    Waiting,
		},
		"working and missing sources need no user": {
			job:     waiting("next", withInputsFrom("x", "missing")),
			sources: list{newJob("Working", "Working")},
			want:    Timeout,
		},
		"a failed source doesn't pass on its code": {
			job:     waiting("next", withInputsFrom("x")),
			sources: list{newJob("Failed", "Failed")},
			want:    Timeout,
		},
		"a cycle ends the search": {
			job:  waiting("cycle", withInputsFrom("cycle")),
			want: Timeout,
		},
		"the sources of a sent job don't matter": {
			job:     newDelegation("sent", "Working", "Working", withInputsFrom("x")),
			sources: list{newJob("InputRequired", "InputRequired")},
			want:    Timeout,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			all := MapByName(append(tc.sources, tc.job))

			got := EffectiveExitCode(tc.job, func(_, name string) *v1alpha1.Delegation { return all[name] })

			if got != tc.want {
				t.Errorf("EffectiveExitCode = %d, want %d", got, tc.want)
			}
		})
	}
}

func TestWorstExitCode(t *testing.T) {
	cases := map[string]struct {
		codes []Code
		want  Code
	}{
		"no jobs count as done":                       {want: Done},
		"a question is worse than success":            {codes: []Code{Done, Waiting}, want: Waiting},
		"an unknown outcome is worse than a question": {codes: []Code{Waiting, Unknown}, want: Unknown},
		"a failure is worse than an unknown outcome": {
			codes: []Code{Unknown, Unsuccessful},
			want:  Unsuccessful,
		},
		"a question is worse than a timeout": {codes: []Code{Timeout, Waiting}, want: Waiting},
		"an error is worse than a failure":   {codes: []Code{Unsuccessful, Error}, want: Error},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if got := Worst(tc.codes...); got != tc.want {
				t.Errorf("Worst(%v) = %d, want %d", tc.codes, got, tc.want)
			}
		})
	}
}
