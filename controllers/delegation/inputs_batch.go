// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file resolves valueFrom.resultsOf. The jobs that it names are the members of a batch.
//
// The cost has to stay proportional to the number of members. So a waiting message reads only the cache, is woken by
// only one member at a time, and reports no progress, which would take a write for each member.

const (
	// maxFailedNamesBytes limits the list of failed members in a condition.
	maxFailedNamesBytes = 256
	// maxAttachmentBytes is the room for all results besides the main ones. A message's bytes depend on it.
	maxAttachmentBytes = 4 << 20
)

// getFinishedMembers returns the members from the cache, which the caller must not modify. It returns an inputError
// until all of them have finished, and if too many have failed.
func (in *inputReader) getFinishedMembers(
	ctx context.Context, ref *v1alpha1.ResultsReference,
) ([]*v1alpha1.Delegation, error) {
	members := make([]*v1alpha1.Delegation, len(ref.Delegations))

	// Members are usually created in the list's order, so the last missing one gives the most stable report.
	for i, name := range slices.Backward(ref.Delegations) {
		member, err := cache.GetDelegation(ctx, in.client, in.delegation.Namespace, name,
			client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency)
		if err != nil {
			return nil, err
		}

		if member == nil || member.DeletionTimestamp != nil || member.UID == in.delegation.UID {
			in.awaitedMember.Store(new(name))
			return nil, in.checkCompleted(member, name)
		}
		members[i] = member
	}

	if member := youngestUnfinished(members); member != nil {
		in.awaitedMember.Store(new(member.Name))
		return nil, newInputError(v1alpha1.ReasonWaitingForDelegation, "waiting for its batch",
			"the job continues when all jobs in valueFrom.resultsOf have finished, unless too many lack a result")
	}

	var failed []string
	for _, member := range members {
		if member.Status.Phase != v1alpha1.PhaseCompleted {
			failed = append(failed, member.Name)
		}
	}

	return members, checkFailures(ref, failed)
}

// youngestUnfinished returns the member that is likely to finish last, or nil if all have finished.
func youngestUnfinished(members []*v1alpha1.Delegation) *v1alpha1.Delegation {
	var youngest *v1alpha1.Delegation
	for _, member := range members {
		isYounger := youngest == nil || !member.CreationTimestamp.Before(&youngest.CreationTimestamp)
		if isYounger && !record.IsFinished(member) {
			youngest = member
		}
	}

	return youngest
}

// checkFailures returns an inputError if more members have no result than the reference allows.
func checkFailures(ref *v1alpha1.ResultsReference, failed []string) error {
	if len(failed) <= int(ref.MaxFailed) {
		return nil
	}

	return newInputError(v1alpha1.ReasonDependencyFailed,
		fmt.Sprintf("no result from %d of %d jobs", len(failed), len(ref.Delegations)),
		"more jobs have failed or left no text than the %d that resultsOf.maxFailed allows: %s. "+
			"The message is sent only if enough of them still get a result",
		ref.MaxFailed, textutil.Abbreviate(strings.Join(failed, ", "), maxFailedNamesBytes))
}

// joinResults reads the results of each member. It requires checkSources.
func (in *inputReader) joinResults(ctx context.Context, ref *v1alpha1.ResultsReference) (message.Value, error) {
	var joined message.JoinedResults
	in.leftOut = []int{}

	for position, member := range in.members {
		if err := in.addMember(ctx, &joined, member); err != nil {
			return message.Value{}, err
		}
		if len(joined.Failed()) > len(in.leftOut) {
			in.leftOut = append(in.leftOut, position)
		}
	}

	if err := checkFailures(ref, joined.Failed()); err != nil {
		return message.Value{}, err
	}

	value := joined.Value(in.sentInputs...)
	in.resultBytes += int64(len(value.Content))
	if in.resultBytes > message.MaxBytes {
		return message.Value{}, newBatchTooLargeError(ref.Delegations[len(ref.Delegations)-1])
	}

	return value, nil
}

