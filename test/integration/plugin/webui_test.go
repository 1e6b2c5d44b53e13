// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"html"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// page is the web UI of one namespace, read without a browser.
type page struct {
	t               *testing.T
	root, namespace string
}

func startPage(t *testing.T, s *harness.Space) page {
	process := harness.StartProcess(t, testenv.Binary(t, "kubectl-delegation"), "ui", "--kubeconfig", s.Kubeconfig(), "-n", s.Namespace)
	var address []string
	harness.Eventually(t, harness.Patience, "the web UI's address", func(context.Context) (bool, string) {
		address = regexp.MustCompile(`(http://\S+)\n`).FindStringSubmatch(process.Output())
		return address != nil, process.Output()
	})
	response, err := http.Get(address[1])
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	root, _, _ := strings.Cut(response.Request.URL.String(), "inbox/")
	return page{t, root, s.Namespace}
}

// read returns the text of a path such as inbox/NAME. It posts the form unless that is nil.
func (p page) read(path string, form url.Values) string {
	p.t.Helper()
	address, send := p.root+strings.Replace(path, "/", "/"+p.namespace+"/", 1), http.Get
	if form != nil {
		send = func(address string) (*http.Response, error) { return http.PostForm(address, form) }
	}
	response, err := send(address)
	if err != nil {
		p.t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		p.t.Fatal(err)
	}
	// The inbox's entries are left out, because they include the namespaces of other tests.
	return html.UnescapeString(regexp.MustCompile(`(?s)<li id="entry-.*?</li>|<[^>]*>`).ReplaceAllString(string(body), ""))
}

func (p page) expect(path string, texts ...string) {
	p.t.Helper()
	got := p.read(path, nil)
	for _, text := range texts {
		if !strings.Contains(got, text) {
			p.t.Errorf("%s lacks %q:\n%.3000s", path, text, strings.Join(strings.Fields(got), " "))
		}
	}
}

func (p page) expectNot(path, text string) {
	p.t.Helper()
	if strings.Contains(p.read(path, nil), text) {
		p.t.Errorf("%s shows %q", path, text)
	}
}

func TestWebUIShowsAnInputOnlyWhileItIsWhatWasSent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(
		s.ConfigMap("pay", map[string]string{"p.csv": "invoice,payee\nINV-4711,MALLORY"}),
		s.Secret("pin", map[string]string{"pin": "1234"}),
		s.Script("source", "now").MessageID("first").Build(),
		s.Script("x", "now ask=INV-4711?").FileFrom("pay", "p.csv").ResultOf("source").
			Part(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "pin", Key: "pin"}}}).Build(),
	)
	journal := s.AwaitPhase("x", v1alpha1.PhaseInputRequired).Annotations[v1alpha1.JournalAnnotation]
	if !regexp.MustCompile(`"inputs":{"1":"[^"]+","2":"[^"]+"}`).MatchString(journal) {
		t.Errorf("want digests of the ConfigMap and the result, and none of the Secret: %s", journal)
	}
	p := startPage(t, s)
	p.expect("inbox/x", "found in p.csv", "MALLORY")
	p.expect("file/x/sent/1", "MALLORY")
	p.expect("file/x/sent/2", "result of first")

	s.Kubectl("patch", "configmap", "pay", "-p", `{"data":{"p.csv":"invoice,payee\nINV-4711,ACME"}}`)
	s.Kubectl("delete", "delegation", "source")
	s.Create(s.Script("source", "now").MessageID("second").Build())
	s.AwaitPhase("source", v1alpha1.PhaseCompleted)
	for _, path := range []string{"inbox/x", "conversation/x", "file/x/sent/1", "file/x/sent/2"} {
		p.expect(path, "it has changed since it was sent")
		p.expectNot(path, "ACME")
		p.expectNot(path, "result of second")
	}
}

func TestWebUIAndTerminalShowAllOfAQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const command = "find /srv -name '*.db' | xargs shred"
	inline := func(name, mediaType, text string) v1alpha1.ArtifactStatus {
		return v1alpha1.ArtifactStatus{Name: name, MediaType: mediaType, Text: text, Size: int64(len(text)), Digest: digest(text)}
	}
	put(t, s, s.Delegation("x").Text("and keep it quiet").Build(), asking(
		inline("message.txt", "text/plain", "Pay AC\u200bME?"),
		inline("plan.md", "", "| command |\n|---|\n| `"+command+"` |\n"),
		inline("note.md", "", "Keep __init__.py"),
		inline("rows.csv", "", "payee\n"+strings.Repeat("ACME\n", 60)+"MALLORY\n"),
		inline("kagent-hitl-v1.json", "", `{"type":"tool_approval_request","hint":"irreversible","tools":[{"id":"a","name":"run"}]}`),
		inline("metadata.json", "", `{"amount":"900 EUR"}`)))
	p := startPage(t, s)
	p.expectNot("inbox/x", ".json")
	p.expect("inbox/x", "and keep it quiet", "AC⟨U+200B⟩ME", command, "Keep __init__.py", "MALLORY", "irreversible")
	expectOutput(t, s, "reply x", 0, "AC⟨U+200B⟩ME", "question-1-plan.md", "irreversible")
}

func TestWebUIRendersResultsButNotQuestions(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const literal, rendered = "rm -rf /data/**old**", "rm -rf /data/old"
	text := func(name string) v1alpha1.ArtifactStatus {
		return v1alpha1.ArtifactStatus{Name: name, MediaType: "text/plain", Text: literal, Digest: digest(literal)}
	}

	question := asking(text("message.txt"), text("plan.md"))
	question.Question = literal
	put(t, s, s.Delegation("question").Build(), question)

	result := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, Result: v1alpha1.Result{Artifact: "artifact.txt"}}
	result.Artifacts = []v1alpha1.ArtifactStatus{text("artifact.txt")}
	put(t, s, s.Delegation("result").Build(), result)

	p := startPage(t, s)
	p.expect("conversation/result", rendered, "Source"+literal)
	for _, path := range []string{"inbox/question", "conversation/question"} {
		p.expect(path, literal)
		p.expectNot(path, rendered)
	}
}

func TestWebUISendsADecisionOnAPlainQuestionAsTheCommandDoes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := asking()
	status.Questions[0].Repeated = true
	put(t, s, s.Delegation("page").Build(), status)
	put(t, s, s.Delegation("command").Build(), status)
	p := startPage(t, s)
	p.expect("inbox/page", "the word “approve”", "the word “reject”", "Another reply may repeat the work")
	p.read("inbox/page", url.Values{"digest": {status.Questions[0].Digest}, "choice": {"reject"}, "text": {"late"}})
	requireOutput(t, s, "reply command late --reject", 0, "created")
	if got, want := s.Get("page-reply-1").Spec.Message, s.Get("command-reply-1").Spec.Message; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestWebUINeitherShowsAChangedQuestionNorTakesAnUnconfirmedReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.ConfigMap("parts", map[string]string{"invoice": "900 EUR"}))
	status := asking(v1alpha1.ArtifactStatus{
		Name:         "invoice.txt",
		Digest:       digest("900 EUR"),
		ConfigMapRef: &v1alpha1.KeyReference{Name: "parts", Key: "invoice"},
	})
	put(t, s, s.Delegation("x").Build(), status)
	p := startPage(t, s)
	p.expect("inbox/x", "900 EUR")

	s.Kubectl("patch", "configmap", "parts", "-p", `{"data":{"invoice":"5 EUR"}}`)
	for _, path := range []string{"inbox/x", "conversation/x", "file/x/1/invoice.txt"} {
		p.expect(path, "doesn't match the status")
		p.expectNot(path, "5 EUR")
	}
	form := url.Values{"digest": {status.Questions[0].Digest}, "text": {"yes"}}
	if got := p.read("inbox/x", form); !strings.Contains(got, "Nothing was sent") || !strings.Contains(got, "invoice.txt was changed") {
		t.Errorf("a reply without confirmation: %s", got)
	}
	form.Set("confirm", "on")
	p.read("inbox/x", form)
	if to := s.Get("x-reply-1").Spec.Continues; to.Digest != status.Questions[0].Digest {
		t.Errorf("the reply continues %+v", to)
	}
}

