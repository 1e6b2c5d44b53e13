// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestOrderOfATreeDoesNotDependOnSeconds(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Second} {
		t.Run("created "+pause.String()+" apart", func(t *testing.T) {
			list := all(
				delegation("x-refine-1", "").refines("x").later(3*pause),
				delegation("x", ""),
				delegation("x-reply-10", "").continues("x").later(2*pause),
				delegation("x-reply-9", "").continues("x").later(pause),
			)

			var got []string
			for _, node := range Conversation(list, "x") {
				got = append(got, node.Name)
			}

			if diff := cmp.Diff([]string{"x", "x-reply-9", "x-reply-10", "x-refine-1"}, got); diff != "" {
				t.Errorf("order (-want +got):\n%s", diff)
			}
		})
	}
}

func TestApprovalOfADeletedJobIsNotShownUnderANewJobOfItsName(t *testing.T) {
	reply := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: "approval"}}
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "pay"}
	reply.Status.TaskID = "t-1"

	for task, want := range map[string]int{"t-1": 2, "t-2": 1, "": 1} {
		job := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Name: "pay"}}
		job.Status.TaskID = task
		if nodes := Conversation([]*v1alpha1.Delegation{job, reply}, "pay"); len(nodes) != want {
			t.Errorf("the conversation of a job with the task %q has %d members, want %d", task, len(nodes), want)
		}
	}
}