// addMember adds a finished member's results, or adds the member as failed.
func (in *inputReader) addMember(
	ctx context.Context, joined *message.JoinedResults, cached *v1alpha1.Delegation,
) error {
	if cached.Status.Phase != v1alpha1.PhaseCompleted {
		joined.AddFailed(cached.Name)
		return nil
	}

	member, err := cache.GetFull(ctx, in.apiReader, cached)
	if err != nil {
		return err
	}
	ref := &v1alpha1.ArtifactReference{Delegation: member.Name}

	// The receipt's job may have sent this result. Without it, the same inputs would seem to be different ones.
	if in.resumes && hasLostResult(&member.Status) {
		return explainLostResult(ref, "it is no longer stored")
	}

	entry := message.JoinableResult(&member.Status)
	if entry == nil {
		joined.AddFailed(member.Name)
		return nil
	}

	if in.resultBytes+int64(joined.ResultBytes())+entry.Size > message.MaxBytes {
		return newBatchTooLargeError(member.Name)
	}

	// A shared reader would keep the ConfigMaps of all members in memory.
	reader := results.NewReader(in.apiReader, in.bucket, member.Namespace)
	content, err := in.download(ctx, reader, *entry)
	if errors.Is(err, results.ErrChanged) {
		joined.AddFailed(member.Name)
		return nil
	}
	if err != nil {
		return explainResultError(ref, err)
	}

	var result message.JobResult
	result.NamedText = message.NamedText{Name: member.Name, Text: string(content), Redacted: entry.Redacted}
	result.Attachments, result.Omitted, err = in.readAttachments(ctx, reader, member)
	joined.Add(result)

	return err
}

// readAttachments returns a member's other texts and data, and the names of the results that it leaves out. Each member
// gets an equal share of the room, so that its part of the message doesn't depend on the others.
func (in *inputReader) readAttachments(
	ctx context.Context, reader *results.Reader, member *v1alpha1.Delegation,
) (attachments []message.NamedText, omitted []string, err error) {
	room := int64(maxAttachmentBytes / len(in.members))

	for _, entry := range member.Status.OtherResults() {
		if !message.IsStoredText(&entry) || entry.Size > room {
			omitted = append(omitted, entry.Name)
			continue
		}

		content, err := in.download(ctx, reader, entry)
		if errors.Is(err, results.ErrChanged) || !utf8.Valid(content) {
			omitted = append(omitted, entry.Name)
			continue
		}
		if err != nil {
			return nil, nil, explainResultError(&v1alpha1.ArtifactReference{Delegation: member.Name, Name: entry.Name}, err)
		}

		room -= entry.Size
		attachment := message.NamedText{Name: entry.Name, Text: string(content), Redacted: entry.Redacted}
		attachments = append(attachments, attachment)
	}

	if missing := member.Status.OmittedArtifacts; missing != nil && missing.Unlisted > 0 {
		omitted = append(omitted, "further results that weren't stored")
	}
	return attachments, omitted, nil
}

// sentInputs returns the digests of the inputs that a Delegation, or the job of its receipt, has already sent.
func (rc *reconciliation) sentInputs() []string {
	attempt := record.Read(rc.delegation).Attempt
	if receipt := rc.related.Receipt; attempt == nil && receipt != nil {
		journal, _ := record.JournalFromReceipt(receipt, rc.delegation, time.Time{}) // the decision reports an error
		attempt = journal.Attempt
	}

	if attempt == nil {
		return nil
	}
	return slices.Collect(maps.Values(attempt.Inputs))
}

// hasLostResult reports whether a completed job may once have had a main result that it lacks now.
func hasLostResult(status *v1alpha1.DelegationStatus) bool {
	if entry := status.FindArtifact(""); entry != nil {
		return entry.Expired || entry.Truncated
	}
	return status.OmittedArtifacts != nil || status.Reason() == v1alpha1.ReasonResultMissing
}

func newBatchTooLargeError(lastMember string) error {
	return fmt.Errorf("%w: the results in valueFrom.resultsOf exceed %d MiB at Delegation %s; "+
		"join them in smaller groups, and then join the results of those jobs",
		message.ErrTooLarge, message.MaxBytes>>20, lastMember)
}

// listWokenByJob returns a request for each Delegation under an index key that a change of the named job may concern.
func (r *Reconciler) listWokenByJob(ctx context.Context, namespace, index, key, job string) []reconcile.Request {
	dependents := r.listDelegations(ctx, namespace, index, key)

	return requestsFor(slices.DeleteFunc(dependents, func(d v1alpha1.Delegation) bool {
		return r.awaitsOtherMember(&d, job)
	}))
}

// awaitsOtherMember reports whether d's message has to wait for a member of its batch, whatever becomes of a job.
func (r *Reconciler) awaitsOtherMember(d *v1alpha1.Delegation, job string) bool {
	state := r.sharedState(client.ObjectKeyFromObject(d), d.UID)
	if state == nil {
		return false
	}

	awaited := state.awaitedMember.Load()
	if awaited == nil || *awaited == job {
		return false
	}

	// These jobs can also end the message.
	continuesJob := d.Spec.Continues != nil && d.Spec.Continues.Name == job
	return !continuesJob && !slices.Contains(d.Spec.Refines, v1alpha1.DelegationReference{Name: job})
}