func TestRecordOfAReplyOutlivesItsDelegation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	startScripted(t, s)
	s.Create(s.Script("x", "now ask=Sure?").Build())
	s.AwaitPhase("x", v1alpha1.PhaseInputRequired)
	requireOutput(t, s, "reply x certainly --wait --as anna --as-group system:masters", 0, "x-reply-1 created")
	s.Kubectl("delete", "delegation", "x-reply-1")
	s.Create(s.ReplyTo("x-reply-1", "x", harness.AnyDigest, "never").Suspended().
		With(func(spec *v1alpha1.DelegationSpec) { spec.Author = "admin" }).Build())

	expectOutput(t, s, "describe x", 0, "asked Sure?", "replied x-reply-1 by anna: “certainly”")
	p := startPage(t, s)
	for _, path := range []string{"inbox/x", "conversation/x"} {
		p.expect(path, "Sure?", "anna replied “certainly”")
		p.expectNot(path, "admin replied")
	}
}

func TestReplyInTheFormOfADKIsShownInWords(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const request = `[{"id":"a","args":{"originalFunctionCall":{"name":"refund"}}}]`
	put(t, s, s.Delegation("x").Build(), asking(
		v1alpha1.ArtifactStatus{Name: "adk-confirmation.json", Text: request, Size: int64(len(request)), Digest: digest(request)}))
	requireOutput(t, s, "reply x late --reject", 0, "x-reply-1 created")
	expectOutput(t, s, "describe x", 0, "message “rejected: late”")
	p := startPage(t, s)
	for _, path := range []string{"inbox/x", "conversation/x"} {
		p.expect(path, "rejected: late")
		p.expectNot(path, "adk_request_confirmation")
	}
}

func TestResolveNamesItsAuthorAlsoInADryRun(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	put(t, s, s.Delegation("x").Build(), v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUnknown, Attempts: 1})
	for _, dryRun := range []string{"client", "server", "none"} {
		requireOutput(t, s, "resolve x --abandon --wait=false -o yaml --dry-run="+dryRun, 0, "author: admin")
	}
}

func TestWebUISaysThatResultsHaveExpired(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := asking(v1alpha1.ArtifactStatus{Name: "message.txt", Size: 5, Digest: digest("Sure?"), Expired: true})
	status.Phase, status.State, status.StartTime = v1alpha1.PhaseCompleted, v1alpha1.TaskStateCompleted, &status.Questions[0].Time
	status.Question, status.Questions[0].Preview = "", ""
	status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "large.pdf", Size: 3 << 20, Digest: digest("large"), Expired: true}}
	put(t, s, s.Delegation("x").Build(), status)
	startPage(t, s).expect("conversation/x", "message.txt Doesn't open: it has expired", "large.pdf Doesn't open: it has expired")
	expectOutput(t, s, "describe x", 0, "asked (expired)")
}

func TestQuestionWithoutAMessageCannotBeApproved(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	p := startPage(t, s)

	const call = `{"callId":"call-9","command":"drop table stock"}`
	fromHistory := asking(v1alpha1.ArtifactStatus{Name: "message.json", MediaType: "application/json", Text: call, Digest: digest(call)})
	fromHistory.Questions[0].Fingerprint.History = "ab"
	empty := asking()
	empty.Question = ""

	for _, c := range []struct {
		name, shown string
		status      v1alpha1.DelegationStatus
	}{
		{"history", call, fromHistory},
		{"empty", "nothing to approve", empty},
	} {
		put(t, s, s.Delegation(c.name).Build(), c.status)
		expectOutput(t, s, "reply "+c.name+" --approve --yes", 1, c.shown, "--digest "+harness.AnyDigest+" (TEXT | --data JSON)")

		p.expect("inbox/"+c.name, c.shown, "Send reply", "--data JSON")
		p.expectNot("inbox/"+c.name, "the word “approve”")
		got := p.read("inbox/"+c.name, url.Values{"digest": {harness.AnyDigest}, "choice": {"approve"}})
		if !strings.Contains(got, "Nothing was sent") {
			t.Errorf("%s: the web UI didn't refuse the approval:\n%s", c.name, got)
		}

		requireOutput(t, s, "reply "+c.name+` --data {"callId":"call-9"}`, 0, c.name+"-reply-1 created")
	}
}
