// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const orderSchema = `{"type":"object","properties":{
	"copies":{"title":"Copies","type":"integer","exclusiveMinimum":0},
	"payee":{"title":"Payee","type":"string","maxLength":5}}}`

func TestEachWrongFieldIsMarkedUnderItsTitle(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", askWithSchema(orderSchema))
	s.ask(s.Delegation("order"))
	page := s.linkOf("anna")("inbox/order")

	refused := request(t, page, readHiddenFields(t, page)+"&field0=0&field1=Northwind")

	expectInOrder(t, visibleText(refused), "correct “Copies”, “Payee”",
		"Copies", "the form asks for more than 0", "Payee", "the form asks for at most 5 characters")
}

func TestFormWithOnlyOptionalFieldsCanBeSentEmpty(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", askWithSchema(orderSchema))
	s.ask(s.Delegation("order"))
	page := s.linkOf("anna")("inbox/order")

	expectResponse(t, request(t, page, readHiddenFields(t, page)+"&field0=&field1="), http.StatusOK)

	assert.Equal(t, "the reply", state.FormData(s.Get("order-reply-1")), "{}")
}

func TestInputStaysAfterTheAgentRefusesIt(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		question object
		form     string
		want     []string
	}{
		"a form": {
			askWithSchema(orderSchema), "&field0=2&field1=A%26B",
			[]string{`value="2"`, ">A&amp;B</textarea>", "copies: 2, payee: &#34;A&amp;B&#34;"},
		},
		"an ADK workflow's number": {askLikeADK(`{"type":"integer"}`), "&field0=27", []string{`value="27"`}},
		"an ADK workflow's text":   {askLikeADK(`{"type":"string"}`), "&field0=Northwind", []string{">Northwind</textarea>"}},
		"a text":                   {task("INPUT_REQUIRED", "To whom?", nil), "&text=Northwind", []string{">Northwind</textarea>"}},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t)
			s.StartManager()
			s.startRefusingReplies(tc.question, "no such payee")
			s.ask(s.Delegation("order"))
			page := s.linkOf("anna")("inbox/order")

			request(t, page, readHiddenFields(t, page)+tc.form)
			s.AwaitPhase("order-reply-1", v1alpha1.PhaseRejected)

			awaitPage(t, page, "no such payee", "Send reply")
			expectResponse(t, request(t, page, ""), http.StatusOK, tc.want...)
		})
	}
}

func askLikeADK(schema string) object {
	args := object{"interruptId": "c-1", "message": "Which order?", "response_schema": json.RawMessage(schema)}
	asking := task("INPUT_REQUIRED", "", nil)
	asking["status"].(object)["message"].(object)["parts"] = []object{{
		"data":     object{"id": "c-1", "name": "adk_request_input", "args": args},
		"metadata": object{"adk_type": "function_call", "adk_is_long_running": true},
	}}

	return asking
}

func (s scene) startRefusingReplies(question object, reason string) {
	var sends atomic.Int32
	address := harness.StartRPCAgent(s.t, func(call harness.RPCCall) harness.RPCResponse {
		switch {
		case call.Method == "GetTask":
			return harness.RPCResponse{Result: question}
		case call.Method != harness.SendMessage:
			return harness.RPCResponse{Result: object{"tasks": []any{}}}
		case sends.Add(1) == 1:
			return harness.RPCResponse{Result: object{"task": question}}
		default:
			return harness.RPCResponse{Error: object{"code": -32602, "message": reason}}
		}
	})
	s.Create(s.RemoteAgent(address).Endpoint(address).Build())
}

func TestAuthorIsToldWhoCanApproveInsteadOfGettingTheForm(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", task("INPUT_REQUIRED", "Pay?", nil))
	s.Shell(`kubectl patch remoteagent finance --type=merge -p '{"spec":{"preventSelfApproval":true}}'`)
	s.Shell("kubectl delegation create pay --agent finance --text Pay --as=anna")
	s.AwaitQuestion("pay", 1)

	own := request(t, s.linkOf("anna")("inbox/pay"), "")
	other := request(t, s.linkOf("ben")("inbox/pay"), "")

	assert.Contains(t, "the author's page", own.body, "Ask another user")
	assert.Omits(t, "the author's page", own.body, "<form")
	assert.Contains(t, "another user's page", other.body, "Send reply")
}

func TestWaitingSummaryLinksTheJobThatItWaitsFor(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.newDelivery("good", "now").start()
	s.newDelivery("slow", "now ask=Pay?").start()
	batch := &v1alpha1.ValueSource{ResultsOf: &v1alpha1.ResultsReference{Delegations: []string{"good", "slow"}}}
	s.Create(s.Script("sum", "now").Agent("good").Part(v1alpha1.Part{ValueFrom: batch}).Build())
	page := s.linkOf("anna")("conversation/sum")

	awaitPage(t, page, "1 of 2 done")

	got := request(t, page, "")
	assert.Contains(t, "the page", got.body, `/slow">slow</a>`)
	assert.Omits(t, "the page", visibleText(got), "Doesn't open")
}

func TestSearchFindsWordsBeyondTheTitle(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.Create(s.Delegation("long").With(titled(strings.Repeat("word ", 60) + "Northwind")).Build())

	found := request(t, s.linkOf("anna")("work")+"?q=northwind", "")

	assert.Equal(t, "rows", countRows(found), 1)
}

func TestCancellationsAtOnceAllSucceed(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.grant("emil", editor, viewer)
	s.Create(s.Delegation("pay").Build())
	server := s.StartRace(harness.AmendDelegation, 2)

	s.Shell(`for user in anna emil; do kubectl delegation cancel pay --as=$user --server=` + server + ` & pids="$pids $!"; done
		for pid in $pids; do wait $pid || exit; done`)

	assert.Equal(t, "spec.cancel", s.Get("pay").Spec.Cancel, true)
}
