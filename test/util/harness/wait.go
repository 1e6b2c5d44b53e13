// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// Patience limits the wait for something that should happen immediately. It is long because machines are busy.
	Patience = 90 * time.Second
	// FiringPatience limits the wait for a run of a schedule from OnceSoon.
	FiringPatience = 75*time.Second + Patience

	// A wait polls less often as it lasts, because the polls of parallel tests would keep the API server busy.
	pollInterval    = 25 * time.Millisecond
	maxPollInterval = 200 * time.Millisecond
)

// Check tests a condition once. It also describes what it saw, for the failure message.
type Check func(ctx context.Context) (ok bool, saw string)

// Eventually waits until a check succeeds and fails the test if that takes longer than limit.
func Eventually(t testing.TB, limit time.Duration, what string, check Check) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()

	saw := "nothing"
	backoff := wait.Backoff{Duration: pollInterval, Factor: 1.1, Cap: maxPollInterval, Steps: math.MaxInt}
	err := backoff.DelayFunc().Until(ctx, true, false, func(ctx context.Context) (bool, error) {
		ok, now := check(ctx)
		// After the deadline a check sees only the timeout.
		if ctx.Err() == nil {
			saw = now
		}
		return ok, nil
	})
	if err != nil {
		t.Fatalf("waited %s for %s; last seen: %s", limit, what, saw)
	}
}

// Throughout requires a check to keep succeeding for a duration.
func Throughout(t testing.TB, duration time.Duration, what string, check Check) {
	t.Helper()
	end := time.Now().Add(duration)
	for time.Now().Before(end) {
		if ok, saw := check(t.Context()); !ok {
			t.Fatalf("expected for %s: %s; seen: %s", duration, what, saw)
		}
		time.Sleep(pollInterval)
	}
}

// AwaitClosed waits until a channel closes.
func AwaitClosed(t testing.TB, c <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(Patience):
		t.Fatalf("waited %s for %s", Patience, what)
	}
}

// Create creates objects. It waits until the API server serves a CRD that was just installed.
func (s *Space) Create(objects ...client.Object) {
	s.t.Helper()
	for _, o := range objects {
		var err error
		Eventually(s.t, Patience, "the kind to be served", func(ctx context.Context) (bool, string) {
			err = s.Client.Create(ctx, o)
			return !meta.IsNoMatchError(err), fmt.Sprint(err)
		})
		if err != nil {
			s.t.Fatalf("creating %T %s: %v", o, o.GetName(), err)
		}
	}
}

// awaitKinds waits until the API server serves the CRDs that were just installed. A manager ends if one is missing.
func (s *Space) awaitKinds() {
	s.t.Helper()
	for _, list := range []client.ObjectList{
		&v1alpha1.DelegationList{}, &v1alpha1.RemoteAgentList{}, &v1alpha1.DelegationScheduleList{},
	} {
		Eventually(s.t, Patience, fmt.Sprintf("%T to be served", list), func(ctx context.Context) (bool, string) {
			err := s.Client.List(ctx, list, client.InNamespace(s.Namespace))
			return err == nil, fmt.Sprint(err)
		})
	}
}

// SetQuota limits the number of objects of a resource, such as configmaps, and waits until that is in force for the
// probe, which isn't stored. No quota controller runs, so SetQuota writes the status that the API server enforces.
func (s *Space) SetQuota(counted string, limit int64, probe client.Object) {
	s.t.Helper()
	count := func(n int64) corev1.ResourceList {
		return corev1.ResourceList{corev1.ResourceName("count/" + counted): *resource.NewQuantity(n, resource.DecimalSI)}
	}

	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: counted}}
	quota.Spec.Hard = count(limit)
	s.Create(quota)

	for _, used := range []int64{limit, 0} { // only a refusal proves that the API server's cache has the quota
		quota.Status = corev1.ResourceQuotaStatus{Hard: count(limit), Used: count(used)}
		must(s.t, s.Client.Status().Update(s.t.Context(), quota))

		Eventually(s.t, Patience, "the quota to be in force", func(ctx context.Context) (bool, string) {
			err := s.Client.Create(ctx, probe.DeepCopyObject().(client.Object), client.DryRunAll)
			return strings.Contains(fmt.Sprint(err), "exceeded quota") == (used == limit), fmt.Sprint(err)
		})
	}
}

// Delete begins the deletion of an object.
func (s *Space) Delete(o client.Object) {
	s.t.Helper()
	must(s.t, s.Client.Delete(s.t.Context(), o))
}

// Get returns a Delegation.
func (s *Space) Get(name string) *v1alpha1.Delegation {
	s.t.Helper()
	d := &v1alpha1.Delegation{}
	must(s.t, s.Client.Get(s.t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: name}, d))
	return d
}

