// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const rateQuestion = "Three open items have no closing rate. " +
	"Which rate should I use?\n\nThe rates are at https://rates.example.com/2026-09."

const tableQuestion = `I found 3 unused volumes, none of which has been mounted in the last 90 days:

| volume | size    | storage class | last used by          |
|--------|---------|---------------|-----------------------|
| pv-a   | 100 GiB | standard      | shop/postgres-0       |
| pv-b   | 20 GiB  | fast          | shop/search-indexer-2 |
| pv-c   | 1 TiB   | archive       | books/ledger-export   |

Which should I delete?`

// This is the check that CI runs. The proxy does what an OIDC proxy does after the login, below a path of its own.
func TestUserWithOnlyAnOIDCTokenApprovesInTheBrowser(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	s := newScene(t)
	s.startFinance()

	address, _ := s.startWebUI("--shared=127.0.0.1:0", "--namespaces", "default,"+s.Namespace)
	target, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	token := issueToken("ben", time.Hour)
	proxy := httptest.NewServer(http.StripPrefix("/agents", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Header.Set("Authorization", "Bearer "+token)
	}}))
	t.Cleanup(proxy.Close)

	s.browse("approve", proxy.URL+"/agents/")

	reply := s.Get("mine-reply-1").Spec
	assert.Equal(t, "author", reply.Author, "ben")
	assert.Equal(t, "text", *reply.Message.Parts[0].Text, "approve")
	assert.Equal(t, "digest", reply.Continues.Digest, s.Get("mine").Status.Questions[0].Digest)
}

func TestConcurrentAndStalePagesSendOneReplyPerQuestion(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.startScripted("payments", task("INPUT_REQUIRED", "Pay 10?", nil), task("INPUT_REQUIRED", "Pay 9999?", nil))
	s.ask(s.reconciliation("mine"))
	s.ask(s.Delegation("pay").Agent("payments"))

	s.browse("replyTwice", s.webUIOf("anna"), s.webUIOf("ben"))

	names := s.Kubectl("get", "delegations", "-o", "jsonpath={.items[*].metadata.name}")
	assert.Equal(t, "Delegations", names, "mine mine-reply-1 pay pay-reply-1")
}

func TestUpdatesKeepTextFocusAndScrollPosition(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.ask(s.reconciliation("mine"))

	s.browse("typeDuringUpdate", s.webUIOf("anna"))
}

func TestWebUIExplainsMissingRights(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.grant("carl", viewer, editor, fileReader)
	s.grant("dora", "approver-without-files")

	draft := object{"filename": "draft.txt", "text": strings.Repeat("word ", 50000)}
	s.startScripted("writer", task("INPUT_REQUIRED", "Publish?", nil, draft), task("COMPLETED", "Done", nil))
	s.ask(s.reconciliation("mine"))
	s.ask(s.Delegation("draft").Agent("writer"))
	harness.Eventually(t, harness.Patience, "the approvers' policy", func(context.Context) (bool, string) {
		out := s.Plugin("", "reply", "mine", "no", "--as=carl", "--dry-run=server").Output
		return strings.Contains(out, "rolebinding"), out
	})

	s.browse("lackRights", s.webUIOf("carl"), s.webUIOf("dora"))
}

func TestWebUIResolvesUnknownAsTheCommandDoes(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.loseResponses("adopt", "resend", "done", "abandon")

	s.browse("resolve", s.webUIOf("anna"))
}

func TestWebUIRepliesToStructuredQuestionsAndNamesSecrets(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.Create(s.Secret("login", map[string]string{"token": "t"}))
	s.Kubectl("create", "role", "login", "--verb=get", "--resource=secrets", "--resource-name=login")
	s.Kubectl("create", "rolebinding", "login", "--role=login", "--user=anna")

	s.startScripted("finance",
		task("INPUT_REQUIRED", "May I?", object{kagent.HITLExtension: object{
			"type":  "tool_approval_request",
			"tools": []object{{"id": "call-7", "name": "delete_pod", "args": object{"name": "web-0"}}},
		}}),
		task("INPUT_REQUIRED", "I need details.", object{kagent.HITLExtension: object{
			"type":      "ask_user_request",
			"id":        "call-8",
			"questions": []object{{"question": "Where?", "choices": []string{"east", "west"}}, {"question": "How many?"}},
		}}),
		task("AUTH_REQUIRED", "The token has expired.", nil),
		task("COMPLETED", "Done", nil),
	)
	s.ask(s.Delegation("mine"))

	s.browse("fillForms", s.webUIOf("anna"))
}

func TestFlatSchemaBecomesATypedForm(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", withSchema(task("INPUT_REQUIRED", rateQuestion, nil)), task("COMPLETED", "Done", nil))
	s.ask(s.Delegation("mine"))

	s.browse("fillSchema", s.webUIOf("anna"))
}

func TestHostileAgentRunsNothingAndCoversNothing(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	trap := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the agent's content caused a request for %s, want none", r.URL)
	}))
	defer trap.Close()

	attack := hostileText(t, trap.URL)
	files := hostileFiles(t, attack, trap.URL)
	s.startScripted("finance", task("INPUT_REQUIRED", attack, nil, files...), task("COMPLETED", attack, nil, files...))
	s.ask(s.Delegation("mine"))

	s.browse("withstandAgent", s.webUIOf("anna"))
}

