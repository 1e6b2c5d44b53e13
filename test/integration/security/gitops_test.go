// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"cmp"
	"context"
	"encoding/json"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/retention"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// All requests come from a cluster administrator, as those of a GitOps tool often do.
func TestManifestsThatRepeatOrLoseWorkAreRefused(t *testing.T) {
	const (
		setID       = "set spec.messageId"
		setNotAfter = "set spec.notAfter"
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
	withID := s.Delegation("job").MessageID("m").With(dated).Build()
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
			"allows a job with both fields":              allowed(create(withID, flux, nil)),
			"refuses a job of kapp":                      refused(create(job, labels.Set{"kapp.k14s.io/app": "a"}, nil), setID),
			"allows a reply of Flux":                     allowed(create(reply, flux, nil)),
			"allows a schedule of Flux":                  allowed(create(daily, flux, nil)),
		})
	})

	t.Run("a hook needs a messageId, unless it is safe to repeat", func(t *testing.T) {
		const versionID = "set a spec.messageId that changes with each version"
		repeatable := job.DeepCopy()
		repeatable.Spec.SafeToRepeat = true

		checkOutcomes(t, map[string]outcome{
			"refuses a hook of Argo CD":            refused(create(job, nil, argoHook), versionID),
			"refuses a hook of a HelmRelease":      refused(create(job, fluxHelm, helmHook), versionID),
			"allows a hook with a messageId":       allowed(create(withID, nil, argoHook)),
			"allows a hook that is safe to repeat": allowed(create(repeatable, nil, helmHook)),
			"refuses any hook of helm test":        refused(create(withID, nil, labels.Set{"helm.sh/hook": "test"}), "helm test doesn't wait"),
		})
	})

	t.Run("a job that a tool would create again needs a notAfter", func(t *testing.T) {
		undated := s.Delegation("job").MessageID("m").Build()

		earlier := s.Delegation("earlier").MessageID("m").Build()
		s.In(t).Create(earlier)
		s.Kubectl("label", "delegation", "earlier", "kustomize.toolkit.fluxcd.io/name=a")

		checkOutcomes(t, map[string]outcome{
			"refuses a job of Argo CD":            refused(create(undated, nil, argo), setNotAfter),
			"refuses a job of Flux":               refused(create(undated, flux, nil), setNotAfter),
			"refuses a job of Helm":               refused(create(undated, nil, helm), setNotAfter),
			"allows a job without a tool":         allowed(create(undated, nil, nil)),
			"allows a hook":                       allowed(create(undated, nil, argoHook)),
			"allows a run of a schedule":          allowed(create(undated, labels.Set{v1alpha1.ScheduleLabel: "daily"}, argo)),
			"allows an update of an existing job": allowed(tryPatch(t, s.Client, earlier, `{"spec":{"cancel":true}}`)),
			"allows adding it to an existing job": allowed(tryPatch(t, s.Client, earlier, `{"spec":{"notAfter":"2020-01-01T00:00:00Z"}}`)),
		})
	})

	t.Run("a job that a tool would create again has no TTL", func(t *testing.T) {
		withTTL := withID.DeepCopy()
		withTTL.Spec.TTLSecondsAfterFinished = new(int32(60))

		stored := s.Delegation("stored").MessageID("m").With(dated).Build()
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
		orphaned := s.Delegation("job").MessageID("m").With(orphaning).Build()

		checkOutcomes(t, map[string]outcome{
			"refuses it with Helm":   refused(create(withID, nil, deletedHook), keepHook),
			"refuses it with Flux":   refused(create(withID, fluxHelm, deletedHook), keepHook),
			"refuses it with Orphan": refused(create(orphaned, nil, deletedHook), keepHook),
			"allows it with Argo CD": allowed(create(withID, nil, labels.Merge(argo, deletedHook))),
		})
	})
}

