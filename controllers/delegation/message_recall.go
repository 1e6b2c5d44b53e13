// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// A job that waits is reconciled many times, and most of those decisions ask for its message. They need only its
// digests or its problem, but building it may download hundreds of results. So the outcome of such a build is
// remembered for as long as its inputs stay the same.
//
// The request isn't remembered. A message is always built from its current inputs before it is sent, and then passes
// all gates again.

// rememberedBuild is the outcome of building a message that includes the results of other jobs.
type rememberedBuild struct {
	// fingerprint identifies what the message was built from.
	fingerprint string
	// message has no request.
	message builtMessage
	// failedReads are tried again, because restoring a ConfigMap or the bucket doesn't change the fingerprint.
	failedReads []failedRead
}

// failedRead is a result that couldn't be read, with the text of the error.
type failedRead struct {
	entry v1alpha1.ArtifactStatus
	cause string
}

// recallOrBuild returns the remembered message if it is still current, and otherwise builds it. A second call in one
// reconcile always builds it, because the decision then needs the request.
func (r *Reconciler) recallOrBuild(ctx context.Context, rc *reconciliation) (*builtMessage, error) {
	needsRequest := rc.hasCurrentMessage()
	rc.message = nil // free the previous message first

	inputs := r.newInputReader(rc)
	fingerprint, err := r.fingerprintInputs(ctx, rc, inputs)
	if err != nil {
		return nil, err
	}

	if last := rc.state.lastBuild; !needsRequest && last.isCurrent(ctx, fingerprint, inputs) {
		return new(last.message), nil
	}

	rc.state.lastBuild = nil
	built, err := r.assembleOrExplain(ctx, rc, inputs)
	if err != nil || fingerprint == "" {
		return built, err
	}

	remembered := *built
	remembered.request = nil
	remembered.recalled = true
	rc.state.lastBuild = &rememberedBuild{fingerprint: fingerprint, message: remembered, failedReads: inputs.failedReads}

	return built, nil
}

// isCurrent reports whether another build would have the same outcome. b may be nil.
func (b *rememberedBuild) isCurrent(ctx context.Context, fingerprint string, in *inputReader) bool {
	if b == nil || b.fingerprint != fingerprint {
		return false
	}

	return !slices.ContainsFunc(b.failedReads, func(failed failedRead) bool {
		_, err := results.NewReader(in.apiReader, in.bucket, in.delegation.Namespace).Read(ctx, failed.entry)
		return err == nil || err.Error() != failed.cause
	})
}

// buildInputs is all that the outcome of building a job's message depends on.
type buildInputs struct {
	Generation int64
	Envelope   record.Envelope
	Unsent     bool
	Resumes    bool
	Objects    map[string]auth.Object
	Redacted   []string
	// Outcomes stand for the results. Unlike a resourceVersion, they don't change if a user labels the jobs.
	Outcomes []string
}

// fingerprintInputs returns a digest of the buildInputs without reading a result. It returns "" for a reply, and if
// building the message would read no result.
func (r *Reconciler) fingerprintInputs(ctx context.Context, rc *reconciliation, in *inputReader) (string, error) {
	d := rc.delegation
	if d.Spec.Continues != nil || !slices.ContainsFunc(d.Spec.Message.Parts, includesResults) {
		return "", nil
	}

	ready := in.checkSources(ctx) == nil // the build reports the error
	if !ready {
		return "", nil
	}

	secrets, err := r.loadSecrets(ctx, rc)
	if err != nil {
		return "", err
	}

	inputs := buildInputs{
		Generation: d.Generation,
		Envelope:   rc.envelope(),
		Unsent:     record.Read(d).IsUnsent(),
		Resumes:    in.resumes,
		Objects:    in.objects,
		Redacted:   slices.Sorted(slices.Values(secrets)),
	}
	for _, job := range slices.Concat(in.members, in.completed) {
		inputs.Outcomes = append(inputs.Outcomes, describeOutcome(job))
	}

	hash := sha256.New()
	if err := json.NewEncoder(hash).Encode(inputs); err != nil {
		return "", err
	}

	return string(hash.Sum(nil)), nil
}

func includesResults(part v1alpha1.Part) bool {
	return len(part.ValueFrom.Delegations()) > 0
}

// describeOutcome returns a text that changes whenever a finished job ends in another way.
func describeOutcome(job *v1alpha1.Delegation) string {
	summary := record.Summarize(job)
	return fmt.Sprintln(summary.UID, summary.Phase, summary.TaskID, summary.Completed.Unix(), job.Status.Reason())
}
