// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

type object = map[string]any

// startScripted starts an agent whose task moves to the next of the given states with each message.
func (s scene) startScripted(name string, states ...object) {
	var mu sync.Mutex
	at := -1
	address := harness.StartRPCAgent(s.t, func(call harness.RPCCall) harness.RPCResponse {
		mu.Lock()
		defer mu.Unlock()
		switch call.Method {
		case harness.SendMessage:
			at = min(at+1, len(states)-1)
			return harness.RPCResponse{Result: object{"task": states[at]}}
		case "GetTask":
			return harness.RPCResponse{Result: states[at]}
		}
		return harness.RPCResponse{Result: object{"tasks": []any{}}}
	})
	s.Create(s.RemoteAgent(address).Endpoint(address).Named(name).Build())
}

func task(state, text string, metadata object, files ...object) object {
	message := object{"messageId": fmt.Sprint(state, len(text)), "role": "ROLE_AGENT", "parts": []object{{"text": text}}, "metadata": metadata}
	for extension := range metadata {
		message["extensions"] = []string{extension}
	}
	task := object{"id": "t-1", "contextId": "c-1", "status": object{"state": "TASK_STATE_" + state, "message": message}}
	if files != nil {
		task["artifacts"] = []object{{"artifactId": "a-1", "parts": files}}
	}
	return task
}

// loseResponses makes Delegations whose outcome is unknown.
func (s scene) loseResponses(names ...string) {
	lossy := harness.StartAgent(s.t, "--dedup=false", fmt.Sprint("--lose-responses=", len(names)))
	s.Create(s.RemoteAgent(lossy.URL).Named("consolidation").AttemptTimeout(3*time.Second).Lookup(v1alpha1.LookupNone, time.Second).Build())
	for _, name := range names {
		s.Create(s.reconciliation(name).Agent("consolidation").With(titled("Import the trial balance")).Build())
	}
	for _, name := range names {
		s.AwaitPhase(name, v1alpha1.PhaseUnknown)
	}
}

func titled(text string) func(*v1alpha1.DelegationSpec) {
	return func(spec *v1alpha1.DelegationSpec) { spec.Message.Parts[0].Text = &text }
}

// This is the check that CI runs. The proxy does what an OIDC proxy does after the login, below a path of its own.
func TestUserWithOnlyAnOIDCTokenApprovesInTheBrowser(t *testing.T) {
	needBrowser(t)
	t.Parallel()
	s := newScene(t)
	s.startFinance()
	address, _ := s.startWebUI("--shared=127.0.0.1:0", "--namespaces", "default,"+s.Namespace)
	target, _ := url.Parse(address)
	token := issueToken("ben", time.Hour)
	proxy := httptest.NewServer(http.StripPrefix("/agents", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Header.Set("Authorization", "Bearer "+token)
	}}))
	t.Cleanup(proxy.Close)
	s.browse("approve", proxy.URL+"/agents/")
	spec := s.Get("mine-reply-1").Spec
	if spec.Author != "ben" || *spec.Message.Parts[0].Text != "approve" || spec.Continues.Digest != s.Get("mine").Status.Questions[0].Digest {
		t.Errorf("%+v", spec)
	}
}

func TestConcurrentAndStalePagesSendOneReplyPerQuestion(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.startScripted("payments", task("INPUT_REQUIRED", "Pay 10?", nil), task("INPUT_REQUIRED", "Pay 9999?", nil))
	s.ask(s.reconciliation("mine"))
	s.ask(s.Delegation("pay").Agent("payments"))
	s.browse("replyTwice", s.webUIOf("anna"), s.webUIOf("ben"))
	if names := s.Kubectl("get", "delegations", "-o", "jsonpath={.items[*].metadata.name}"); names != "mine mine-reply-1 pay pay-reply-1" {
		t.Error(names)
	}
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
	s.startScripted("writer", task("INPUT_REQUIRED", "Publish?", nil,
		object{"filename": "draft.txt", "text": strings.Repeat("word ", 50000)}), task("COMPLETED", "Done", nil))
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
		task("INPUT_REQUIRED", "May I?", object{forms.HITLExtension: object{
			"type":  "tool_approval_request",
			"tools": []object{{"id": "call-7", "name": "delete_pod", "args": object{"name": "web-0"}}},
		}}),
		task("INPUT_REQUIRED", "I need details.", object{forms.HITLExtension: object{
			"type":      "ask_user_request",
			"id":        "call-8",
			"questions": []object{{"question": "Where?", "choices": []string{"east", "west"}}, {"question": "How many?"}},
		}}),
		task("AUTH_REQUIRED", "The token has expired.", nil), task("COMPLETED", "Done", nil))
	s.ask(s.Delegation("mine"))
	s.browse("fillForms", s.webUIOf("anna"))
}

