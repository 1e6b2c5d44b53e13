// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// DelegationSchedule creates Delegations on a cron schedule, as a CronJob creates Jobs. Each run's name and messageId
// derive from the schedule and the time, so a run that is created twice sends the same messageId both times.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=dls,categories=a2a
// +kubebuilder:printcolumn:name="Schedule",type=string,JSONPath=`.spec.schedule`
// +kubebuilder:printcolumn:name="Timezone",type=string,JSONPath=`.spec.timeZone`
// +kubebuilder:printcolumn:name="Suspend",type=boolean,JSONPath=`.spec.suspend`
// +kubebuilder:printcolumn:name="Last Schedule",type=date,JSONPath=`.status.lastScheduleTime`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`
// +kubebuilder:printcolumn:name="Agent",type=string,priority=1,JSONPath=`.spec.template.spec.agentRef.name`
// +kubebuilder:printcolumn:name="Active",type=string,priority=1,JSONPath=`.status.active[*].name`
// +kubebuilder:printcolumn:name="Next",type=string,priority=1,JSONPath=`.status.nextLocalTime`
// +kubebuilder:printcolumn:name="Last Phase",type=string,priority=1,JSONPath=`.status.lastRunPhase`
// +kubebuilder:printcolumn:name="Reason",type=string,priority=1,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:validation:XValidation:rule="self.metadata.name.size() <= 52",message="the name must have at most 52 characters: the time is added to it for the name of each run"
type DelegationSchedule struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard metadata of an object.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec specifies when to create Delegations, and from which template.
	// +required
	Spec DelegationScheduleSpec `json:"spec"`
	// status reports which runs are active, when the last run was due, and when the next run is due.
	// +optional
	// +kubebuilder:default:={"observedGeneration":-1}
	Status DelegationScheduleStatus `json:"status,omitzero"`

	// DecodeError describes the first field that UnmarshalJSON had to drop from a stored object, if any.
	// Don't update such an object, because that would erase the field.
	DecodeError string `json:"-"`
}

// AgentKey returns the namespace and name of the RemoteAgent in the template.
func (s *DelegationSchedule) AgentKey() types.NamespacedName {
	ref := s.Spec.Template.Spec.AgentRef
	return types.NamespacedName{Namespace: cmp.Or(ref.Namespace, s.Namespace), Name: ref.Name}
}

