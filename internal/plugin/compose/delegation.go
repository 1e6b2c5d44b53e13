// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// Options are the flags for a Delegation, except for its message.
type Options struct {
	Name string
	// Namespace is the Delegation's namespace. Written says that the manifest names it.
	Namespace string
	Written   bool
	// Agent is NAME or NAMESPACE/NAME.
	Agent                string
	MessageID, ContextID string
	Continues            string
	Refines              []string
	Accept               []string
	// NotAfter is a time, or how long from now.
	NotAfter                              string
	DeliveryDeadline, ActiveDeadline, TTL time.Duration
	OnUnknown, DeletionPolicy, Store      string
	Suspend                               bool
	Labels                                []string
}

// Delegation builds the manifest. It includes the messageId, so that a manifest kept in Git means the same message
// wherever and whenever it is applied.
func Delegation(
	o Options, m v1alpha1.MessageTemplate, now time.Time, mint func() string,
) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	d.APIVersion, d.Kind = v1alpha1.GroupVersion.String(), "Delegation"
	d.Name = o.Name
	if o.Written {
		d.Namespace = o.Namespace
	}
	var err error
	if d.Spec.AgentRef, err = parseAgent(o.Agent, o.Namespace); err != nil {
		return nil, err
	}
	if d.Labels, err = parseLabels(o.Labels); err != nil {
		return nil, err
	}
	d.Spec.Message = m
	// The operator checks this too, but only when the message is immutable and the API server has rounded its numbers.
	if _, err = message.Build(d, outbox.Envelope{}, withoutContent); err != nil {
		return nil, err
	}
	d.Spec.MessageID, d.Spec.ContextID = o.MessageID, o.ContextID
	if d.Spec.MessageID == "" {
		d.Spec.MessageID = mint()
		if d.Spec.AgentRef.Namespace != "" {
			// At a shared agent, ids must begin with the namespace.
			d.Spec.MessageID = o.Namespace + "/" + d.Spec.MessageID
		}
	}
	if o.Continues != "" {
		d.Spec.Continues = &v1alpha1.QuestionReference{Name: o.Continues}
	}
	for _, name := range o.Refines {
		d.Spec.Refines = append(d.Spec.Refines, v1alpha1.DelegationReference{Name: name})
	}
	if d.Spec.Continues != nil && d.Spec.Refines != nil {
		return nil, &Error{"--continues, --refines", "both are given",
			"use --continues to reply to a question, or --refines to follow up a finished task"}
	}
	return d, o.setLimits(&d.Spec, now)
}

// withoutContent replaces the values of ConfigMaps and Secrets, which only the operator reads.
func withoutContent(v1alpha1.ValueSource) ([]byte, error) { return nil, nil }

// setLimits sets deadlines and policies.
func (o Options) setLimits(s *v1alpha1.DelegationSpec, now time.Time) error {
	s.AcceptedOutputModes, s.Suspend = o.Accept, o.Suspend
	s.DeliveryDeadline.Duration = o.DeliveryDeadline
	var err error
	if s.NotAfter, err = parseNotAfter(o.NotAfter, now); err != nil {
		return err
	}
	for _, f := range []struct {
		flag string
		d    time.Duration
		set  func(seconds int64)
	}{
		{"--active-deadline", o.ActiveDeadline, func(n int64) { s.ActiveDeadlineSeconds = &n }},
		{"--ttl", o.TTL, func(n int64) { short := int32(n); s.TTLSecondsAfterFinished = &short }},
	} {
		switch {
		case f.d == 0:
		case f.d < time.Second || f.d > 10*365*24*time.Hour:
			return &Error{f.flag, f.d.String() + " is out of range", "give a time from 1s to 87600h"}
		default:
			f.set(int64(f.d / time.Second))
		}
	}
	s.OnUnknown, err = choice("--on-unknown", o.OnUnknown, v1alpha1.UnknownEscalate, v1alpha1.UnknownResend)
	if err != nil {
		return err
	}
	s.DeletionPolicy, err = choice("--deletion-policy", o.DeletionPolicy, v1alpha1.DeletionCancel, v1alpha1.DeletionOrphan)
	if err != nil {
		return err
	}
	s.Output.Store, err = choice("--output-store", o.Store, v1alpha1.OutputStatus, v1alpha1.OutputConfigMap,
		v1alpha1.OutputNone)
	return err
}

