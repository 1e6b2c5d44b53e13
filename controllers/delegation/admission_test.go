// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"encoding/json"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// When a manager starts, the handlers for RemoteAgents and for Delegations run concurrently.
func TestSendsOfAKilledManagerKeepTheirPlacesIfTheirAgentIsSeenFirst(t *testing.T) {
	r := &Reconciler{Clock: clock.RealClock{}, Budgets: &flowcontrol.Budgets{}}
	r.Budgets.Admission.Wake = func(types.NamespacedName) {}
	for _, name := range []string{"first", "second"} {
		d := newSentJobWithQueuedStatus(t, "books", name)
		r.enqueueIfReady(d)
		r.observeUsage(d)
	}

	newcomer := admission.JobOf(newJobForSharedAgent("sales", "third"))
	verdict := r.Budgets.Admission.Admit(newcomer, admission.Limits{Tasks: 2, Sends: 10})

	assert.Equal(t, "the verdict for a third job", verdict, admission.TaskLimit)
}

func newJobForSharedAgent(namespace, name string) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name, ResourceVersion: "1"}}
	d.Spec.AgentRef = v1alpha1.AgentReference{Namespace: "platform", Name: "shared"}
	return d
}

// newSentJobWithQueuedStatus returns a job whose manager was killed between the journal write and the status write.
func newSentJobWithQueuedStatus(t *testing.T, namespace, name string) *v1alpha1.Delegation {
	t.Helper()

	now := time.Now()
	journal, err := json.Marshal(harness.Journal{
		Number:   1,
		Holder:   "killed",
		First:    now,
		Started:  now,
		Deadline: now.Add(time.Hour),
		Endpoint: "endpoint",
		Body:     "sha256:body",
	})
	if err != nil {
		t.Fatal(err)
	}

	d := newJobForSharedAgent(namespace, name)
	d.Annotations = map[string]string{v1alpha1.JournalAnnotation: string(journal)}
	d.Spec.MessageID = name
	d.Spec.Attempted = true
	d.Status.Phase = v1alpha1.PhasePending
	d.Status.Delivery.Internal.WaitsFor = v1alpha1.WaitsForAdmission
	return d
}

func TestAlternatingLimitsDoNotChangeTheNamedOne(t *testing.T) {
	var wait queueWait
	now := time.Now()

	for range 10 {
		wait.observe(record.LimitMaxInFlight, now)
		wait.observe(record.LimitPause, now.Add(10*time.Second))
		now = now.Add(20 * time.Second)

		assert.Equal(t, "the named limit", wait.Limit, record.LimitMaxInFlight)
	}
}

func TestALimitThatHasTakenOverIsNamed(t *testing.T) {
	var wait queueWait
	start := time.Now()
	wait.observe(record.LimitMaxInFlight, start)

	wait.observe(record.LimitPause, start.Add(record.ReportWaitAfter))

	assert.Equal(t, "the named limit", wait.Limit, record.LimitPause)
	assert.Same(t, "the start of the wait", wait.Since, start)
}

func TestAnOutageIsNamedAtOnce(t *testing.T) {
	var wait queueWait
	start := time.Now()
	wait.observe(record.LimitMaxInFlight, start)

	wait.observe(record.LimitOutage, start.Add(time.Second))

	assert.Equal(t, "the named limit", wait.Limit, record.LimitOutage)
}
