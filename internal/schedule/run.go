// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// messageIDTimeLayout is the time in a run's messageId. It is in UTC, because a local time can occur twice.
const messageIDTimeLayout = "2006-01-02T15:04Z"

const ownerKind = "DelegationSchedule"

// newRun returns the Delegation for a scheduled time. The caller must have called validateTemplate.
func newRun(schedule *v1alpha1.DelegationSchedule, at time.Time) *v1alpha1.Delegation {
	metadata := schedule.Spec.Template.Metadata
	runLabels := labels.Merge(metadata.Labels, labels.Set{v1alpha1.ScheduleLabel: schedule.Name})
	annotations := labels.Merge(metadata.Annotations, labels.Set{v1alpha1.ScheduledTimeAnnotation: formatTime(at)})
	owner := metav1.NewControllerRef(schedule, v1alpha1.GroupVersion.WithKind(ownerKind))

	run := &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:       schedule.Namespace,
			Name:            RunName(schedule, at),
			Labels:          inherit.Labels(schedule.Labels, runLabels),
			Annotations:     annotations,
			OwnerReferences: []metav1.OwnerReference{*owner},
		},
	}

	schedule.Spec.Template.Spec.DeepCopyInto(&run.Spec.JobSpec)
	run.Spec.MessageID = MessageID(schedule, at)
	run.Spec.Message, _ = renderMessage(schedule, at)

	return run
}

// NewManualRun returns an unscheduled run. spec.author is left empty, because the author is the user who creates the
// run. It fails if the template is invalid or the name is reserved for a scheduled run.
func NewManualRun(
	schedule *v1alpha1.DelegationSchedule, name, messageID string, now time.Time,
) (*v1alpha1.Delegation, error) {
	if err := validateTemplate(schedule, now); err != nil {
		return nil, fmt.Errorf("DelegationSchedule %s: %w", schedule.Name, err)
	}

	run := newRun(schedule, now)
	run.Name = name
	run.Spec.MessageID = messageID
	run.Spec.Author = ""

	// With the OwnerReferencesPermissionEnforcement admission plugin, this field needs a permission that users lack.
	run.OwnerReferences[0].BlockOwnerDeletion = nil

	if _, scheduled := timeOf(schedule, record.Summarize(run)); scheduled {
		return nil, fmt.Errorf("the name %s is reserved for a scheduled run: use another, such as %s-manual",
			name, schedule.Name)
	}

	return run, nil
}

// RunName returns the name of the run for a scheduled time, such as nightly-20261224-0130z.
func RunName(schedule *v1alpha1.DelegationSchedule, at time.Time) string {
	return record.RunName(schedule.Name, at)
}

// MessageID returns the messageId of the run for a scheduled time, in the format [namespace/][qualifier/]name/time. It
// depends on neither the UID nor the time zone, so it is the same in a rebuilt cluster.
func MessageID(schedule *v1alpha1.DelegationSchedule, at time.Time) string {
	var segments []string

	// For a cross-namespace agent, the operator adds the namespace prefix itself when it sends the message.
	agentNamespace := schedule.Spec.Template.Spec.AgentRef.Namespace
	if agentNamespace == "" || agentNamespace == schedule.Namespace {
		segments = append(segments, schedule.Namespace)
	}

	if qualifier := schedule.Spec.MessageIDQualifier; qualifier != "" {
		segments = append(segments, qualifier)
	}

	segments = append(segments, schedule.Name, at.UTC().Format(messageIDTimeLayout))
	return strings.Join(segments, "/")
}

// timeOf returns the scheduled time encoded in a run's name. For a manual run, it returns the creation time and false.
func timeOf(schedule *v1alpha1.DelegationSchedule, run *record.Summary) (time.Time, bool) {
	scheduledAt, scheduled := record.ParseRunName(schedule.Name, run.Name)
	if !scheduled {
		return run.Created, false
	}

	// A postdated run counts as manual. Otherwise a single object could stall the schedule for years.
	if !run.Created.IsZero() && scheduledAt.Sub(run.Created) > maxLead {
		return run.Created, false
	}

	return scheduledAt, true
}

// OwnerName returns the name of the schedule that a Delegation belongs to, or "" if it is not a run.
func OwnerName(d *v1alpha1.Delegation) string {
	owner := metav1.GetControllerOfNoCopy(d)
	if owner == nil {
		// After a restore, only the label remains.
		return d.Labels[v1alpha1.ScheduleLabel]
	}

	if owner.Kind != ownerKind || !strings.HasPrefix(owner.APIVersion, v1alpha1.GroupVersion.Group+"/") {
		return ""
	}
	return owner.Name
}

// IsRunOf reports whether a schedule controls a Delegation. Comparing UIDs is not enough, because the admission policy
// allows anyone to put the schedule's UID into an owner reference of another kind.
func IsRunOf(schedule *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) bool {
	return OwnerName(d) == schedule.Name && metav1.IsControlledBy(d, schedule)
}

// isRunAt reports whether a Delegation is the run for a scheduled time, created by this schedule or by an earlier one
// with the same name. Its name and messageId are not proof, because anyone who can create Delegations can choose them.
func isRunAt(schedule *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation, at time.Time) bool {
	if _, scheduled := timeOf(schedule, record.Summarize(d)); !scheduled {
		return false
	}
	return OwnerName(d) == schedule.Name && d.Spec.MessageID == MessageID(schedule, at)
}

// CanAdopt reports whether a schedule may take ownership of an orphaned run, for example after a restore.
func CanAdopt(schedule *v1alpha1.DelegationSchedule, run *v1alpha1.Delegation, now time.Time) bool {
	if metav1.GetControllerOfNoCopy(run) != nil || OwnerName(run) != schedule.Name {
		return false
	}
	if schedule.DeletionTimestamp != nil || run.DeletionTimestamp != nil {
		return false
	}

	// Skip runs that were created while the clock was ahead, so that recreating the schedule clears ClockSkew.
	return run.CreationTimestamp.Sub(now) <= maxSkew
}
