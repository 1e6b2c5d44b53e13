// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"

	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
)

// checkSources returns an error unless the jobs, ConfigMaps and Secrets of all parts are ready. It precedes the first
// download of a result, or each change of one source would download the results before it again.
func (in *inputReader) checkSources(ctx context.Context) error {
	if in.sourcesChecked {
		return in.sourcesErr
	}
	in.sourcesChecked = true

	// The jobs come first, because their check needs only the cache.
	in.sourcesErr = in.checkJobs(ctx)
	if in.sourcesErr == nil {
		in.sourcesErr = in.checkKeys(ctx)
	}

	return in.sourcesErr
}

func (in *inputReader) checkJobs(ctx context.Context) error {
	for i, part := range in.delegation.Spec.Message.Parts {
		if err := in.checkJobsOf(ctx, ptr.Deref(part.ValueFrom, v1alpha1.ValueSource{})); err != nil {
			return message.NewPartError(i, err)
		}
	}

	return nil
}

func (in *inputReader) checkJobsOf(ctx context.Context, from v1alpha1.ValueSource) error {
	switch {
	case from.ResultsOf != nil:
		members, err := in.getFinishedMembers(ctx, from.ResultsOf)
		in.members = members
		return err
	case from.ArtifactRef != nil:
		job, err := in.getCompleted(ctx, from.ArtifactRef.Delegation)
		in.completed = append(in.completed, job)
		return err
	default:
		return nil
	}
}

// checkKeys reads the keys of ConfigMaps and Secrets, which then stay in memory for the message.
func (in *inputReader) checkKeys(ctx context.Context) error {
	size := 0

	for i, part := range in.delegation.Spec.Message.Parts {
		kind, ref := keyOf(part.ValueFrom)
		if ref == nil {
			continue
		}

		value, err := in.readKey(ctx, kind, ref)
		if err != nil {
			return message.NewPartError(i, err)
		}

		size += len(value.Content)
		if size > message.MaxBytes {
			return nil // building the message reports that, and reads no further key
		}
	}

	return nil
}
