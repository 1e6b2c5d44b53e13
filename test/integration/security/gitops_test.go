// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"cmp"
	"context"
	"testing"

	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/retention"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// All requests come from a cluster administrator, as those of a GitOps tool often do.
func TestManifestsThatRepeatOrLoseWorkAreRefused(t *testing.T) {
	const (
		setID       = "set spec.messageId"
		setTTL      = "set spec.output.ttlSecondsAfterFinished"
		unforceArgo = "remove Force=true"
		unforceFlux = "remove kustomize.toolkit.fluxcd.io/force"
		keepHook    = "remove hook-succeeded"
	)
	var (
		argo        = labels.Set{"argocd.argoproj.io/tracking-id": "a"}
		argoHook    = labels.Merge(argo, labels.Set{"argocd.argoproj.io/hook": "PostSync"})
		argoForce   = labels.Set{"argocd.argoproj.io/sync-options": "Replace=true, Force=true"}
		flux        = labels.Set{"kustomize.toolkit.fluxcd.io/name": "a"}
		fluxHelm    = labels.Set{"helm.toolkit.fluxcd.io/name": "a"}
		fluxForce   = labels.Set{"kustomize.toolkit.fluxcd.io/force": "Enabled"}
		helm        = labels.Set{"meta.helm.sh/release-name": "a"}
		helmHook    = labels.Set{"helm.sh/hook": "post-install"}
		deletedHook = labels.Merge(helmHook, labels.Set{"helm.sh/hook-delete-policy": "before-hook-creation,hook-succeeded"})
	)

	s := cluster.Space(t)
	create := func(o client.Object, objectLabels, annotations labels.Set) error {
		o = o.DeepCopyObject().(client.Object)
		o.SetLabels(objectLabels)
		o.SetAnnotations(annotations)
		return tryCreate(t, s.Client, o)
	}

	job := s.Delegation("job").Build()
	withID := s.Delegation("job").MessageID("m").Build()
	withTTL := withID.DeepCopy()
	withTTL.Spec.TTLSecondsAfterFinished = new(int32(60))
	restored := withID.DeepCopy()
	restored.Spec.Attempted = true
	orphaning := job.DeepCopy()
	orphaning.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	reply := s.ReplyTo("reply", "job", harness.AnyDigest, "approve").Build()
	daily := s.Schedule("@daily", job)
	stored := s.Delegation("stored").MessageID("m").Build()
	stored.Labels = flux
	s.Create(stored)

	harness.Eventually(t, harness.Patience, "the policy to be in force", func(context.Context) (bool, string) {
		err := create(job, flux, nil)
		return err != nil, verdict(err)
	})

	requireOutcomes(t, map[string]outcome{
		"job of Argo CD":                   {create(job, nil, argo), setID},
		"job that Argo CD tracks by label": {tryCreate(t, client.WithFieldOwner(s.Client, "argocd-controller"), job), setID},
		"job of Flux":                      {create(job, flux, nil), setID},
		"job of a HelmRelease":             {create(job, fluxHelm, nil), setID},
		"job of Helm":                      {create(job, nil, helm), setID},
		"job with a messageId":             {create(withID, flux, nil), ""},
		"hook of Argo CD":                  {create(job, nil, argoHook), ""},
		"hook of a HelmRelease":            {create(job, fluxHelm, helmHook), ""},
		"reply of Flux":                    {create(reply, flux, nil), ""},
		"schedule of Flux":                 {create(daily, flux, nil), ""},

		"TTL":              {create(withTTL, nil, nil), ""},
		"TTL with Flux":    {create(withTTL, flux, nil), setTTL},
		"TTL with Argo CD": {create(withTTL, nil, argo), setTTL},
		"TTL of a hook":    {create(withTTL, nil, argoHook), ""},
		"TTL added later":  {tryPatch(t, s.Client, stored, `{"spec":{"ttlSecondsAfterFinished":60}}`), setTTL},

		"forced by Argo CD":           {create(withID, nil, argoForce), unforceArgo},
		"forced by Flux's annotation": {create(withID, nil, fluxForce), unforceFlux},
		"forced by Flux's label":      {create(withID, fluxForce, nil), unforceFlux},
		"forced schedule":             {create(daily, nil, argoForce), unforceArgo},
		"forced job from a backup":    {create(restored, nil, argoForce), ""},
		"run of a forced template":    {create(withID, labels.Set{v1alpha1.ScheduleLabel: "daily"}, argoForce), ""},

		"hook-succeeded":              {create(job, nil, deletedHook), keepHook},
		"hook-succeeded with Flux":    {create(job, fluxHelm, deletedHook), keepHook},
		"hook-succeeded with Argo CD": {create(job, nil, labels.Merge(argo, deletedHook)), ""},
		"hook-succeeded with Orphan":  {create(orphaning, nil, deletedHook), keepHook},
	})
}

