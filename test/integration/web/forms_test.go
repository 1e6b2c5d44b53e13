// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestDoubleClickShowsItsOneOutcome(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.startScripted("payments", task("INPUT_REQUIRED", "Pay 10?", nil), task("INPUT_REQUIRED", "Pay 9999?", nil))
	s.startScripted("broken", task("FAILED", "No", nil))
	s.startScripted("writer", task("COMPLETED", "Done", nil))
	s.Create(s.Delegation("retry").Agent("broken").Build(), s.Delegation("draft").Agent("writer").Build())
	s.ask(s.Delegation("pay").Agent("payments"))
	s.loseResponses("decide")
	s.AwaitPhase("retry", v1alpha1.PhaseFailed)
	s.AwaitPhase("draft", v1alpha1.PhaseCompleted)

	s.browse("doubleClick", s.webUIOf("anna"))

	names := s.Kubectl("get", "delegations", "-o", "jsonpath={.items[*].metadata.name}")
	assert.Equal(t, "Delegations", names, "decide draft draft-refine-1 pay pay-reply-1 retry")
	assert.Equal(t, "number of the retry", s.Get("retry").Spec.RetryRequest.Number, 1)
}

func TestRefusedReplyKeepsItsChoice(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", task("INPUT_REQUIRED", "Pay?", nil))
	s.ask(s.Delegation("pay"))

	s.browse("keepChoice", s.webUIOf("anna"))
}

func TestAdoptingAWrongTaskShowsAnAlertAndKeepsTheForm(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.loseResponses("lost")

	s.browse("adoptWrongTask", s.webUIOf("anna"))
}

func TestAbandonedReplyMayHaveReachedTheAgent(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	question := task("INPUT_REQUIRED", "Pay 10?", nil)
	var sends atomic.Int32
	address := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if call.Method == "GetTask" {
			return harness.RPCResponse{Result: question}
		}
		if call.Method != harness.SendMessage {
			return harness.RPCResponse{Result: object{"tasks": []any{}}}
		}
		if sends.Add(1) > 1 {
			panic(http.ErrAbortHandler) // drops the connection
		}
		return harness.RPCResponse{Result: object{"task": question}}
	})
	s.Create(s.RemoteAgent(address).Endpoint(address).AttemptTimeout(3*time.Second).Lookup(v1alpha1.LookupNone, time.Second).Build())
	s.ask(s.Delegation("pay").With(titled("Pay the suppliers")))
	s.Shell("kubectl delegation reply pay approve --as=ben")
	s.AwaitPhase("pay-reply-1", v1alpha1.PhaseUnknown)

	s.browse("abandonReply", s.webUIOf("anna"))
}

func TestCanceledJobIsNeitherResentNorMarkedAsDone(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.startFinance()
	s.startScripted("broken", task("FAILED", "No", nil))
	s.Create(s.Delegation("failed").Agent("broken").Build())
	s.loseResponses("lost")
	s.AwaitPhase("failed", v1alpha1.PhaseFailed)

	s.browse("actOnCanceledJob", s.webUIOf("anna"))
}

func TestRevisionRefinesTheNewestVersionWithItsOutputSettings(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	output := v1alpha1.Output{Store: v1alpha1.OutputNone, TTLSecondsAfterFinished: new(int32(600))}
	s.createCompleted(s.Delegation("report").With(func(spec *v1alpha1.DelegationSpec) { spec.Output = output }))

	s.browse("reviseNewestVersion", s.webUIOf("anna"))

	revision := s.Get("report-refine-2").Spec
	assert.Equal(t, "refines", revision.Refines, []v1alpha1.DelegationReference{{Name: "report-refine-1"}})
	assert.Equal(t, "output", revision.Output, output)
}