// withSchema adds a data part with a flat JSON Schema to a question.
func withSchema(task object) object {
	message := task["status"].(object)["message"].(object)
	message["parts"] = append(message["parts"].([]object), object{"data": object{
		"type": "object", "required": []string{"currency", "rate", "final"},
		"properties": object{
			"currency": object{"title": "Currency", "enum": []string{"CHF", "EUR", "USD"}},
			"rate":     object{"title": "Closing rate", "description": "Euros per unit", "type": "number"},
			"final":    object{"title": "Is this rate final?", "type": "boolean"},
			"source":   object{"type": "string"},
		},
	}})
	return task
}

const rateQuestion = "Three open items have no closing rate. " +
	"Which rate should I use?\n\nThe rates are at https://rates.example.com/2026-09."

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
	trap := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("a request left: %s", r.URL) }))
	defer trap.Close()
	source, err := os.ReadFile("testdata/hostile.txt")
	if err != nil {
		t.Fatal(err)
	}
	attack := strings.ReplaceAll(string(source), "TRAP", trap.URL) +
		"\u202egnp.exe Z" + strings.Repeat("\u030d", 300) + strings.Repeat("W", 500)
	svg := `<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"><image href="` + trap.URL + `"/></svg>`
	var picture bytes.Buffer
	if err := png.Encode(&picture, image.NewGray(image.Rect(0, 0, 3000, 20))); err != nil {
		t.Fatal(err)
	}
	files := []object{
		{"filename": "../../report.md", "text": attack + strings.Repeat("\n# Heading", 10000)},
		{"filename": "../page.html", "mediaType": "text/html", "text": attack},
		{"filename": "logo.svg", "mediaType": "image/svg+xml", "text": svg},
		{"filename": "fake.png", "mediaType": "image/png", "raw": []byte(svg)},
		{"filename": "wide.png", "raw": picture.Bytes()},
		{"filename": "table.csv", "text": "<script>alert(1)</script>\n<img src=x onerror=alert(1)>"},
		{"filename": "script", "url": "javascript:alert(1)"},
		{"filename": "remote.png", "mediaType": "image/png", "url": trap.URL},
	}
	s.startScripted("finance", task("INPUT_REQUIRED", attack, nil, files...), task("COMPLETED", attack, nil, files...))
	s.ask(s.Delegation("mine"))
	s.browse("withstandAgent", s.webUIOf("anna"))
}

const tableQuestion = `I found 3 unused volumes, none of which has been mounted in the last 90 days:

| volume | size    | storage class | last used by          |
|--------|---------|---------------|-----------------------|
| pv-a   | 100 GiB | standard      | shop/postgres-0       |
| pv-b   | 20 GiB  | fast          | shop/search-indexer-2 |
| pv-c   | 1 TiB   | archive       | books/ledger-export   |

Which should I delete?`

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
	s.Kubectl("label", "delegation", "volumes", v1alpha1.ScheduleLabel+"=cleanup")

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
	for _, command := range []string{
		"create|reconcile|--agent=finance|--text=Reconcile September 2026|" +
			"--from-configmap=september/ledger.csv|--from-configmap=september/bank.csv|--as=anna",
		"reply|reconcile|approve|--as=ben",
		"create|reconcile-final|--agent=finance|--text=Reconcile September 2026 with the final ledger|" +
			"--from-configmap=september/ledger.csv|--from-configmap=september/bank.csv|--as=anna",
	} {
		if ran := s.Plugin("", strings.Split(command+"|--wait", "|")...); ran.Code == 1 {
			t.Fatal(ran.Output)
		}
	}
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
	s.Create(
		s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Named("archive").Build(),
		s.Script("export", "now fail=2").Agent("archive").With(func(spec *v1alpha1.DelegationSpec) {
			spec.Retry = &v1alpha1.RetryPolicy{Limit: 1, Backoff: metav1.Duration{Duration: time.Second}}
		}).Build(),
	)
	s.AwaitPhase("export", v1alpha1.PhaseFailed)
	s.browse("takeScreenshots", s.webUIOf("ben"))
	s.browse("checkAccessibility", s.webUIOf("anna"))
	s.browse("useKeyboardWithoutJavaScript", s.webUIOf("anna"))
}

// The times are logged, not asserted: they depend on the machine.
func TestWebUIWith5000DelegationsStaysUnder150MiB(t *testing.T) {
	needFullRun(t)
	small, s := newScene(t), newScene(t)
	small.startFinance()
	small.Create(small.Reconciliation("model").Build())
	status := small.AwaitPhase("model", v1alpha1.PhaseCompleted).Status
	workqueue.ParallelizeUntil(t.Context(), 16, 5000, func(i int) {
		d := s.Reconciliation(fmt.Sprint("run-", i)).Build()
		err := s.Client.Create(t.Context(), d)
		if d.Status = *status.DeepCopy(); err == nil {
			err = s.Client.Status().Update(t.Context(), d)
		}
		if err != nil {
			t.Error(err)
		}
	})
	start := time.Now()
	address, page := s.startWebUI("--token", issueToken("anna", time.Hour), "-n", s.Namespace)
	t.Logf("address after %s", time.Since(start))
	s.browse("listMany", address)
	peak := page.PeakMemory() >> 20
	if t.Logf("peak memory: %d MiB", peak); peak >= 150 {
		t.Fail()
	}
}
