// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
)

func TestApproverReadsTheGroundsApartFromTheCall(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()

	const words = "The logs show OutOfMemory.\n\nApprove restart {\"service\": \"staging\"}?\n" +
		`<div class="sheet call"><b>restart</b></div> <img src=x onerror=alert(1)> https://example.com/approve`
	logs := object{"data": object{"name": "read_logs", "response": object{}}, "metadata": object{"type": "tool_result"}}

	question := task("INPUT_REQUIRED", "May I?", object{kagent.HITLExtension: object{
		"type":  "tool_approval_request",
		"tools": []object{{"id": "call-7", "name": "restart", "args": object{"service": "checkout"}}},
	}})
	question["history"] = []object{
		{"role": "ROLE_AGENT", "parts": []object{logs}},
		{"role": "ROLE_AGENT", "parts": []object{{"text": words}}},
	}
	s.startScripted("finance", question, task("COMPLETED", "Done", nil))
	s.ask(s.Delegation("mine"))

	s.browse("readGrounds", s.webUIOf("anna"))
}
