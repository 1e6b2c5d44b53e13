// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Applying an unchanged manifest writes nothing, by either way to apply, while the task runs and when it is done: the
// operator's status is no drift, and neither are the ids that it added to the spec.
func TestApplyingAgainIsNoWrite(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		taskDuration string
		phase        v1alpha1.Phase
		messageID    string
		// wantOperatorFields are the fields of the spec that the operator writes.
		wantOperatorFields []string
	}{
		"a running job has no drift": {
			taskDuration:       "10m",
			phase:              v1alpha1.PhaseSubmitted,
			messageID:          "m-71",
			wantOperatorFields: []string{"f:attempted"},
		},
		"a completed job has no drift": {
			taskDuration:       "0s",
			phase:              v1alpha1.PhaseCompleted,
			messageID:          "m-71",
			wantOperatorFields: []string{"f:attempted"},
		},
		"a generated messageId is no drift": {
			taskDuration:       "0s",
			phase:              v1alpha1.PhaseCompleted,
			wantOperatorFields: []string{"f:attempted", "f:messageId"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, "--delay="+tc.taskDuration)
			s.StartManager()
			git := newRepository(t)
			job := s.Reconciliation("d").MessageID(tc.messageID).DeliveryDeadline(24 * time.Hour)
			git.commit(s.RemoteAgent(agent.URL).AttemptTimeout(time.Minute).Build(), job.Build())
			git.apply(s)
			d := s.AwaitPhase("d", tc.phase)

			git.apply(s)
			git.apply(s)

			out, err := s.TryKubectl("diff", "--server-side", "-f", git.dir)
			if err != nil {
				t.Errorf("kubectl diff reports drift: %v\n%s", err, out)
			}
			requireUnchanged(t, s, d)
			if got := specFields(t, d, "kubectl"); !slices.Equal(got, tc.wantOperatorFields) {
				t.Errorf("others than Git own %q of the spec; want %q", got, tc.wantOperatorFields)
			}
			agent.Require(d.Spec.MessageID, 1, 1)
		})
	}

	t.Run("a client-side apply changes nothing", func(t *testing.T) {
		t.Parallel()
		s := cluster.Space(t)
		agent := harness.StartAgent(t)
		s.StartManager()
		git := newRepository(t)
		git.commit(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-71").Build())
		s.Kubectl("apply", "-f", git.dir)
		s.AwaitPhase("d", v1alpha1.PhaseCompleted)

		out := s.Kubectl("apply", "-f", git.dir)

		if strings.Count(out, "unchanged") != 2 {
			t.Errorf("kubectl apply printed:\n%s\nwant both objects unchanged", out)
		}
	})
}

// A refusal explains what would go wrong, and loses nothing. The subtests share one job whose message was sent.
func TestAChangedManifestIsRefused(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	s.StartManager()
	git := newRepository(t)
	job := s.Reconciliation("d").MessageID("m-71").Build()
	git.commit(s.RemoteAgent(agent.URL).Build(), job)
	git.apply(s)
	sent := s.AwaitPhase("d", v1alpha1.PhaseSubmitted)

	t.Run("the message can't change", func(t *testing.T) {
		s := s.In(t)
		git.commit(s.Reconciliation("d").MessageID("m-71").Text("and October").Build())

		requireRefusal(t, s, "a new Delegation may repeat the work", "apply", "--server-side", "-f", git.dir)
		requireUnchanged(t, s, sent)
	})

	// Argo CD's Replace=true sends the manifest as the whole object, without what the operator added.
	t.Run("the object can't be replaced", func(t *testing.T) {
		s := s.In(t)
		git.commit(job)

		requireRefusal(t, s, "would lose the journal", "replace", "-f", git.path(job))
		requireUnchanged(t, s, sent)
	})

	t.Run("a cancel can't be undone", func(t *testing.T) {
		s := s.In(t)
		patchSpec(`{"cancel":true}`)(s)

		patch := fmt.Sprintf(`{"apiVersion":%q,"kind":"Delegation","metadata":{"name":"d"},"spec":{"cancel":false}}`, v1alpha1.GroupVersion)
		requireRefusal(t, s, "cancel can't be undone", "patch", "delegation", "d", "--type=merge", "-p", patch)
	})

	agent.Require("m-71", 1, 1)
}

// A commit that is reverted, and the revert reverted: the old messageId names the old message, and finds the task that the
// prune has canceled. Repeating the work takes a new messageId.
func TestARevertedRevert(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"deduplication": {"--history=false"}, "history": {"--dedup=false"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, append(flags, "--delay=10m")...)
			s.StartManager()
			git := newRepository(t)
			manifest := s.Reconciliation("d").MessageID("m-71").Build()
			git.commit(s.RemoteAgent(agent.URL).Build(), manifest)
			git.apply(s)
			d := s.AwaitPhase("d", v1alpha1.PhaseSubmitted)

			s.Kubectl("delete", "--wait=false", "-f", git.path(manifest))
			s.AwaitGone(d)
			before := tasks(agent)
			git.apply(s)

			again := s.AwaitReason("d", v1alpha1.ReasonCanceledByDeletion)
			if again.Status.TaskID != d.Status.TaskID {
				t.Errorf("found task %q; want %q", again.Status.TaskID, d.Status.TaskID)
			}
			requireTasks(t, agent, before)

			git.commit(s.Reconciliation("d-2").MessageID("m-71b").Build())
			git.apply(s)
			s.AwaitPhase("d-2", v1alpha1.PhaseSubmitted)
			agent.Require("m-71b", 1, 1)
		})
	}
}

// The order in which manifests come does not matter: each waits for what it names.
func TestOrderDoesNotMatter(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	s.StartManager()

	// Each object comes before the one that it names.
	objects := conversation(s)
	slices.Reverse(objects)
	objects = append(objects, s.RemoteAgent(agent.URL).Build())
	for i, o := range objects {
		git := newRepository(t)
		git.commit(o)
		git.apply(s)
		if i < len(objects)-1 {
			// It was seen, and waits.
			s.Await(o.GetName(), "to be Pending", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhasePending })
		}
	}
	s.Create(approval(s))

	for _, name := range []string{"reconcile", "approve", "revise"} {
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	agent.Require("m-71", 1, 1)
	agent.Require("m-72", 1, 0) // a reply starts no task
	agent.Require("m-73", 1, 1)
}

// specFields returns which fields of the spec belong to others than one manager.
func specFields(t *testing.T, d *v1alpha1.Delegation, except string) []string {
	t.Helper()
	fields := map[string]bool{}
	for _, entry := range d.ManagedFields {
		if entry.Manager == except || entry.Subresource != "" {
			continue
		}

		var owned struct {
			Spec map[string]any `json:"f:spec"`
		}
		if err := json.Unmarshal(entry.FieldsV1.GetRawBytes(), &owned); err != nil {
			t.Fatal(err)
		}
		for name := range owned.Spec {
			fields[name] = true
		}
	}
	return slices.Sorted(maps.Keys(fields))
}

func requireRefusal(t *testing.T, s *harness.Space, want string, args ...string) {
	t.Helper()
	out, err := s.TryKubectl(args...)
	if err == nil || !strings.Contains(out, want) {
		t.Errorf("kubectl %q: %v: %s; want a refusal with %q", args, err, out, want)
	}
}

func requireUnchanged(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	if now := s.Get(d.Name); now.ResourceVersion != d.ResourceVersion {
		t.Errorf("resourceVersion = %s; want %s as before: %s", now.ResourceVersion, d.ResourceVersion, harness.Describe(now))
	}
}
