// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// bystanderText is the message of the jobs that no command is about.
const bystanderText = "a-bystander's-message"

// cost is what a command has asked of the API server.
type cost struct {
	// lists counts the lists of Delegations, and listsFromEtcd those that don't ask for the watch cache.
	lists         int
	listsFromEtcd int
	// bystanders counts the unrelated jobs in the responses.
	bystanders int
}

// meter is a proxy for the API server that adds up a command's cost.
type meter struct {
	// lacksSelectableFields makes the proxy refuse field selectors as Kubernetes 1.30 does.
	lacksSelectableFields bool
	// typed is the word to complete, which has to follow the flags.
	typed string

	mu   sync.Mutex
	cost cost
	// responses holds the bodies of all responses but watches.
	responses strings.Builder
}

// run runs a command through the proxy, and checks its exit code and output.
func (m *meter) run(t *testing.T, s *harness.Space, command string, code int, texts ...string) cost {
	t.Helper()

	target, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = m.count
	proxy.Transport, err = rest.TransportFor(config)
	if err != nil {
		t.Fatal(err)
	}

	server := httptest.NewServer(m.refusingSelectors(proxy))
	defer server.Close()

	flags := fmt.Sprintf(" --kubeconfig=%s --server=%s --namespace=%s", os.DevNull, server.URL, s.Namespace)
	expectOutput(t, s, command+flags+" "+m.typed, code, texts...)

	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cost
}

func (m *meter) refusingSelectors(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		selector := r.URL.Query().Get("fieldSelector")
		usesCustomField := strings.Contains(selector, "spec.") || strings.Contains(selector, "status.")
		if m.lacksSelectableFields && usesCustomField {
			http.Error(w, "field label not supported", http.StatusBadRequest)
			return
		}

		r.Header.Del("Accept-Encoding") // so that the transport decompresses the response
		next.ServeHTTP(w, r)
	}
}

func (m *meter) count(response *http.Response) error {
	request := response.Request
	if request.URL.Query().Has("watch") {
		return nil
	}

	body, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(body))

	m.mu.Lock()
	defer m.mu.Unlock()

	m.responses.Write(body)
	m.cost.bystanders += bytes.Count(body, []byte(bystanderText))
	if request.Method == http.MethodGet && strings.HasSuffix(request.URL.Path, "/delegations") {
		m.cost.lists++
		if !request.URL.Query().Has("resourceVersion") {
			m.cost.listsFromEtcd++
		}
	}
	return err
}

// createRelatives creates jobs with relatives that have no labels, as users and earlier releases write them, beside
// some completed jobs.
func createRelatives(t *testing.T, s *harness.Space) {
	t.Helper()

	s.Create(s.RemoteAgent(unusedURL).Build())
	for i := range 3 {
		createWithStatus(t, s, s.Message(fmt.Sprint("bystander-", i), bystanderText).Build(), completedWith())
	}

	done := completedWith(textArtifact("report", "Balanced."))
	done.CompletionTime = new(metav1.Now())
	createWithStatus(t, s, s.Delegation("draft").Build(), done)
	createWithStatus(t, s, s.Delegation("figures").Build(), done)
	merged := s.Delegation("merged").Build()
	merged.Spec.Refines = []v1alpha1.DelegationReference{{Name: "draft"}, {Name: "figures"}}
	s.Create(merged)

	createWithStatus(t, s, s.Delegation("pay").Build(), asking())
	createWithStatus(t, s, s.ReplyTo("answer", "pay", harness.AnyDigest, "yes").Build(), unknownAfter(1))
	book := s.Delegation("book").Build()
	book.Spec.Refines = []v1alpha1.DelegationReference{{Name: "pay"}}
	waiting := inPhase(v1alpha1.PhasePending)
	waiting.Conditions = notReady(v1alpha1.ReasonWaitingForDelegation)
	createWithStatus(t, s, book, waiting)

	createWithStatus(t, s, s.Delegation("broken").Build(), failedTask())
}