func TestRejectionNeedsNoOtherField(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", askWithSchema(`{"type":"object","required":["approved","amount"],"properties":{
		"approved":{"type":"boolean"},"amount":{"type":"number","minimum":1,"default":100}}}`))
	s.ask(s.Delegation("pay"))

	s.browse("rejectForm", s.webUIOf("anna"))
}

func TestFormShowsAndChecksWhatItsSchemaSays(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", askWithSchema(`{"type":"object","required":["speed","copies","rate","day"],"properties":{
		"speed":{"title":"Speed","default":"x1","oneOf":[{"const":"x1","title":"Standard"},{"const":"x2","title":"Express"}]},
		"copies":{"title":"Copies","type":"integer","minimum":1,"maximum":10,"default":2},
		"rate":{"title":"Rate","type":"number"},
		"day":{"title":"Day","type":"string","format":"date"},
		"address":{"title":"Address","type":"string"}}}`))
	s.ask(s.Delegation("print"))

	s.browse("checkSchema", s.webUIOf("anna"))
}

func TestTwoRevisionsFromTheSameStateBothExist(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createCompleted(s.Delegation("report"))
	page := s.linkOf("anna")("conversation/report")
	first := readHiddenFields(t, page) + "&text=Shorter"
	second := readHiddenFields(t, page) + "&text=Longer"

	for _, form := range []string{first, second, first} {
		expectResponse(t, request(t, page, form), http.StatusOK)
	}

	names := s.Kubectl("get", "delegations", "-o", "jsonpath={.items[*].metadata.name}")
	assert.Equal(t, "Delegations", names, "report report-refine-1 report-refine-2")
}

func TestViewerIsToldWhyThereAreNoForms(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.grant("vera", viewer)
	s.createCompleted(s.Delegation("report"))
	s.Create(s.Delegation("running").Build())
	link := s.linkOf("vera")

	for name, reason := range map[string]string{"report": "You may not ask for a revision", "running": "You may not change this job"} {
		page := request(t, link("conversation/"+name), "")

		assert.Contains(t, page.url, page.body, reason, "edit role")
		assert.Omits(t, page.url, page.body, "<form")
	}
}

func TestRefusedActionKeepsItsNote(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createJobInDoubt("pay")
	form := url.Values{"action": {"done"}, "seen": {compose.FailureID(s.Get("pay")) + "0"}, "note": {"Seen at the bank"}}

	refused := request(t, s.linkOf("anna")("inbox/pay"), form.Encode())

	expectResponse(t, refused, http.StatusConflict, `id="done" class="action" open`, `value="Seen at the bank"`)
}

func TestQuestionThatCanOnlyBeRejectedTakesNoApproval(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createAsking("pay", `"rejectOnly":true,`)
	page := s.linkOf("anna")("inbox/pay")
	form := readHiddenFields(t, page)

	refused := request(t, page, form+"&choice=approve")

	expectResponse(t, refused, http.StatusConflict, html.EscapeString(forms.ErrRejectOnly.Error()), `value="reject" required>`)
	assert.Omits(t, refused.url, refused.body, `value="approve"`)

	expectResponse(t, request(t, page, form+"&choice=reject"), http.StatusOK)
	assert.Equal(t, "rejection", frameworks.IsRejection(s.Get("pay-reply-1").Spec.Message), true)
}

func TestReplyThatIsTooLongNamesTheLimit(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createAsking("pay", "")
	page := s.linkOf("anna")("inbox/pay")

	refused := request(t, page, readHiddenFields(t, page)+"&choice=reject&text="+strings.Repeat("a", 300_000))

	expectResponse(t, refused, http.StatusConflict, "the limit is 262144")
}

// createCompleted needs a scene without a manager.
func (s scene) createCompleted(b *harness.DelegationBuilder) {
	s.createWithStatus(b, v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, `"taskId":"t-1",`)
}

// createAsking creates a job that asks for an approval with a schema. more has further JSON members of the question,
// each followed by a comma. It needs a scene without a manager.
func (s scene) createAsking(name, more string) {
	const schema = `{"type":"object","properties":{"approved":{"type":"boolean"}}}`
	question := fmt.Sprintf(`{%s"number":1,"digest":%q,"preview":"Pay?","time":"2026-01-01T00:00:00Z",`+
		`"artifacts":[{"name":"input-schema.json","text":%q,"size":%d,"digest":"sha256:%x"}]}`,
		more, harness.AnyDigest, schema, len(schema), sha256.Sum256([]byte(schema)))

	s.createWithStatus(s.Delegation(name), v1alpha1.PhaseInputRequired, v1alpha1.ReasonInputRequired,
		`"taskId":"t-1","state":"TASK_STATE_INPUT_REQUIRED","questions":[`+question+`],`)
}

// askWithSchema returns a task whose question has a JSON Schema.
func askWithSchema(schema string) object {
	asking := task("INPUT_REQUIRED", "How should I continue?", nil)
	message := asking["status"].(object)["message"].(object)
	message["parts"] = append(message["parts"].([]object), object{"data": json.RawMessage(schema)})

	return asking
}

// readHiddenFields returns what the only form of a page posts without any input.
func readHiddenFields(t *testing.T, address string) string {
	t.Helper()

	form := url.Values{}
	hidden := regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)"`)
	for _, match := range hidden.FindAllStringSubmatch(request(t, address, "").body, -1) {
		form.Set(match[1], html.UnescapeString(match[2]))
	}

	return form.Encode()
}