// The policy refuses a TTL, and the cleanups keep a Delegation, for the same reason: a tool would create it again.
func TestAdmissionAndRetentionRecognizeTheSameTools(t *testing.T) {
	const refusal = "would create it again"

	s := cluster.Space(t)
	newJobWithTTL := func() *v1alpha1.Delegation {
		job := s.Delegation("job").MessageID("m").Build()
		job.Spec.TTLSecondsAfterFinished = new(int32(60))
		return job
	}
	s.AwaitRefusal(client.WithFieldOwner(s.Client, "argocd-controller"), newJobWithTTL(), refusal)

	tests := map[string]struct {
		labels       labels.Set
		annotations  labels.Set
		fieldManager string
		wantTool     string
	}{
		"no tool recreates a job without marks": {},
		"Argo CD tracks by annotation": {
			annotations: labels.Set{"argocd.argoproj.io/tracking-id": "books"},
			wantTool:    "Argo CD",
		},
		"Argo CD is recognized by its field manager": {
			fieldManager: "argocd-controller",
			wantTool:     "Argo CD",
		},
		"Flux tracks the objects of a Kustomization": {
			labels:   labels.Set{"kustomize.toolkit.fluxcd.io/name": "books"},
			wantTool: "Flux",
		},
		"Flux tracks the objects of a HelmRelease": {
			labels:      labels.Set{"helm.toolkit.fluxcd.io/name": "books"},
			annotations: labels.Set{"meta.helm.sh/release-name": "books"},
			wantTool:    "Flux",
		},
		"Helm tracks the objects of a release": {
			annotations: labels.Set{"meta.helm.sh/release-name": "books"},
			wantTool:    "Helm",
		},
		"the managed-by label of helm template isn't a release": {
			labels: labels.Set{"app.kubernetes.io/managed-by": "Helm"},
		},
		"an empty mark doesn't count": {
			annotations: labels.Set{"argocd.argoproj.io/tracking-id": ""},
		},
		"a hook of Argo CD is exempt": {
			annotations: labels.Set{"argocd.argoproj.io/tracking-id": "books", "argocd.argoproj.io/hook": "PostSync"},
		},
		"a hook of a HelmRelease is exempt": {
			labels:      labels.Set{"helm.toolkit.fluxcd.io/name": "books"},
			annotations: labels.Set{"helm.sh/hook": "post-install"},
		},
		"a hook of Helm is exempt": {
			annotations: labels.Set{"meta.helm.sh/release-name": "books", "helm.sh/hook": "post-install"},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			creator := client.WithFieldOwner(s.Client, cmp.Or(tt.fieldManager, "kubectl"))
			job := newJobWithTTL()
			job.Labels = tt.labels
			job.Annotations = tt.annotations

			admission := outcome{err: tryCreate(t, creator, job)}
			if tt.wantTool != "" {
				admission.refusal = refusal
			}
			requireOutcomes(t, map[string]outcome{"a job with a TTL": admission})

			// The API server adds the managedFields that retention reads.
			job.Spec.TTLSecondsAfterFinished = nil
			if err := creator.Create(t.Context(), job, client.DryRunAll); err != nil {
				t.Fatal(err)
			}
			if got := retention.RecreatedBy(job); got != tt.wantTool {
				t.Errorf("retention recognizes the tool %q; want %q", got, tt.wantTool)
			}
		})
	}
}