// DelegationScheduleSpec specifies when to create Delegations, and from which template.
// +kubebuilder:validation:XValidation:rule="has(self.messageIdQualifier) == has(oldSelf.messageIdQualifier) && (!has(self.messageIdQualifier) || self.messageIdQualifier == oldSelf.messageIdQualifier)",message="messageIdQualifier is immutable: a run that is created again would get another messageId, and the agent could do its work twice; create a new DelegationSchedule",fieldPath=".messageIdQualifier"
type DelegationScheduleSpec struct {
	// schedule is a five-field cron expression, or @hourly, @daily, @weekly, @monthly or @yearly.
	// The fields are the minute (0-59), the hour (0-23), the day of the month (1-31), the month (1-12 or JAN-DEC) and
	// the day of the week (0-6 or SUN-SAT). After a change of schedule or timeZone, no run starts for an earlier time.
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=256
	// +kubebuilder:validation:XValidation:rule="self.matches('^(@(yearly|annually|monthly|weekly|daily|midnight|hourly)|[0-9A-Za-z*?/,-]+( +[0-9A-Za-z*?/,-]+){4})$')",message="schedule must have five fields, such as 30 6 * * 1-5, or be one of @hourly, @daily, @weekly, @monthly and @yearly; the time zone goes into timeZone, and there is no @every"
	// +kubebuilder:validation:XValidation:rule=`self.findAll('[^ ]+').size() != 5 || self.matches(r'(?i)^([^ ]+ +){0}(([*?]|(0*[1-5]?[0-9])\b)(/[0-9]+)?[,-]?)+( |$)')`,message="the first field of schedule is the minute: use 0 to 59"
	// +kubebuilder:validation:XValidation:rule=`self.findAll('[^ ]+').size() != 5 || self.matches(r'(?i)^([^ ]+ +){1}(([*?]|(0*(1?[0-9]|2[0-3]))\b)(/[0-9]+)?[,-]?)+( |$)')`,message="the second field of schedule is the hour: use 0 to 23"
	// +kubebuilder:validation:XValidation:rule=`self.findAll('[^ ]+').size() != 5 || self.matches(r'(?i)^([^ ]+ +){2}(([*?]|(0*([1-9]|[12][0-9]|3[01]))\b)(/[0-9]+)?[,-]?)+( |$)')`,message="the third field of schedule is the day of the month: use 1 to 31"
	// +kubebuilder:validation:XValidation:rule=`self.findAll('[^ ]+').size() != 5 || self.matches(r'(?i)^([^ ]+ +){3}(([*?]|(0*([1-9]|1[0-2])|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)\b)(/[0-9]+)?[,-]?)+( |$)')`,message="the fourth field of schedule is the month: use 1 to 12, or JAN to DEC"
	// +kubebuilder:validation:XValidation:rule=`self.findAll('[^ ]+').size() != 5 || self.matches(r'(?i)^([^ ]+ +){4}(([*?]|(0*[0-6]|sun|mon|tue|wed|thu|fri|sat)\b)(/[0-9]+)?[,-]?)+( |$)')`,message="the fifth field of schedule is the day of the week: use 0 (Sunday) to 6, or SUN to SAT"
	Schedule string `json:"schedule"`
	// timeZone is an IANA name, such as Europe/Berlin. It defaults to UTC.
	// If the clocks go back for daylight saving time and repeat a run's time, the job runs twice. If they go forward and
	// skip that time, the job runs right after the change, unless another run follows within an hour.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=64
	// +kubebuilder:validation:XValidation:rule="self.matches('^[A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*$') && self.lowerAscii() != 'local' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0",message="timeZone must be an IANA time zone name, such as Europe/Berlin"
	TimeZone *string `json:"timeZone,omitempty"`
	// concurrencyPolicy specifies what happens if a run is due while an earlier run is unfinished, which includes
	// waiting for a reply and being Unknown. Allow starts the new run. Forbid waits for the earlier run.
	// Replace cancels the earlier run, and waits until it has ended.
	// +optional
	// +kubebuilder:default=Allow
	ConcurrencyPolicy ConcurrencyPolicy `json:"concurrencyPolicy,omitempty"`
	// suspend stops new runs. After it is unset, the latest due run starts, subject to startingDeadlineSeconds.
	// +optional
	// +kubebuilder:default=false
	Suspend bool `json:"suspend,omitempty"`
	// startingDeadlineSeconds is how long after its scheduled time a run may still start. By default there is no limit.
	// It becomes the notAfter of each scheduled run, so it also limits the run's wait for its agent, and its retries.
	// If several runs are late, only the latest starts. No run starts for a time before the schedule was created.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=315360000
	// +kubebuilder:validation:XValidation:rule="self >= 1",message="must be a whole number"
	StartingDeadlineSeconds *int64 `json:"startingDeadlineSeconds,omitempty"`
	// consecutiveFailureLimit stops new runs after this many have failed in a row. By default there is no limit.
	// The schedule is then Stalled, and records its due times as missed, until a run succeeds or the spec changes.
	// A run whose result is missing counts. Runs that were canceled, or whose approval was rejected, don't.
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100
	// +kubebuilder:validation:XValidation:rule="self >= 1",message="must be a whole number"
	ConsecutiveFailureLimit *int32 `json:"consecutiveFailureLimit,omitempty"`
	// successfulRunsHistoryLimit is the number of Completed runs to keep. Runs are deleted with their results, in the
	// order in which they finished. The latest run is always kept.
	// +optional
	// +kubebuilder:default=30
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1000
	// +kubebuilder:validation:XValidation:rule="self >= 0",message="must be a whole number"
	SuccessfulRunsHistoryLimit *int32 `json:"successfulRunsHistoryLimit,omitempty"`
	// failedRunsHistoryLimit is the number of unsuccessful runs to keep.
	// +optional
	// +kubebuilder:default=30
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1000
	// +kubebuilder:validation:XValidation:rule="self >= 0",message="must be a whole number"
	FailedRunsHistoryLimit *int32 `json:"failedRunsHistoryLimit,omitempty"`
	// messageIdQualifier is added to the messageId of each run. By default that messageId is NAMESPACE/NAME/TIME.
	// Set it if two clusters run this schedule against the same agent, and each needs its own tasks. It is immutable.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=48
	// +kubebuilder:validation:Pattern=`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`
	MessageIDQualifier string `json:"messageIdQualifier,omitempty"`
	// template describes the runs. A change applies to later runs only.
	// In text and data parts, `{{ .ScheduledTime }}` and `{{ .ScheduledTime.Format "2006-01-02" }}` become the run's
	// time in timeZone. `{{ (.ScheduledTime.AddDate 0 0 -1).Format "2006-01-02" }}` is the day before.
	// Other braces are sent unchanged.
	// +required
	Template DelegationTemplate `json:"template"`
}