func TestCommandReadsOnlyWhatItShows(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createRelatives(t, s)

	tests := map[string]struct {
		code   int
		output string
		want   cost
	}{
		"get draft":           {output: "Completed"},
		"get pay --exit-code": {code: exitUnknown, output: "outcome of reply answer", want: cost{lists: 1}},
		"get merged":          {output: "Pending", want: cost{lists: 1}},
		"get pay --replies":   {output: "“yes”", want: cost{lists: 1}},
		"get --failed":        {output: "broken", want: cost{lists: 1, listsFromEtcd: 1}},
		"get":                 {output: "outcome of reply answer", want: cost{lists: 1, listsFromEtcd: 1, bystanders: 3}},

		"describe figures": {output: "refines: merged", want: cost{lists: 1}},
		"describe pay":     {output: "continues: answer", want: cost{lists: 1}},
		"describe book":    {output: "answer (--done | --abandon)", want: cost{lists: 1}},

		"watch draft":        {output: "Completed", want: cost{lists: 1}},
		"watch pay":          {code: exitUnknown, output: "outcome of reply answer", want: cost{lists: 1}},
		"watch book":         {code: exitUnknown, want: cost{lists: 1}},
		"watch --timeout=3s": {code: exitInProgress, want: cost{lists: 1, listsFromEtcd: 1, bystanders: 3}},

		"result draft":                           {output: "Balanced."},
		"artifacts draft":                        {output: "report"},
		"refine draft Shorter --dry-run=server":  {output: "draft-refine-1"},
		"retry broken --dry-run=server":          {output: "retrying"},
		"cancel pay --dry-run=server":            {output: "canceling"},
		"resolve answer --done --dry-run=server": {output: "resolving", want: cost{lists: 1}},
		"prune figures --dry-run=server":         {output: "kept until merged has finished", want: cost{lists: 1}},
		"describe agent/finance":                 {output: "1 queued", want: cost{lists: 1}},
		"agent describe finance":                 {output: "1 queued", want: cost{lists: 1}},
	}
	for command, tc := range tests {
		t.Run(command, func(t *testing.T) {
			m := &meter{}

			got := m.run(t, s.In(t), command, tc.code, tc.output)

			if got != tc.want {
				t.Errorf("cost %+v, want %+v", got, tc.want)
			}
		})

		t.Run(command+" without selectable fields", func(t *testing.T) {
			m := &meter{lacksSelectableFields: true}
			m.run(t, s.In(t), command, tc.code, tc.output)
		})
	}
}

func TestWaitReadsNoOtherJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Message("bystander", bystanderText).Build(), completedWith())
	startScripted(t, s)
	m := &meter{}

	got := m.run(t, s, "create mine --agent finance --text now --wait", exitSuccess, "Completed")

	assert.Equal(t, "lists", got.lists, 1)
	assert.Equal(t, "lists from etcd", got.listsFromEtcd, 0)
	assert.Equal(t, "other jobs", got.bystanders, 0)
}

func TestCompletionReadsNoCompletedJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createRelatives(t, s)
	missing := completedWith()
	missing.Conditions = notReady(v1alpha1.ReasonResultMissing)
	createWithStatus(t, s, s.Delegation("lost").Build(), missing)

	for command, want := range map[string]string{"watch": "draft", "result": "draft", "retry": "broken", "resolve": "lost"} {
		t.Run(command, func(t *testing.T) {
			m := &meter{typed: want[:2]}

			got := m.run(t, s.In(t), "__complete "+command, exitSuccess, want)

			assert.Equal(t, "lists from etcd", got.listsFromEtcd, 0)
			assert.Equal(t, "other jobs", got.bystanders, 0)
		})
	}
}

func TestDescribeSelectsFollowUpsOnTheServer(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	requireOutput(t, s, "create bystander --agent finance --text now --wait", exitSuccess)
	requireOutput(t, s, "create draft --agent finance --text now --wait", exitSuccess)
	requireOutput(t, s, "refine draft now --wait", exitSuccess)
	m := &meter{}

	m.run(t, s, "describe draft", exitSuccess, "refines: draft-refine-1")

	assert.Omits(t, "the responses", m.responses.String(), "bystander")
}