// choice returns the value that matches, ignoring case.
func choice[T ~string](flag, given string, values ...T) (T, error) {
	if given == "" {
		return "", nil
	}
	var names []string
	for _, v := range values {
		if strings.EqualFold(given, string(v)) {
			return v, nil
		}
		names = append(names, string(v))
	}
	return "", &Error{flag, fmt.Sprintf("there is no %q", given), "give one of " + strings.Join(names, ", ")}
}

// Phases parses the values of --phase, ignoring case.
func Phases(names []string) (phases []v1alpha1.Phase, err error) {
	for _, name := range names {
		phase, err := choice("--phase", name, v1alpha1.PhasePending, v1alpha1.PhaseSending, v1alpha1.PhaseSubmitted,
			v1alpha1.PhaseWorking, v1alpha1.PhaseInputRequired, v1alpha1.PhaseAuthRequired, v1alpha1.PhaseCompleted,
			v1alpha1.PhaseCanceled, v1alpha1.PhaseFailed, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered,
			v1alpha1.PhaseUnknown)
		if err != nil {
			return nil, err
		}
		phases = append(phases, phase)
	}
	return phases, nil
}

func parseAgent(text, namespace string) (v1alpha1.AgentReference, error) {
	ref := v1alpha1.AgentReference{Name: text}
	if ns, name, ok := strings.Cut(text, "/"); ok {
		ref.Name = name
		if ns != namespace {
			ref.Namespace = ns
		}
	}
	if ref.Name == "" {
		return ref, &Error{"--agent", "no RemoteAgent is named",
			"give one that kubectl get remoteagents shows, or NAMESPACE/NAME of one that another namespace opens to this one"}
	}
	return ref, nil
}

func parseLabels(list []string) (map[string]string, error) {
	var out map[string]string
	for _, text := range list {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return nil, &Error{"--label", fmt.Sprintf("%q is not a label", text), "write KEY=VALUE"}
		}
		if out == nil {
			out = map[string]string{}
		}
		out[key] = value
	}
	return out, nil
}

// parseNotAfter parses a time or a duration from now. The API server keeps only whole seconds.
func parseNotAfter(text string, now time.Time) (*metav1.Time, error) {
	if text == "" {
		return nil, nil
	}
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return &metav1.Time{Time: now.Add(d).UTC().Truncate(time.Second)}, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return nil, &Error{"--not-after", fmt.Sprintf("%q is neither a time nor a duration", text),
			"write 2026-10-31T00:00:00Z or 48h"}
	}
	return &metav1.Time{Time: t.UTC()}, nil
}

// Resolution builds spec.resolution. It names the attempt, so that a repeated decision differs from the first and an
// outdated one has no effect.
func Resolution(as, task string, attempt int32) (*v1alpha1.Resolution, error) {
	action, err := choice("--as", as, v1alpha1.ResolutionAdopt, v1alpha1.ResolutionResend, v1alpha1.ResolutionAbandon)
	switch {
	case err != nil:
		return nil, err
	case action == "":
		return nil, &Error{"--as", "no decision is given", "give adopt with --task TASK, " +
			"if the agent has a task for the message; resend, to send the same message once more; or abandon, to leave it"}
	case action == v1alpha1.ResolutionAdopt && task == "":
		return nil, &Error{"--task", "adopt needs the task that the agent has for the message", "give --task TASK"}
	case action != v1alpha1.ResolutionAdopt && task != "":
		return nil, &Error{"--task", "only adopt takes a task", "give --as adopt, or leave --task out"}
	}
	return &v1alpha1.Resolution{Action: action, TaskID: task, Attempt: attempt}, nil
}