// ConcurrencyPolicy specifies what happens when a run is due while an earlier one is not finished.
// +kubebuilder:validation:Enum=Allow;Forbid;Replace
type ConcurrencyPolicy string

// The concurrency policies.
const (
	ConcurrencyAllow   ConcurrencyPolicy = "Allow"
	ConcurrencyForbid  ConcurrencyPolicy = "Forbid"
	ConcurrencyReplace ConcurrencyPolicy = "Replace"
)

// DelegationTemplate describes the runs of a schedule.
type DelegationTemplate struct {
	// metadata has the labels and annotations of the runs. The operator adds its own.
	// +optional
	Metadata RunMetadata `json:"metadata,omitzero"`
	// spec is the spec of each run.
	// It has the fields of a Delegation's spec, except those that are about one particular message, such as messageId,
	// continues and cancel.
	// The messageId derives from the schedule and the time.
	// +required
	// +kubebuilder:validation:XValidation:rule="!has(self.ttlSecondsAfterFinished) || self.ttlSecondsAfterFinished >= 60",message="ttlSecondsAfterFinished must be at least 60: if a run is deleted before the status of the schedule records it, the operator could start it again",fieldPath=".ttlSecondsAfterFinished"
	Spec JobSpec `json:"spec"`
}

// RunMetadata is the metadata of a schedule's runs.
type RunMetadata struct {
	// labels are added to each run. The prefix a2a.delegation.dev is reserved.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	// +kubebuilder:validation:XValidation:rule="self.all(k, !k.startsWith('a2a.delegation.dev/'))",message="labels that begin with a2a.delegation.dev/ are reserved for the operator"
	// +kubebuilder:validation:XValidation:rule="self.all(k, size(k) <= 317 && size(self[k]) <= 63)",message="a label's key must have at most 317 characters, and its value at most 63"
	Labels map[string]string `json:"labels,omitempty"`
	// annotations are added to each run. The prefix a2a.delegation.dev is reserved for the operator.
	// +optional
	// +kubebuilder:validation:MaxProperties=64
	// +kubebuilder:validation:XValidation:rule="self.all(k, !k.startsWith('a2a.delegation.dev/'))",message="annotations that begin with a2a.delegation.dev/ are reserved for the operator"
	// +kubebuilder:validation:XValidation:rule="self.all(k, size(k) <= 317 && size(self[k]) <= 262144)",message="an annotation's key must have at most 317 characters, and its value at most 262144"
	Annotations map[string]string `json:"annotations,omitempty"`
}

