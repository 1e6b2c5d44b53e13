// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// ListUnused returns the ConfigMaps of d that its status no longer references. They are left over from earlier tasks,
// earlier reconciles and outdated questions. old is the persisted status, and used is the result of Save.
//
// Call it before writing the status, because another manager may store new results after that write.
func (s *Store) ListUnused(
	ctx context.Context, d *v1alpha1.Delegation, old *v1alpha1.DelegationStatus, used []string,
) []client.Object {
	used = slices.Concat(used, questionConfigMaps(d))

	var unused []client.Object
	for _, name := range pruneCandidates(d, old) {
		cm, err := getMetadata(ctx, s.Client, d, name)
		if err != nil {
			// Most candidates don't exist, and pruning is best effort.
			continue
		}

		if isOwned(cm, d) && !slices.Contains(used, name) {
			unused = append(unused, cm)
		}
	}
	return unused
}

// pruneCandidates returns all names that an unused ConfigMap of d could have.
func pruneCandidates(d *v1alpha1.Delegation, old *v1alpha1.DelegationStatus) []string {
	var names []string
	if d.Status.Phase.Finished() || d.Status.Delivery.Retry != old.Delivery.Retry {
		names = configMapNames(d.Name, artifactsPurpose)
	}

	numbers := sets.New[int32]()
	for _, question := range slices.Concat(old.Questions, d.Status.Questions) {
		numbers.Insert(question.Number)
	}
	for number := range numbers {
		names = append(names, configMapNames(d.Name, questionPurpose(number))...)
	}

	return names
}

// Prune deletes the ConfigMaps returned by ListUnused, unless they have changed since. Call it after writing the
// status. Errors are ignored, because leftovers are garbage collected with the Delegation.
func (s *Store) Prune(ctx context.Context, unused []client.Object) {
	for _, cm := range unused {
		_ = s.deleteUnchanged(ctx, cm)
	}
}

func (s *Store) deleteUnchanged(ctx context.Context, cm client.Object) error {
	preconditions := client.Preconditions{
		UID:             new(cm.GetUID()),
		ResourceVersion: new(cm.GetResourceVersion()),
	}
	return s.Client.Delete(ctx, cm, preconditions, client.DisableReadYourWritesConsistency)
}