// This check also writes screenshots to .local/screenshots.
func TestTablesAndSchedulesAreReadableOnDesktopAndPhone(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", task("INPUT_REQUIRED", tableQuestion, nil))
	s.ask(s.Delegation("volumes").With(titled("Clean up unused volumes")))

	cleanup := s.Schedule("0 2 * * *", s.Delegation("cleanup").Build())
	cleanup.Spec.TimeZone = new("Europe/Berlin")
	s.Create(cleanup)
	s.startScripted("storage", task("FAILED", strings.Repeat("The volume is still mounted. ", 8), nil))
	s.Create(s.Delegation("cleanup-29846520").Agent("storage").Build())
	s.AwaitPhase("cleanup-29846520", v1alpha1.PhaseFailed)
	s.Kubectl("label", "delegation", "volumes", "cleanup-29846520", v1alpha1.ScheduleLabel+"=cleanup")

	s.browse("readOnDesktopAndPhone", s.webUIOf("anna"))
}

// The same scene makes the screenshots of the docs.
func TestPagesAreAccessibleAndWorkWithoutJavaScript(t *testing.T) {
	needFullRun(t)
	space := cluster.Space(t)
	space.Kubectl("create", "namespace", "books")
	space.Namespace = "books"
	s := newSceneIn(t, space)
	s.startFinance()

	// One job is completed after a reply, and a second one asks.
	const inputs = "--from-configmap=september/ledger.csv --from-configmap=september/bank.csv"
	s.Shell(`kubectl delegation create reconcile --agent=finance --text="Reconcile September 2026" --as=anna ` + inputs)
	s.AwaitPhase("reconcile", v1alpha1.PhaseInputRequired)
	s.Shell("kubectl delegation reply reconcile approve --as=ben --wait")
	s.Shell(`kubectl delegation create reconcile-final --agent=finance ` +
		`--text="Reconcile September 2026 with the final ledger" --as=anna ` + inputs)
	s.AwaitPhase("reconcile-final", v1alpha1.PhaseInputRequired)

	// One job asks with a form, one is Unknown, and one waits for an agent that is down.
	s.startScripted("treasury", withSchema(task("INPUT_REQUIRED", rateQuestion, nil)))
	s.ask(s.Delegation("revalue").Agent("treasury").With(titled("Revalue the open items")))
	s.loseResponses("trial-balance")
	s.Create(
		s.RemoteAgent("http://"+harness.FreeAddress(t)).Named("invoices").Build(),
		s.Delegation("remind").Agent("invoices").With(titled("Send payment reminders")).Build(),
	)
	s.AwaitPhase("remind", v1alpha1.PhasePending)

	s.Create(s.Schedule("30 6 1 1 *", s.Delegation("year-end").Build()))
	s.Kubectl("label", "delegation", "revalue", "remind", v1alpha1.ScheduleLabel+"=year-end")
	s.Kubectl("label", "delegation", "reconcile", "reconcile-final", "batch=september")

	// One job has failed twice.
	s.Create(
		s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Named("archive").Build(),
		s.Script("export", "now fail=2").Agent("archive").With(func(spec *v1alpha1.DelegationSpec) {
			spec.Retry = &v1alpha1.RetryPolicy{Limit: 1, Backoff: metav1.Duration{Duration: time.Second}}
		}).Build(),
	)
	s.AwaitPhase("export", v1alpha1.PhaseFailed)

	s.browse("takeScreenshots", s.startLoginProxy("ben"))
	s.browse("checkAccessibility", s.webUIOf("anna"))
	s.browse("useKeyboardWithoutJavaScript", s.webUIOf("anna"))
}

// The times are logged, not asserted: they depend on the machine.
func TestWebUIWith5000DelegationsStaysUnder150MiB(t *testing.T) {
	needFullRun(t)
	small := newScene(t)
	s := newScene(t)
	small.startFinance()
	small.Create(small.Reconciliation("model").Build())
	status := small.AwaitPhase("model", v1alpha1.PhaseCompleted).Status

	const jobs = 5000
	job := func(i int) *v1alpha1.Delegation { return s.Reconciliation(fmt.Sprint("run-", i)).Build() }

	// The jobs would delay every later test whose inbox covers the whole cluster.
	defer workqueue.ParallelizeUntil(t.Context(), 16, jobs, func(i int) {
		if err := s.Client.Delete(t.Context(), job(i)); err != nil {
			t.Error(err)
		}
	})

	workqueue.ParallelizeUntil(t.Context(), 16, jobs, func(i int) {
		d := job(i)
		if err := s.Client.Create(t.Context(), d); err != nil {
			t.Error(err)
			return
		}

		d.Status = *status.DeepCopy()
		if err := s.Client.Status().Update(t.Context(), d); err != nil {
			t.Error(err)
		}
	})

	start := time.Now()
	address, process := s.startWebUI("--token", issueToken("anna", time.Hour), "-n", s.Namespace)
	t.Logf("address after %s", time.Since(start))
	s.browse("listMany", address)

	peak := process.PeakMemory() >> 20
	t.Logf("peak memory: %d MiB", peak)
	if peak >= 150 {
		t.Errorf("the web UI took %d MiB, want less than 150", peak)
	}
}
