// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// A restore drops the owner of a ConfigMap, and gives the Delegation a new UID.
func TestRestoredConfigMapBelongsToItsDelegation(t *testing.T) {
	adopt := func(f *fixture, _ *v1alpha1.Delegation) {
		_, err := f.store().Adopt(f.Context(), client.ObjectKey{Namespace: f.namespace, Name: "d-artifacts"})
		f.must(err)
	}
	fetch := func(f *fixture, d *v1alpha1.Delegation) {
		f.write(d, new(returned(v1alpha1.TaskStateCompleted, "a", 200)), setPhase(v1alpha1.PhaseCompleted))
	}
	expire := func(f *fixture, d *v1alpha1.Delegation) {
		f.write(d, nil, func(status *v1alpha1.DelegationStatus) { status.Artifacts[0].Expired = true })
		f.must(f.store().DeleteExpired(f.Context(), d))
	}

	cases := map[string]struct {
		statusRestored bool
		// foreign is true if the operator didn't write the ConfigMap.
		foreign bool
		act     func(*fixture, *v1alpha1.Delegation)
		want    string
	}{
		"is adopted if the status names it": {
			statusRestored: true,
			act:            adopt,
			want:           "owned",
		},
		"isn't adopted without the status":              {act: adopt, want: "untouched"},
		"is used again if the same results are fetched": {act: fetch, want: "owned"},
		"expires before it is adopted": {
			statusRestored: true,
			act:            expire,
			want:           "deleted",
		},
		"isn't adopted if the operator didn't write it": {
			statusRestored: true,
			foreign:        true,
			act:            adopt,
			want:           "untouched",
		},
		"isn't used again if the operator didn't write it": {
			foreign: true,
			act:     fetch,
			want:    "untouched",
		},
		"isn't deleted at expiry if the operator didn't write": {
			statusRestored: true,
			foreign:        true,
			act:            expire,
			want:           "untouched",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			old := f.delegation("d")
			fetch(f, old)

			restored, err := f.store().getConfigMap(t.Context(), old, "d-artifacts")
			f.must(err)
			restored.OwnerReferences = nil
			if tc.foreign {
				restored.Annotations = nil
			}
			f.must(f.Update(t.Context(), restored))

			f.must(f.Delete(t.Context(), old))
			d := f.delegation("d")
			if tc.statusRestored {
				f.write(d, nil, func(status *v1alpha1.DelegationStatus) { *status = old.Status })
			}

			tc.act(f, d)

			current, err := f.store().getConfigMap(t.Context(), d, restored.Name)
			got := map[string]bool{
				"owned":     isOwned(current, d),
				"untouched": current.ResourceVersion == restored.ResourceVersion,
				"deleted":   apierrors.IsNotFound(err),
			}
			if !got[tc.want] {
				t.Errorf("the ConfigMap is %v; want it %s", got, tc.want)
			}
		})
	}
}