// Runs returns the namespace's Delegations by the name of the DelegationSchedule that created them.
func (s *Space) Runs() map[string][]v1alpha1.Delegation {
	s.t.Helper()
	list := &v1alpha1.DelegationList{}
	isRun := client.HasLabels{v1alpha1.ScheduleLabel}
	must(s.t, s.Client.List(s.t.Context(), list, client.InNamespace(s.Namespace), isRun))

	runs := map[string][]v1alpha1.Delegation{}
	for _, d := range list.Items {
		schedule := d.Labels[v1alpha1.ScheduleLabel]
		runs[schedule] = append(runs[schedule], d)
	}
	return runs
}

// awaitObject polls an object of the namespace until check accepts it, and returns it.
func awaitObject[T any](s *Space, limit time.Duration, name, what string, check func(*T) (bool, string)) (object *T) {
	s.t.Helper()
	key := client.ObjectKey{Namespace: s.Namespace, Name: name}
	Eventually(s.t, limit, fmt.Sprintf("%T %s %s", object, name, what), func(ctx context.Context) (bool, string) {
		object = new(T)
		if err := s.Client.Get(ctx, key, any(object).(client.Object)); err != nil {
			return false, err.Error()
		}
		return check(object)
	})
	return object
}

// Await waits until a Delegation is as wanted, and returns it.
func (s *Space) Await(name, what string, wanted func(*v1alpha1.Delegation) bool) *v1alpha1.Delegation {
	s.t.Helper()
	return s.AwaitWithin(Patience, name, what, wanted)
}

// AwaitWithin is Await with another time limit.
func (s *Space) AwaitWithin(
	limit time.Duration, name, what string, wanted func(*v1alpha1.Delegation) bool,
) *v1alpha1.Delegation {
	s.t.Helper()
	return awaitObject(s, limit, name, what, func(d *v1alpha1.Delegation) (bool, string) { return wanted(d), Describe(d) })
}

// AwaitPhase waits until a Delegation is in a phase, and returns it. It fails early on another terminal phase.
func (s *Space) AwaitPhase(name string, phase v1alpha1.Phase) *v1alpha1.Delegation {
	s.t.Helper()
	d := s.Await(name, "to be in phase "+string(phase), func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == phase || d.Status.Phase.Finished()
	})
	if d.Status.Phase != phase {
		s.t.Fatalf("Delegation %s finished: %s; want phase %s", name, Describe(d), phase)
	}
	return d
}

// AwaitReason waits until a Delegation's condition Ready has a reason and a message with the given texts, and returns
// the Delegation.
func (s *Space) AwaitReason(name string, reason v1alpha1.Reason, texts ...string) *v1alpha1.Delegation {
	s.t.Helper()
	return s.Await(name, fmt.Sprintf("to have reason %s %q", reason, texts), func(d *v1alpha1.Delegation) bool {
		return HasReason(d, reason, texts...)
	})
}

// HasReason reports whether a Delegation's condition Ready has a reason and a message with the given texts.
func HasReason(d *v1alpha1.Delegation, reason v1alpha1.Reason, texts ...string) bool {
	return matches(new(Ready(d)), reason, texts)
}

func matches(c *metav1.Condition, reason v1alpha1.Reason, texts []string) bool {
	if c == nil || c.Reason != string(reason) {
		return false
	}

	isMissing := func(text string) bool { return !strings.Contains(c.Message, text) }
	return !slices.ContainsFunc(texts, isMissing)
}

// AwaitJournal waits until a Delegation has a journal, and returns it.
func (s *Space) AwaitJournal(name string) *v1alpha1.Delegation {
	s.t.Helper()
	return s.Await(name, "to have an attempt on record", func(d *v1alpha1.Delegation) bool {
		return d.Annotations[v1alpha1.JournalAnnotation] != ""
	})
}

// AwaitAttempt waits until the status of a Delegation shows an attempt.
func (s *Space) AwaitAttempt(name string) {
	s.t.Helper()
	s.Await(name, "to show an attempt", func(d *v1alpha1.Delegation) bool { return d.Status.Attempts > 0 })
}

// AwaitQuestion waits until the question with a number is open.
func (s *Space) AwaitQuestion(name string, number int32) {
	s.t.Helper()
	s.Await(name, fmt.Sprint("to ask question ", number), func(d *v1alpha1.Delegation) bool {
		q := d.Status.OpenQuestion()
		return q != nil && q.Number == number
	})
}

// AwaitGone waits until an object is gone.
func (s *Space) AwaitGone(o client.Object) {
	s.t.Helper()
	s.AwaitGoneWithin(Patience, o)
}

// AwaitGoneWithin is AwaitGone with another time limit.
func (s *Space) AwaitGoneWithin(patience time.Duration, o client.Object) {
	s.t.Helper()
	Eventually(s.t, patience, fmt.Sprintf("%s to be gone", o.GetName()), func(ctx context.Context) (bool, string) {
		err := s.Client.Get(ctx, client.ObjectKeyFromObject(o), o)
		seen := fmt.Sprintf("finalizers %q, deleted at %v, error %v", o.GetFinalizers(), o.GetDeletionTimestamp(), err)
		if ns, ok := o.(*corev1.Namespace); ok {
			seen += fmt.Sprintf(", conditions %+v", ns.Status.Conditions)
		}
		return apierrors.IsNotFound(err), seen
	})
}