// The policy refuses a TTL, and the cleanups keep a Delegation, for the same reason: a tool would create it again.
func TestAdmissionAndRetentionRecognizeTheSameTools(t *testing.T) {
	const refusal = "would create it again"

	s := cluster.Space(t)
	newJobWithTTL := func() *v1alpha1.Delegation {
		job := s.Delegation("job").MessageID("m").With(dated).Build()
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
		"kapp tracks by label": {
			labels:   labels.Set{"kapp.k14s.io/app": "1"},
			wantTool: "kapp",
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

func TestServerSideApplyOfAProgramTracksAJob(t *testing.T) {
	const refusal = "set spec.notAfter"

	s := cluster.Space(t)
	s.AwaitRefusal(client.WithFieldOwner(s.Client, "argocd-controller"), s.Delegation("job").MessageID("m").Build(), refusal)

	tests := map[string]struct {
		fieldManager string
		annotations  labels.Set
		wantTool     string
	}{
		"kubectl is a user":                {fieldManager: "kubectl"},
		"any other program tracks the job": {fieldManager: "Terraform", wantTool: "Terraform"},
		"Helm runs a hook":                 {fieldManager: "helm", annotations: labels.Set{"helm.sh/hook": "post-install"}},
		"another program doesn't run a hook": {
			fieldManager: "configsync.gke.io",
			annotations:  labels.Set{"helm.sh/hook": "post-install"},
			wantTool:     "configsync.gke.io",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			apply := func(job *v1alpha1.Delegation) error {
				job.Annotations = tt.annotations
				manifest, err := json.Marshal(job)
				if err != nil {
					return err
				}

				patch := client.RawPatch(types.ApplyPatchType, manifest)
				return s.Client.Patch(t.Context(), job, patch, client.FieldOwner(tt.fieldManager), client.DryRunAll)
			}

			admission := outcome{err: apply(s.Delegation("job").MessageID("m").Build())}
			if tt.wantTool != "" {
				admission.wantRefusal = refusal
			}
			admission.check(t)

			job := s.Delegation("job").MessageID("m").With(dated).Build()
			allowed(apply(job)).check(t)
			assert.Same(t, "the tool that retention recognizes", retention.RecreatedBy(job), tt.wantTool)
		})
	}
}

func TestPulumiTracksAJobWithoutServerSideApply(t *testing.T) {
	const pulumi = "pulumi-kubernetes"

	s := cluster.Space(t)
	s.AwaitRefusal(client.WithFieldOwner(s.Client, pulumi), s.Delegation("job").MessageID("m").Build(), "set spec.notAfter")

	job := s.Delegation("job").MessageID("m").With(dated).Build()
	allowed(s.Client.Create(t.Context(), job, client.FieldOwner(pulumi), client.DryRunAll)).check(t)
	assert.Same(t, "the tool that retention recognizes", retention.RecreatedBy(job), pulumi)
}

// The policy admits a restored job without notAfter, so the manager has to know that it may have been sent.
func TestAdmissionAndTheManagerRecognizeTheSameRestores(t *testing.T) {
	const refusal = "set spec.notAfter"

	s := cluster.Space(t)
	newTrackedJob := func() *v1alpha1.Delegation {
		job := s.Delegation("job").MessageID("m").Build()
		job.Labels = labels.Set{"kustomize.toolkit.fluxcd.io/name": "books"}
		return job
	}
	s.AwaitRefusal(s.Client, newTrackedJob(), refusal)

	tests := map[string]struct {
		labels       labels.Set
		fieldManager string
	}{
		"Velero adds a label":                        {fieldManager: "velero", labels: labels.Set{"velero.io/restore-name": "r"}},
		"the documented restore has a field manager": {fieldManager: "restore"},
		"kubectl create copies the mark of a tool":   {fieldManager: "kubectl-create"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			job := newTrackedJob()
			job.Labels = labels.Merge(job.Labels, tt.labels)

			err := client.WithFieldOwner(s.Client, tt.fieldManager).Create(t.Context(), job, client.DryRunAll)

			allowed(err).check(t)
			if !retention.IsRestored(job) {
				t.Error("the job doesn't count as restored; want it to")
			}
		})
	}

	t.Run("a job from kubectl create that a tool adopts later isn't restored", func(t *testing.T) {
		job := s.Delegation("adopted").MessageID("m").Build()
		allowed(client.WithFieldOwner(s.Client, "kubectl-create").Create(t.Context(), job)).check(t)

		s.Kubectl("label", "delegation", "adopted", "kustomize.toolkit.fluxcd.io/name=books")

		if retention.IsRestored(s.Get("adopted")) {
			t.Error("the job counts as restored; want it not to")
		}
	})
}

// dated sets the notAfter that a tracked job needs.
func dated(spec *v1alpha1.DelegationSpec) {
	spec.NotAfter = new(metav1.NewTime(time.Now().Add(time.Hour)))
}
