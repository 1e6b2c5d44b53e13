// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package telemetry

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	dto "github.com/prometheus/client_model/go"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

var finance = types.NamespacedName{Namespace: "books", Name: "finance"}

func TestChangesAreCountedOnce(t *testing.T) {
	recordAllMetrics(t)

	const want = `a2a_delegation_digest_mismatches_total{agent="finance",agent_namespace="books",namespace="team"} 1
a2a_delegation_duplicate_tasks_total{agent="finance",namespace="books"} 2
a2a_delegation_finished_total{agent="finance",agent_namespace="books",class="Failed",namespace="team",phase="Rejected"} 1
`
	if diff := cmp.Diff(want, scrape(finished, duplicates, mismatches)); diff != "" {
		t.Errorf("unexpected metrics (-want +got):\n%s", diff)
	}
}

// The alert DelegationFailed selects that class.
func TestUnmetExpectationIsCountedInTheClassFailed(t *testing.T) {
	d := delegationTo("finance", v1alpha1.PhaseFailed, "ExpectationNotMet", 0)
	d.Status.State = v1alpha1.TaskStateCompleted
	t.Cleanup(func() { ForgetAgent(finance) })

	CountChanges(finance, &v1alpha1.Delegation{}, d, time.Unix(90, 0))

	const want = `a2a_delegation_finished_total{agent="finance",agent_namespace="books",class="Failed",namespace="team",phase="Failed"} 1
`
	if diff := cmp.Diff(want, scrape(finished)); diff != "" {
		t.Errorf("unexpected metrics (-want +got):\n%s", diff)
	}
}

func TestMetricsPassThePrometheusLinter(t *testing.T) {
	recordAllMetrics(t)

	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics.Registry.(*prometheus.Registry))
	registry.MustRegister(newCollector(t))

	problems, err := testutil.GatherAndLint(registry)

	if err != nil || len(problems) > 0 {
		t.Errorf("got the problems %v and the error %v, want neither", problems, err)
	}
}

// docs/operate/metrics.md lists exactly the registered metrics, with their types and labels.
func TestDocumentedMetrics(t *testing.T) {
	recordAllMetrics(t)

	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.Registry.(*prometheus.Registry))
	registry.MustRegister(newCollector(t))

	want := map[string]string{}
	for name, f := range gatherByName(t, registry) {
		var names []string
		for _, l := range f.GetMetric()[0].GetLabel() {
			names = append(names, l.GetName())
		}
		want[name] = strings.ToLower(f.GetType().String()) + " | " + strings.Join(names, ", ")
	}

	text, err := os.ReadFile("../../docs/operate/metrics.md")
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]string{}
	tableRow := regexp.MustCompile("(?m)^\\| `(a2a_delegation_[a-z0-9_]+)` \\| ([a-z]+) \\| ([a-z_, ]*) \\|")
	for _, m := range tableRow.FindAllStringSubmatch(string(text), -1) {
		name := m[1]
		metricType := m[2]
		labels := m[3]
		got[name] = metricType + " | " + labels
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("docs/operate/metrics.md (-registry +document):\n%s", diff)
	}
}

func TestForgetDropsOneAgentsMetrics(t *testing.T) {
	recordAllMetrics(t)

	other := types.NamespacedName{Namespace: "audit", Name: "finance"}
	CountAttempt(other, wire.Accepted)
	t.Cleanup(func() { ForgetAgent(other) })

	ForgetAgent(finance)

	for name, f := range gatherByName(t, metrics.Registry) {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if strings.HasPrefix(name, prefix) && l.GetValue() == finance.Namespace {
					t.Errorf("%s is left: %s", name, m)
				}
			}
		}
	}
	if n := testutil.CollectAndCount(attempts); n != 1 {
		t.Errorf("%d series of attempts, want that of the other agent", n)
	}
}

// recordAllMetrics creates a series of each metric.
func recordAllMetrics(t *testing.T) {
	d := delegationTo("finance", v1alpha1.PhaseRejected, "MessageIDInUse", 0)
	d.Status.Delivery.LastError.Code = wire.CodeDigestMismatch
	d.Status.Delivery.State = v1alpha1.DeliveryAccepted
	d.Status.Delivery.Duplicates = make([]v1alpha1.DuplicateTask, 2)
	d.Status.State = v1alpha1.TaskStateRejected
	d.Status.Tokens = v1alpha1.TokenUsage{Input: 2, Output: 1, Total: 3}

	CountChanges(finance, &v1alpha1.Delegation{}, d, time.Unix(90, 0))
	CountChanges(finance, d, d, time.Unix(99, 0))
	CountAttempt(finance, wire.Refused)
	SetClientCertificateExpiry(finance, time.Unix(1, 0))
	Pushes.WithLabelValues("202").Inc()
	DroppedEvents.WithLabelValues("Normal").Inc()
	t.Cleanup(func() { ForgetAgent(finance) })
}

func gatherByName(t *testing.T, r prometheus.Gatherer) map[string]*dto.MetricFamily {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}

	byName := map[string]*dto.MetricFamily{}
	for _, f := range families {
		byName[f.GetName()] = f
	}
	return byName
}

func TestTokensOfATaskAreCountedOnceAtItsEnd(t *testing.T) {
	agent := types.NamespacedName{Namespace: "platform", Name: "counted"}
	t.Cleanup(func() { ForgetAgent(agent) })

	unsent := &v1alpha1.Delegation{}
	asking := &v1alpha1.Delegation{}
	asking.Status.TaskID = "task-1"
	asking.Status.State = v1alpha1.TaskStateInputRequired
	asking.Status.Tokens = v1alpha1.TokenUsage{Input: 100, Output: 10, Total: 110}
	ended := asking.DeepCopy()
	ended.Status.State = v1alpha1.TaskStateFailed
	ended.Status.Tokens = v1alpha1.TokenUsage{Input: 300, Output: 30, Total: 330}
	appliedAgain := ended.DeepCopy()
	appliedAgain.Status.RecoveredBy = v1alpha1.RecoveredByReceipt

	CountChanges(agent, unsent, asking, time.Now())
	CountChanges(agent, asking, ended, time.Now())
	CountChanges(agent, ended, ended, time.Now())
	CountChanges(agent, unsent, appliedAgain, time.Now())

	assert.Equal(t, "the input", testutil.ToFloat64(tokens.WithLabelValues("platform", "counted", "", "input")), 300)
	assert.Equal(t, "the output", testutil.ToFloat64(tokens.WithLabelValues("platform", "counted", "", "output")), 30)
}