// DelegationScheduleStatus is the observed state of a schedule.
//
// Fields marked "Informational", and their children, aren't part of the stable API: a minor release may change them.
type DelegationScheduleStatus struct {
	// observedGeneration is the generation that this status describes. It is -1 until the operator writes the status.
	// +optional
	// +kubebuilder:validation:Minimum=-1
	// +kubebuilder:validation:Maximum=9007199254740991
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// active lists up to 100 unfinished runs, oldest first.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=256
	Active []ActiveRun `json:"active,omitempty"`
	// lastScheduleTime is the scheduled time of the latest run. No further run starts for this or an earlier time.
	// +optional
	LastScheduleTime *metav1.Time `json:"lastScheduleTime,omitempty"`
	// lastRunPhase is the phase of the latest run. A terminal phase remains after the run is deleted.
	// +optional
	LastRunPhase Phase `json:"lastRunPhase,omitempty"`
	// consecutiveFailures counts the runs that have failed since a run succeeded or the spec changed, up to 100.
	// It is only set if the spec has a consecutiveFailureLimit.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=2147483647
	ConsecutiveFailures int32 `json:"consecutiveFailures,omitempty"`
	// lastMissedTime is the latest scheduled time whose run was skipped.
	// +optional
	LastMissedTime *metav1.Time `json:"lastMissedTime,omitempty"`
	// missedTimes lists the latest 30 scheduled times whose runs were skipped and haven't been backfilled, oldest first.
	// To backfill one, use kubectl delegation create --from-schedule NAME --at TIME.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=256
	MissedTimes []metav1.Time `json:"missedTimes,omitempty"`
	// lastSuccessfulTime is when a run last completed.
	// +optional
	LastSuccessfulTime *metav1.Time `json:"lastSuccessfulTime,omitempty"`
	// nextScheduleTime is when the next run is due, if any.
	// +optional
	NextScheduleTime *metav1.Time `json:"nextScheduleTime,omitempty"`
	// nextLocalTime is nextScheduleTime in the schedule's time zone, such as 2026-12-24T02:30:00+01:00.
	// Informational.
	// +optional
	// +kubebuilder:validation:MaxLength=64
	NextLocalTime string `json:"nextLocalTime,omitempty"`
	// conditions are Ready, Reconciling and Stalled, following the kstatus conventions of GitOps tools.
	// Ready means that runs start, not that they succeed. Stalled means that the spec is invalid, the agent is missing,
	// a run needs a user and no later run has completed, a due run is blocked by one that waits for a reply or makes no
	// progress, a run was replaced before it was sent, too many runs have failed in a row, or a recorded time is ahead
	// of the manager's clock.
	// +optional
	// +listType=map
	// +listMapKey=type
	// +kubebuilder:validation:MaxItems=32
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// internal is the operator's own state. It isn't part of the stable API, and may change in any release.
	// +optional
	Internal ScheduleInternal `json:"internal,omitzero"`
}

// ScheduleInternal is the operator's own state in a DelegationScheduleStatus. It may change in any release.
type ScheduleInternal struct {
	// observedSchedule is spec.schedule and the time zone, as last observed by the operator.
	// +optional
	// +kubebuilder:validation:MaxLength=512
	ObservedSchedule string `json:"observedSchedule,omitempty"`
	// lastEditTime is when the operator saw a change of the schedule or the time zone. No run starts for an earlier
	// time.
	// +optional
	LastEditTime *metav1.Time `json:"lastEditTime,omitempty"`
	// lastRunDeclined is true if the run that lastRunPhase describes has ended with the reason ApprovalRejected.
	// +optional
	LastRunDeclined bool `json:"lastRunDeclined,omitempty"`
	// failuresSince is the time after which a failure counts toward consecutiveFailures.
	// +optional
	FailuresSince *metav1.Time `json:"failuresSince,omitempty"`
	// failedRuns names the runs in consecutiveFailures. They may have been deleted or retried since.
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=253
	FailedRuns []string `json:"failedRuns,omitempty"`
	// heldUpBy is the name of an unfinished run that has kept a due run from starting.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	HeldUpBy string `json:"heldUpBy,omitempty"`
	// agentProblem is why the template's RemoteAgent can't take a job: Suspended, or the reason of its Ready condition.
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	AgentProblem Reason `json:"agentProblem,omitempty"`
	// unknownPlaceholder is the first text in the template's message that looks like a placeholder, but is none.
	// +optional
	// +kubebuilder:validation:MaxLength=256
	UnknownPlaceholder string `json:"unknownPlaceholder,omitempty"`
}

// ActiveRun names a run that is not finished.
type ActiveRun struct {
	// name is the name of the Delegation.
	// +required
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`
	// uid is the UID of the Delegation.
	// +required
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=128
	UID types.UID `json:"uid"`
}

// DelegationScheduleList is a list of DelegationSchedules.
// +kubebuilder:object:root=true
type DelegationScheduleList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []DelegationSchedule `json:"items"`
}
