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

// ErrExpired is returned for content that the operator has deleted because its TTL expired.
var ErrExpired = errors.New("it has expired (spec.output.ttlSecondsAfterFinished)")

// DeleteExpired deletes the ConfigMaps of a finished Delegation's expired entries, along with any that Prune missed.
// The status of d must already be persisted. It returns a conflict error if d has changed, because a retry may be
// reusing the ConfigMaps.
func (s *Store) DeleteExpired(ctx context.Context, d *v1alpha1.Delegation) error {
	configMaps, err := s.listExpired(ctx, d)
	if err != nil {
		return err
	}
	if len(configMaps) == 0 {
		return nil
	}

	if _, err := s.getUnchanged(ctx, d); err != nil {
		return err
	}

	for _, cm := range configMaps {
		if err := s.deleteUnchanged(ctx, cm); client.IgnoreNotFound(err) != nil {
			return fmt.Errorf("deleting ConfigMap %s with expired results: %w", cm.GetName(), err)
		}
	}
	return nil
}

// listExpired returns the ConfigMaps of d that are unused or hold expired content.
func (s *Store) listExpired(ctx context.Context, d *v1alpha1.Delegation) ([]client.Object, error) {
	var all, expired []v1alpha1.ArtifactStatus
	for _, entry := range d.Status.AllArtifacts() {
		all = append(all, *entry)
		if entry.Expired {
			expired = append(expired, *entry)
		}
	}

	configMaps := s.ListUnused(ctx, d, &d.Status, referencedConfigMaps(all...))
	for _, name := range referencedConfigMaps(expired...) {
		// Bypass the cache, which may not have a new ConfigMap yet.
		cm, err := getMetadata(ctx, s.APIReader, d, name)
		if client.IgnoreNotFound(err) != nil {
			return nil, err
		}

		if isOwned(cm, d) || isRestored(cm) {
			configMaps = append(configMaps, cm)
		}
	}
	return configMaps, nil
}
