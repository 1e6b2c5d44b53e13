// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var (
	teamLabels = labels.Set{"team": "books", "tier": "owner"}
	// syncedLabels are those of an object that GitOps tools have applied.
	syncedLabels = labels.Merge(teamLabels, labels.Set{
		"app.kubernetes.io/instance":       "books",
		"kustomize.toolkit.fluxcd.io/name": "books",
		"applyset.kubernetes.io/part-of":   "books",
	})
)

func TestRunAndItsResultsInheritTheLabelsOfTheSchedule(t *testing.T) {
	t.Parallel()
	s := startSpaceThatRequiresTeamLabel(t)
	url := harness.StartScriptedAgent(t, harness.Switches{NoList: true}).URL
	cron, firingTime := harness.OnceSoon()
	schedule := s.Schedule(cron, s.Script("s", "now size=1000000").Build())
	schedule.Labels = syncedLabels
	schedule.Spec.Template.Metadata.Labels = labels.Set{"tier": "template"}

	s.Create(s.RemoteAgent(url).Endpoint(url).Build(), schedule)
	s.AwaitSchedule("s", "to have had its run", begun(firingTime))

	runName, _ := runOf(schedule, firingTime)
	run := s.AwaitPhase(runName, v1alpha1.PhaseCompleted)
	requireLabels(t, run, labels.Set{"team": "books", "tier": "template", v1alpha1.ScheduleLabel: "s"})
	if omitted := run.Status.OmittedArtifacts; omitted != nil {
		t.Fatalf("artifacts were omitted: %s; want all stored", omitted.Message)
	}

	for _, name := range []string{runName + "-artifacts", runName + "-artifacts-2"} {
		results := &corev1.ConfigMap{}
		if err := s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: name}, results); err != nil {
			t.Fatal(err)
		}
		requireLabels(t, results, labels.Set{"team": "books", "tier": "template"})
	}
}

func TestReplyAndRefinementInheritTheLabelsOfTheJob(t *testing.T) {
	t.Parallel()
	s := startSpaceThatRequiresTeamLabel(t)
	url := harness.StartScriptedAgent(t, harness.Switches{Script: "now ask=100?|200?", NoList: true}).URL
	s.Create(s.RemoteAgent(url).Endpoint(url).Build())
	requirePluginSucceeds(t, s,
		"create", "d", "--agent", harness.AgentName, "--text", "Pay", "--message-id", "m", "--not-after", "1h",
		"--label", syncedLabels.String())
	s.AwaitQuestion("d", 1)

	requirePluginSucceeds(t, s, "reply", "d", "approve")

	s.Await("d", "to ask again", asksAgain)
	requireLabels(t, s.Get("d-reply-1"), teamLabels)

	requirePluginSucceeds(t, s, "refine", "d", "Again", "--label", "tier=flag")

	requireLabels(t, s.Get("d-refine-1"), labels.Set{"team": "books", "tier": "flag"})
}

// startSpaceThatRequiresTeamLabel returns a namespace in which every Delegation and ConfigMap needs the team label.
func startSpaceThatRequiresTeamLabel(t *testing.T) *harness.Space {
	t.Helper()
	s := cluster.Space(t)
	enforcePolicy(t, s, "has(object.metadata.labels) && 'team' in object.metadata.labels", "configmaps", "delegations")
	s.StartManager()
	return s
}

func requireLabels(t *testing.T, object client.Object, want labels.Set) {
	t.Helper()
	if !maps.Equal(object.GetLabels(), want) {
		t.Errorf("%s has the labels %v; want %v", object.GetName(), object.GetLabels(), want)
	}
}
