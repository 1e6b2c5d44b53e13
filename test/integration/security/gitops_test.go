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
	daily := s.Schedule("@daily", job)
	harness.Eventually(t, harness.Patience, "the policy to be in force", func(context.Context) (bool, string) {
		err := create(job, flux, nil)
		return err != nil, verdict(err)
	})

	t.Run("a job that a tool would create again needs a messageId", func(t *testing.T) {
		reply := s.ReplyTo("reply", "job", harness.AnyDigest, "approve").Build()
		argoController := client.WithFieldOwner(s.Client, "argocd-controller")

		checkOutcomes(t, map[string]outcome{
			"refuses a job of Argo CD":                   refused(create(job, nil, argo), setID),
			"refuses a job that Argo CD tracks by label": refused(tryCreate(t, argoController, job), setID),
			"refuses a job of Flux":                      refused(create(job, flux, nil), setID),
			"refuses a job of a HelmRelease":             refused(create(job, fluxHelm, nil), setID),
			"refuses a job of Helm":                      refused(create(job, nil, helm), setID),
			"names notAfter in the refusal":              refused(create(job, flux, nil), "spec.notAfter"),
			"allows a job with a messageId":              allowed(create(withID, flux, nil)),
			"allows a hook of Argo CD":                   allowed(create(job, nil, argoHook)),
			"allows a hook of a HelmRelease":             allowed(create(job, fluxHelm, helmHook)),
			"allows a reply of Flux":                     allowed(create(reply, flux, nil)),
			"allows a schedule of Flux":                  allowed(create(daily, flux, nil)),
		})
	})

	t.Run("a job that a tool would create again has no TTL", func(t *testing.T) {
		withTTL := withID.DeepCopy()
		withTTL.Spec.TTLSecondsAfterFinished = new(int32(60))

		stored := s.Delegation("stored").MessageID("m").Build()
		stored.Labels = flux
		s.In(t).Create(stored)

		checkOutcomes(t, map[string]outcome{
			"allows a TTL without a tool": allowed(create(withTTL, nil, nil)),
			"allows a TTL on a hook":      allowed(create(withTTL, nil, argoHook)),
			"refuses a TTL with Flux":     refused(create(withTTL, flux, nil), setTTL),
			"refuses a TTL with Argo CD":  refused(create(withTTL, nil, argo), setTTL),
			"refuses a TTL added later":   refused(tryPatch(t, s.Client, stored, `{"spec":{"ttlSecondsAfterFinished":60}}`), setTTL),
		})
	})

	t.Run("a tool may not replace an object by force", func(t *testing.T) {
		restored := withID.DeepCopy()
		restored.Spec.Attempted = true

		checkOutcomes(t, map[string]outcome{
			"refuses Argo CD's option":          refused(create(withID, nil, argoForce), unforceArgo),
			"refuses Flux's annotation":         refused(create(withID, nil, fluxForce), unforceFlux),
			"refuses Flux's label":              refused(create(withID, fluxForce, nil), unforceFlux),
			"refuses a forced schedule":         refused(create(daily, nil, argoForce), unforceArgo),
			"allows a forced job from a backup": allowed(create(restored, nil, argoForce)),
			"allows a run of a forced template": allowed(create(withID, labels.Set{v1alpha1.ScheduleLabel: "daily"}, argoForce)),
		})
	})

	t.Run("Helm may not delete a hook with hook-succeeded", func(t *testing.T) {
		orphaned := s.Delegation("job").With(orphaning).Build()

		checkOutcomes(t, map[string]outcome{
			"refuses it with Helm":   refused(create(job, nil, deletedHook), keepHook),
			"refuses it with Flux":   refused(create(job, fluxHelm, deletedHook), keepHook),
			"refuses it with Orphan": refused(create(orphaned, nil, deletedHook), keepHook),
			"allows it with Argo CD": allowed(create(job, nil, labels.Merge(argo, deletedHook))),
		})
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
				admission.wantRefusal = refusal
			}
			admission.check(t)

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