// AwaitAgentReady waits until a RemoteAgent is Ready.
func (s *Space) AwaitAgentReady(name string) {
	s.t.Helper()
	s.AwaitAgentReason(name, v1alpha1.ConditionReady, v1alpha1.ReasonAsExpected)
}

// AwaitManagerStart waits until a new Delegation is younger than the manager, so that a messageId from its UID needs no
// lookup. The default RemoteAgent has to exist: its status shows that the manager runs.
func (s *Space) AwaitManagerStart() {
	s.t.Helper()
	awaitObject(s, Patience, AgentName, "to have a status", func(ra *v1alpha1.RemoteAgent) (bool, string) {
		return len(ra.Status.Conditions) > 0, "no conditions"
	})

	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // a creationTimestamp counts in seconds
}

// AwaitAgentReason waits until a RemoteAgent has a condition with a reason and a message with the given texts, and
// returns the RemoteAgent.
func (s *Space) AwaitAgentReason(name, kind string, reason v1alpha1.Reason, texts ...string) *v1alpha1.RemoteAgent {
	s.t.Helper()
	what := fmt.Sprintf("to have %s with reason %s %q", kind, reason, texts)
	return awaitObject(s, Patience, name, what, func(ra *v1alpha1.RemoteAgent) (bool, string) {
		conditions := ra.Status.Conditions
		return matches(meta.FindStatusCondition(conditions, kind), reason, texts), fmt.Sprintf("%+v", conditions)
	})
}

// AwaitSchedule waits until a DelegationSchedule is as wanted, and returns it.
func (s *Space) AwaitSchedule(
	name, what string, wanted func(*v1alpha1.DelegationSchedule) bool,
) *v1alpha1.DelegationSchedule {
	s.t.Helper()
	return awaitObject(s, FiringPatience, name, what, func(schedule *v1alpha1.DelegationSchedule) (bool, string) {
		return wanted(schedule), fmt.Sprintf("%+v", schedule.Status)
	})
}

// Remains requires a Delegation to stay as wanted for a duration.
func (s *Space) Remains(name string, duration time.Duration, what string, wanted func(*v1alpha1.Delegation) bool) {
	s.t.Helper()
	Throughout(s.t, duration, "Delegation "+name+" "+what, func(context.Context) (bool, string) {
		d := s.Get(name)
		return wanted(d), Describe(d)
	})
}

// Ready returns a Delegation's Ready condition, or the zero value.
func Ready(d *v1alpha1.Delegation) metav1.Condition { return Condition(d, v1alpha1.ConditionReady) }

// Condition returns a condition of a Delegation, or the zero value.
func Condition(d *v1alpha1.Delegation, kind string) metav1.Condition {
	if c := meta.FindStatusCondition(d.Status.Conditions, kind); c != nil {
		return *c
	}
	return metav1.Condition{}
}

// Describe summarizes a Delegation's status in one line.
func Describe(d *v1alpha1.Delegation) string {
	ready := Ready(d)
	return fmt.Sprintf("phase %q, reason %q, task %q, %d attempts, recovered by %q, "+
		"next attempt %v, deleted %v, last error %+v: %s",
		d.Status.Phase, ready.Reason, d.Status.TaskID, d.Status.Attempts, d.Status.RecoveredBy,
		d.Status.Delivery.NextAttemptTime,
		d.DeletionTimestamp, d.Status.Delivery.LastError, ready.Message)
}

// WatchVersions watches a Delegation from now on. The result reads each version, up to the first that isLast accepts.
func (s *Space) WatchVersions(name string) func(isLast func(*v1alpha1.Delegation) bool) []*v1alpha1.Delegation {
	s.t.Helper()
	return watchVersions[*v1alpha1.Delegation](s, &v1alpha1.DelegationList{}, name)
}

// WatchAgentVersions is WatchVersions for a RemoteAgent.
func (s *Space) WatchAgentVersions(name string) func(isLast func(*v1alpha1.RemoteAgent) bool) []*v1alpha1.RemoteAgent {
	s.t.Helper()
	return watchVersions[*v1alpha1.RemoteAgent](s, &v1alpha1.RemoteAgentList{}, name)
}

func watchVersions[T client.Object](s *Space, list client.ObjectList, name string) func(isLast func(T) bool) []T {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), Patience)
	s.t.Cleanup(cancel)

	// Version 0 starts from the API server's cache. An unset version fails if that cache lags behind etcd.
	watcher, err := s.admin.Watch(ctx, list, client.InNamespace(s.Namespace),
		client.MatchingFields{"metadata.name": name}, &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}})
	must(s.t, err)
	s.t.Cleanup(watcher.Stop)

	return func(isLast func(T) bool) (versions []T) {
		s.t.Helper()
		var last T
		for event := range watcher.ResultChan() {
			version, ok := event.Object.(T)
			if !ok {
				continue
			}

			last = version
			versions = append(versions, version)
			if isLast(version) {
				return versions
			}
		}

		s.t.Fatalf("the watch of %s ended after %d versions; the last one: %+v", name, len(versions), last)
		return nil
	}
}
