// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

// hideResultLikeSources gives a job without --store the store Bucket if it reads a job with that store. Otherwise the
// job would stall, as it does if a source is created later or isn't read for --dry-run=client.
func (d *draft) hideResultLikeSources(ctx context.Context) error {
	if d.Spec.Output.Store != "" || d.Spec.Continues != nil {
		return nil
	}

	for _, part := range d.Spec.Message.Parts {
		if part.ValueFrom == nil || part.ValueFrom.ArtifactRef == nil || d.dryRun == "client" {
			continue
		}

		source, err := compose.Find(ctx, d.client, d.namespace, part.ValueFrom.ArtifactRef.Delegation)
		if err != nil {
			return fmt.Errorf("--from-artifact: %w", err)
		}
		if source != nil && source.Spec.Output.Store == v1alpha1.OutputBucket {
			d.readsBucket = true
		}
	}

	if d.readsBucket {
		d.Spec.Output.Store = v1alpha1.OutputBucket
		d.note("note: the job gets the store Bucket, like a job whose result it reads. To change that, use --store.")
	}
	return nil
}

// warnIfResultIsReadable warns if a message comes from a Secret, but its job stores the result where the view role can
// read it. sent is the job itself, or a reply to it.
func (d *draft) warnIfResultIsReadable(sent, job *v1alpha1.Delegation) {
	store := job.Spec.Output.Store
	isReadable := store != v1alpha1.OutputBucket && store != v1alpha1.OutputNone
	// An agent uses credentials, but doesn't repeat them in its result.
	suppliesCredentials := job.Status.Phase == v1alpha1.PhaseAuthRequired
	if !isReadable || suppliesCredentials || !slices.ContainsFunc(sent.Spec.Message.Parts, isFromSecret) {
		return
	}

	setting := "spec.output.store set to Bucket or None"
	if d.acceptsStoreFlag(sent) {
		setting = "--store Bucket or --store None"
	}
	d.note("warning: the message comes from a Secret, but anyone who can view %s can read its result. "+
		"To hide a result, create the job with %s. With None, an approval form needs a handwritten reply.",
		job.Name, setting)
}

// acceptsStoreFlag is false for refine and reply, and for create with --from or --from-schedule.
func (d *draft) acceptsStoreFlag(sent *v1alpha1.Delegation) bool {
	isFollowUp := sent.Spec.Continues != nil || len(sent.Spec.Refines) > 0
	return !isFollowUp && d.from == "" && d.schedule == ""
}

func isFromSecret(part v1alpha1.Part) bool {
	return part.ValueFrom != nil && part.ValueFrom.SecretKeyRef != nil
}
