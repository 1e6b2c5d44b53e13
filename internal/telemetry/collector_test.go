// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package telemetry

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	toolscache "k8s.io/client-go/tools/cache"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestGaugesAreComputedFromTheStores(t *testing.T) {
	const want = `a2a_delegation_agent_ready{agent="audit",namespace="books"} 0
a2a_delegation_agent_ready{agent="finance",namespace="books"} 1
a2a_delegation_calls_queued{agent="audit",namespace="books"} 0
a2a_delegation_calls_queued{agent="finance",namespace="books"} 5
a2a_delegation_delegations{agent="",agent_namespace="",namespace="team",phase="Pending"} 2
a2a_delegation_delegations{agent="audit",agent_namespace="books",namespace="team",phase="AuthRequired"} 1
a2a_delegation_delegations{agent="finance",agent_namespace="books",namespace="team",phase="Completed"} 2
a2a_delegation_delegations{agent="finance",agent_namespace="books",namespace="team",phase="InputRequired"} 2
a2a_delegation_delegations{agent="finance",agent_namespace="books",namespace="team",phase="Pending"} 3
a2a_delegation_delegations{agent="finance",agent_namespace="books",namespace="team",phase="Sending"} 1
a2a_delegation_delegations{agent="finance",agent_namespace="books",namespace="team",phase="Unknown"} 1
a2a_delegation_delegations{agent="finance",agent_namespace="books",namespace="team",phase="Working"} 1
a2a_delegation_needs_attention{agent="",agent_namespace="",namespace="team",reason="ObjectNotFound"} 1
a2a_delegation_needs_attention{agent="finance",agent_namespace="books",namespace="team",reason="OutcomeUnknown"} 2
a2a_delegation_next_deadline_timestamp_seconds{agent="",agent_namespace="",namespace="team"} 260000
a2a_delegation_next_deadline_timestamp_seconds{agent="finance",agent_namespace="books",namespace="team"} 1000
a2a_delegation_oldest_question_timestamp_seconds{agent="audit",agent_namespace="books",namespace="team"} 40
a2a_delegation_oldest_question_timestamp_seconds{agent="finance",agent_namespace="books",namespace="team"} 300
a2a_delegation_oldest_undelivered_timestamp_seconds{agent="",agent_namespace="",namespace="team"} 900
a2a_delegation_oldest_undelivered_timestamp_seconds{agent="finance",agent_namespace="books",namespace="team"} 500
a2a_delegation_replies{agent="finance",agent_namespace="books",namespace="team"} 1
a2a_delegation_schedule_stalled{namespace="team",schedule="daily"} 0
a2a_delegation_schedule_stalled{namespace="team",schedule="weekly"} 1
a2a_delegation_stored_result_bytes{agent="",agent_namespace="",namespace="team"} 0
a2a_delegation_stored_result_bytes{agent="audit",agent_namespace="books",namespace="team"} 0
a2a_delegation_stored_result_bytes{agent="finance",agent_namespace="books",namespace="team"} 6000
`

	if diff := cmp.Diff(want, scrape(newCollector(t))); diff != "" {
		t.Errorf("unexpected metrics (-want +got):\n%s", diff)
	}
}

func TestGaugesCountFromTheStartOfARetry(t *testing.T) {
	between := delegationTo("finance", v1alpha1.PhasePending, "Retrying", 10)
	between.Status.TaskID = "t-1"

	retrying := delegationTo("finance", v1alpha1.PhasePending, "Retrying", 20)
	retrying.Status.Delivery.Retry = 1
	retrying.Annotations = map[string]string{v1alpha1.JournalAnnotation: `{"retry":{"number":1,"started":"1970-01-01T00:10:00Z"}}`}

	c := newCollector(t)
	c.delegations = []toolscache.Store{newStore(t, between, retrying)}

	page := scrape(c)

	for _, want := range []string{
		`oldest_undelivered_timestamp_seconds{agent="finance",agent_namespace="books",namespace="team"} 600` + "\n",
		`next_deadline_timestamp_seconds{agent="finance",agent_namespace="books",namespace="team"} 259800` + "\n",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the scrape lacks %s%s", want, page)
		}
	}
}

