// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package retry decides when a Delegation, the original, is run again. Each further try is a Delegation with a
// messageId of its own. The package does no I/O and reads no clock.
//
// Only the operator numbers tries. It records a try in the original's status, creates it, and records that it exists.
// People request a number in an annotation, so concurrent requests make one try.
//
// A parameter named latest is the Delegation named NameTry(original.Name, original.Status.Retries); nil if there is
// none. Only BuildTry needs more than the cache's stripped copy.
package retry

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// maxMessageID is the CRD's limit for spec.messageId.
const maxMessageID = 200

// Step is what to do next for an original. At most one field is set.
type Step struct {
	// Record has the number of a new try recorded.
	Record bool
	// Create has the recorded try created.
	Create bool
	// Adopt has the original made the owner of the latest try.
	Adopt bool
	// Finish is the time to record as the end of the tries.
	Finish *metav1.Time
	// Reopen has that time removed, because spec.retry was edited and allows another try.
	Reopen bool
	// Wait is the rest of the backoff.
	Wait time.Duration
}

// Decide returns the next step.
func Decide(now time.Time, original, latest *v1alpha1.Delegation) Step {
	due, isPlanned := planRetry(original, latest)
	switch recorded := original.Status.LatestTry; {
	case !CanRetry(original):
		return Step{}
	case IsCreating(original):
		return Step{Create: true}
	case hasLostOwner(original, latest):
		return Step{Adopt: true}
	case latest != nil && !outbox.IsSettled(&latest.Status):
		return Step{}
	case IsRequested(original), isPlanned && !now.Before(due) && !IsSuspended(original, latest):
		return Step{Record: true}
	case isPlanned && !IsActive(original):
		return Step{Reopen: true}
	case isPlanned:
		return Step{Wait: max(due.Sub(now), 0)}
	case recorded == nil || recorded.CompletionTime != nil:
		return Step{}
	case latest == nil:
		return Step{Finish: &metav1.Time{Time: now}}
	}
	return Step{Finish: cmp.Or(latest.Status.CompletionTime, &metav1.Time{Time: now})}
}

// hasLostOwner reports whether a restore removed the owner of the latest try. Only the owner learns of a try's end.
// A generated messageId begins with the original's earlier UID, so only its end is compared.
func hasLostOwner(original, latest *v1alpha1.Delegation) bool {
	n := original.Status.Retries
	return n > 0 && latest != nil && metav1.GetControllerOfNoCopy(latest) == nil &&
		latest.AgentKey() == original.AgentKey() && strings.HasSuffix(latest.Spec.MessageID, addSuffix("", n, maxMessageID))
}

// planRetry returns when spec.retry starts the next try; false if it starts none.
func planRetry(original, latest *v1alpha1.Delegation) (time.Time, bool) {
	policy := original.Spec.Retry
	if policy == nil || original.Status.Retries >= policy.Limit || latest == nil || !hasFailedForCertain(latest) ||
		isStopped(original) || isStopped(latest) || latest.Status.CompletionTime == nil {
		return time.Time{}, false
	}
	due := latest.Status.CompletionTime.Add(policy.Backoff.Duration)
	// A try has no notAfter. Without this check, an expired manifest would start work through its retry.
	isExpired := original.Spec.NotAfter != nil && !due.Before(original.Spec.NotAfter.Time)
	return due, !isExpired && (len(policy.When) == 0 || slices.Contains(policy.When, string(latest.Status.Phase)))
}

// hasFailedForCertain excludes failures after which the task may still run, such as TaskNotFound.
func hasFailedForCertain(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseUndelivered ||
		d.Status.Phase == v1alpha1.PhaseFailed && d.Status.State == v1alpha1.TaskStateFailed
}

func isStopped(d *v1alpha1.Delegation) bool { return d.Spec.Cancel || d.DeletionTimestamp != nil }

// IsSuspended reports whether spec.suspend holds back the try that spec.retry starts next. That try is still pending.
func IsSuspended(original, latest *v1alpha1.Delegation) bool {
	_, isPlanned := planRetry(original, latest)
	return isPlanned && (original.Spec.Suspend || latest.Spec.Suspend) && !IsRequested(original) && !IsCreating(original)
}

// CanRetry reports whether d can have tries. Replies, tries and Delegations that are being deleted can't.
func CanRetry(d *v1alpha1.Delegation) bool {
	return d.Spec.Continues == nil && d.DeletionTimestamp == nil && NameOriginal(d) == d.Name
}

