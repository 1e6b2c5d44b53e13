// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestContextIDsAreDistinctUUIDs(t *testing.T) {
	uuid := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	seen := map[string]bool{}

	for _, namespace := range []string{"books", "tenant", "tenant-2"} {
		for _, kind := range []string{"message", "context"} {
			for n := range 50 {
				id := makeContextID(namespace, kind, fmt.Sprint(n))

				if !uuid.MatchString(id) {
					t.Fatalf("the contextId is %s, want a version 8 UUID", id)
				}
				if seen[id] {
					t.Fatalf("%s %d of %s has the contextId %s, want one that nothing else has", kind, n, namespace, id)
				}
				want := namespace == "tenant"
				if got := isContextOf("tenant", id); got != want {
					t.Fatalf("isContextOf(tenant) = %t for a contextId of %s, want %t", got, namespace, want)
				}

				seen[id] = true
			}
		}
	}
}

func TestEnvelope(t *testing.T) {
	cases := map[string]struct {
		attempt *Attempt
		targets Targets
		want    Envelope
	}{
		"a new message gets a context that is derived from its messageId": {
			want: Envelope{MessageID: "m-1", ContextID: GenerateContextID("books", "m-1"), Encoding: LatestEncoding},
		},
		"a refinement inherits the context of its first target": {
			targets: Targets{Refined: []*Summary{{TaskID: "t-1", ContextID: "c-1"}, {TaskID: "t-2", ContextID: "c-2"}}},
			want:    Envelope{MessageID: "m-1", ContextID: "c-1", References: []string{"t-1", "t-2"}, Encoding: LatestEncoding},
		},
		"an attempt pins the context": {
			attempt: &Attempt{Number: 1, Context: new("pinned")},
			want:    Envelope{MessageID: "m-1", ContextID: "pinned", Encoding: 1},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			r := Read(newJob())
			r.Attempt = tc.attempt

			const agentChoosesContextIDs = false
			got := r.Envelope(tc.targets, agentChoosesContextIDs)

			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("envelope (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSessionOfAJobWithoutAContextIsDerivedFromItsMessageID(t *testing.T) {
	got := Read(newJob()).Session(Targets{})

	if want := GenerateSession("books", GenerateContextID("books", "m-1")); got != want {
		t.Errorf("the session is %s, want %s", got, want)
	}
}

func TestNamespaceMayUseOnlyItsOwnGeneratedContexts(t *testing.T) {
	for owner, want := range map[string]bool{"books": true, "payroll": false} {
		if got := MayUseContextID(newJob(), GenerateContextID(owner, "m-1")); got != want {
			t.Errorf("books may use a context of %s: %t, want %t", owner, got, want)
		}
	}
}

func TestOtherContextsOfARetriedJob(t *testing.T) {
	cases := map[string]struct {
		phase v1alpha1.Phase
		want  []string
	}{
		"a completed job has only used the earlier context": {
			phase: v1alpha1.PhaseCompleted,
			want:  []string{GenerateContextID("books", "m-1")},
		},
		"a failed job may have been retried again after a backup": {
			phase: v1alpha1.PhaseFailed,
			want:  []string{GenerateContextID("books", "m-1"), GenerateContextID("books", "m-1-retry-2")},
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			job := &Summary{Namespace: "books", MessageID: "m-1", SentMessageID: "m-1-retry-1", Phase: tc.phase}

			got, _ := job.OtherContexts()

			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("contexts (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSplitMessageID(t *testing.T) {
	tests := map[string]struct {
		sent             string
		wantID           string
		wantEarlierTasks int32
	}{
		"an id without a suffix has no earlier task": {sent: "m-71", wantID: "m-71"},
		"the suffix counts the earlier tasks":        {sent: "m-71-retry-12", wantID: "m-71", wantEarlierTasks: 12},
		"a suffix needs a number":                    {sent: "no-retry-today", wantID: "no-retry-today"},
		"only the last suffix counts":                {sent: "no-retry-today-retry-1", wantID: "no-retry-today", wantEarlierTasks: 1},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			id, earlierTasks := SplitMessageID(test.sent)

			if id != test.wantID {
				t.Errorf("the id is %q, want %q", id, test.wantID)
			}
			if earlierTasks != test.wantEarlierTasks {
				t.Errorf("the number of earlier tasks is %d, want %d", earlierTasks, test.wantEarlierTasks)
			}
		})
	}
}

func TestSharesMessageID(t *testing.T) {
	job := func(namespace, agentNamespace, id string) *v1alpha1.Delegation {
		d := newJob()
		d.Namespace = namespace
		d.Spec.AgentRef.Namespace = agentNamespace
		d.Spec.MessageID = id
		return d
	}

	cases := map[string]struct {
		a, b *v1alpha1.Delegation
		want bool
	}{
		"an id is the same at a local and at a shared agent": {
			a:    job("books", "", "m-1"),
			b:    job("books", "platform", "m-1"),
			want: true,
		},
		"an id that begins with its namespace is the same at a local and at a shared agent": {
			a:    job("books", "", "books/m-1"),
			b:    job("books", "platform", "books/m-1"),
			want: true,
		},
		"a prefix that the user writes is the same as one that the operator adds": {
			a:    job("books", "", "books/m-1"),
			b:    job("books", "platform", "m-1"),
			want: true,
		},
		"another namespace's name is part of the id": {
			a: job("books", "", "travel/m-1"),
			b: job("books", "", "m-1"),
		},
		"two tenants don't share an id": {
			a: job("books", "platform", "m-1"),
			b: job("travel", "platform", "m-1"),
		},
		"a tenant doesn't share an id with the agent's namespace": {
			a: job("books", "platform", "m-1"),
			b: job("platform", "", "m-1"),
		},
		"two namespaces share an id that both send": {
			a:    job("books", "platform", "m-1"),
			b:    job("travel", "", "books/m-1"),
			want: true,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if got := SharesMessageID(tc.a, tc.b); got != tc.want {
				t.Errorf("SharesMessageID = %t, want %t", got, tc.want)
			}

			if variants := MessageIDVariants(tc.a); tc.want && !slices.Contains(variants, MessageID(tc.b)) {
				t.Errorf("the variants are %q, want them to include %q", variants, MessageID(tc.b))
			}
		})
	}
}