// BenchmarkScrape is one scrape with 100,000 finished Delegations.
func BenchmarkScrape(b *testing.B) {
	c := newCollector(b)
	objects := make([]any, 100_000)
	for i := range objects {
		objects[i] = delegationTo("finance", v1alpha1.PhaseCompleted, "Completed", int64(i))
	}
	c.delegations = append(c.delegations, newStore(b, objects...))

	b.ReportAllocs()
	for b.Loop() {
		scrape(c)
	}
}

func newCollector(t testing.TB) *Collector {
	t.Helper()

	expires := delegationTo("finance", v1alpha1.PhasePending, "AgentUnreachable", 700)
	expires.Spec.NotAfter = new(metav1.Unix(1000, 0))

	reply := delegationTo("finance", v1alpha1.PhaseUnknown, "OutcomeUnknown", 80)
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}

	return &Collector{
		QueuedCalls: func(_ types.NamespacedName, uid types.UID) int { return map[types.UID]int{"finance": 5}[uid] },
		agents: []toolscache.Store{newStore(t,
			agentWithReady("finance", metav1.ConditionTrue),
			agentWithReady("audit", metav1.ConditionFalse),
		)},
		schedules: []toolscache.Store{newStore(t, scheduleWith("daily", "Ready"), scheduleWith("weekly", "Stalled"))},
		delegations: []toolscache.Store{newStore(t,
			delegationTo("finance", v1alpha1.PhasePending, "Suspended", 100),
			delegationTo("finance", v1alpha1.PhasePending, "WaitingForDelegation", 200),
			delegationTo("finance", v1alpha1.PhaseSending, "AgentUnreachable", 500),
			expires,
			reply,
			delegationTo("finance", v1alpha1.PhaseCompleted, "Completed", 50),
			delegationTo("finance", v1alpha1.PhaseCompleted, "Completed", 60),
			delegationTo("finance", v1alpha1.PhaseUnknown, "OutcomeUnknown", 70),
			delegationTo("made-up-1", "", "", 900),
			delegationTo("made-up-2", v1alpha1.PhasePending, "ObjectNotFound", 800),
		), newStore(t,
			askedAt(v1alpha1.PhaseInputRequired, 10, 300),
			askedAt(v1alpha1.PhaseInputRequired, 400),
			askedAt(v1alpha1.PhaseWorking, 20),
			delegationTo("audit", v1alpha1.PhaseAuthRequired, "", 40),
		)},
	}
}

// scrape returns the metrics output without comments.
func scrape(collectors ...prometheus.Collector) string {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(collectors...)

	page := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
	return regexp.MustCompile("#.*\n").ReplaceAllString(page.Body.String(), "")
}

func agentWithReady(name string, status metav1.ConditionStatus) *v1alpha1.RemoteAgent {
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: name, UID: types.UID(name)}}
	ra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: status}}
	return ra
}

func scheduleWith(name, condition string) *v1alpha1.DelegationSchedule {
	schedule := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: name}}
	schedule.Status.Conditions = []metav1.Condition{{Type: condition, Status: metav1.ConditionTrue}}
	return schedule
}

// delegationTo is a Delegation of the namespace team, created so many seconds after the epoch.
func delegationTo(agent string, phase v1alpha1.Phase, reason string, created int64) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: "team", CreationTimestamp: metav1.Unix(created, 0)}}
	d.Spec.AgentRef = v1alpha1.AgentReference{Namespace: "books", Name: agent}
	d.Spec.DeliveryDeadline.Duration = 72 * time.Hour
	d.Status.Phase = phase
	if phase == v1alpha1.PhaseCompleted {
		d.Status.StoredBytes = 3000
	}
	d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason}}
	return d
}

// askedAt returns a Delegation whose agent asked at these times.
func askedAt(phase v1alpha1.Phase, times ...int64) *v1alpha1.Delegation {
	d := delegationTo("finance", phase, "", 1)
	for _, at := range times {
		d.Status.Questions = append(d.Status.Questions, v1alpha1.Question{Time: metav1.Unix(at, 0)})
	}
	return d
}

func newStore(t testing.TB, objects ...any) toolscache.Store {
	t.Helper()

	store := toolscache.NewStore(func(o any) (string, error) { return fmt.Sprintf("%p", o), nil })
	if err := store.Replace(objects, ""); err != nil {
		t.Fatal(err)
	}
	return store
}