// IsRequested reports whether a person has requested a try that isn't recorded yet.
func IsRequested(original *v1alpha1.Delegation) bool {
	return original.Annotations[v1alpha1.RetryAnnotation] == strconv.Itoa(int(original.Status.Retries)+1)
}

// IsCreating reports whether the latest try is recorded, but its creation isn't.
func IsCreating(original *v1alpha1.Delegation) bool {
	return CanRetry(original) && original.Status.LatestTry != nil && !original.Status.LatestTry.Created
}

// IsPending reports whether another try is still to be created.
func IsPending(original, latest *v1alpha1.Delegation) bool {
	_, isPlanned := planRetry(original, latest)
	return CanRetry(original) && (isPlanned || IsRequested(original) || IsCreating(original))
}

// IsActive reports whether a retry is pending or running. The original is written when that ends.
func IsActive(original *v1alpha1.Delegation) bool {
	if try := original.Status.LatestTry; try != nil {
		return CanRetry(original) && (try.CompletionTime == nil || IsRequested(original))
	}
	return IsPending(original, original)
}

// NameTry returns the name of try n; the original's name for 0.
func NameTry(original string, n int32) string {
	if n == 0 {
		return original
	}
	return addSuffix(original, n, validation.DNS1123SubdomainMaxLength)
}

// addSuffix appends -retry-<n>. If that exceeds the limit, a hash replaces the end of base.
func addSuffix(base string, n int32, limit int) string {
	suffix := fmt.Sprintf("-retry-%d", n)
	if len(base)+len(suffix) <= limit {
		return base + suffix
	}
	suffix = fmt.Sprintf("-%.8x%s", sha256.Sum256([]byte(base)), suffix)
	return strings.TrimRight(base[:limit-len(suffix)], ".") + suffix
}

// NameOriginal returns the name of the Delegation that d is a try of; d's own name if it isn't a try.
func NameOriginal(d *v1alpha1.Delegation) string {
	if owner := metav1.GetControllerOfNoCopy(d); owner != nil && owner.Kind == "Delegation" {
		n, err := strconv.ParseInt(d.Name[strings.LastIndex(d.Name, "-")+1:], 10, 32)
		if err == nil && d.Name == NameTry(owner.Name, int32(n)) {
			return owner.Name
		}
	}
	return d.Name
}

// trackingLabel matches the labels by which GitOps tools find their objects. They would prune a try that had them.
var trackingLabel = regexp.MustCompile(`^app\.kubernetes\.io/(instance|managed-by)$|(^|\.)(argocd\.argoproj\.io|` +
	`fluxcd\.io|helm\.sh|applyset\.kubernetes\.io|kapp\.k14s\.io|configsync\.gke\.io|rio\.cattle\.io)/`)

// BuildTry returns the try that the original has recorded. It has no time to live: it is deleted with the original.
func BuildTry(original *v1alpha1.Delegation) *v1alpha1.Delegation {
	n, id := original.Status.Retries, outbox.MessageID(original)
	owner := metav1.NewControllerRef(original, v1alpha1.GroupVersion.WithKind("Delegation"))
	try := &v1alpha1.Delegation{Spec: *original.Spec.DeepCopy(), ObjectMeta: metav1.ObjectMeta{
		Namespace: original.Namespace, Name: NameTry(original.Name, n), Labels: maps.Clone(original.Labels),
		OwnerReferences: []metav1.OwnerReference{*owner},
	}}
	maps.DeleteFunc(try.Labels, func(key, _ string) bool { return trackingLabel.MatchString(key) })
	s := &try.Spec
	s.MessageID = addSuffix(id, n, maxMessageID)
	if from, isDerived := outbox.ParseContextID(s.ContextID); isDerived && from == id || s.ContextID == "c-"+id {
		s.ContextID = ""
	}
	s.Cancel, s.Attempted, s.Suspend, s.Author = false, false, false, ""
	s.Resolution, s.NotAfter, s.Retry, s.TTLSecondsAfterFinished = nil, nil, nil, nil
	return try
}

// CanKeepAuthor reports whether the try after previous may name the original's author at an agent with fourEyes.
// Only work that failed may. Otherwise one person could repeat a colleague's completed work, and approve it alone.
func CanKeepAuthor(original, previous *v1alpha1.Delegation) bool {
	if previous == nil || previous.Spec.Author != original.Spec.Author {
		return false
	}
	isUnsent := previous.Status.Phase == v1alpha1.PhaseRejected && previous.Status.TaskID == "" && !previous.Spec.Attempted
	return isUnsent || hasFailedForCertain(previous)
}
