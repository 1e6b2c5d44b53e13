// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"errors"
	"fmt"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// ErrExpired says that the operator has deleted the content, because its time to live was over.
var ErrExpired = errors.New("it has expired (spec.output.ttlSecondsAfterFinished)")

// DeleteExpired deletes the ConfigMaps of a finished Delegation's expired entries, and those that an earlier Prune has
// missed. d must have the stored status. The error is a conflict if d has changed, since a retry may use them again.
func (s *Store) DeleteExpired(ctx context.Context, d *v1alpha1.Delegation) error {
	var all, expired []v1alpha1.ArtifactStatus
	for _, e := range d.Status.ListAllArtifacts() {
		if all = append(all, *e); e.Expired {
			expired = append(expired, *e)
		}
	}
	unused := s.ListUnused(ctx, d, &d.Status, listConfigMaps(all...))
	for _, name := range listConfigMaps(expired...) {
		cm, err := getMetadata(ctx, s.APIReader, d, name) // the cache may lack a new ConfigMap
		if client.IgnoreNotFound(err) != nil {
			return err
		}
		if isOwned(cm, d) || isRestored(cm) {
			unused = append(unused, cm)
		}
	}
	if len(unused) == 0 {
		return nil
	}
	if _, err := s.getUnchanged(ctx, d); err != nil {
		return err
	}
	for _, cm := range unused {
		if err := s.deleteUnchanged(ctx, cm); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("deleting ConfigMap %s with expired results: %w", cm.GetName(), err)
		}
	}
	return nil
}
