// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package kagent reads what the runtimes of kagent 0.10 and 1.0 add to the conventions of ADK.
package kagent

import (
	"regexp"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/adk"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Dialect is that of kagent.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{
		Forms:      []forms.Form{hitlForm{}, confirmationForm{}},
		Extensions: []string{HITLExtension},
		AnswerKeys: []string{HITLExtension},
		// In each list, the first is that of 0.10, and the second that of 1.0.
		MarkPrefixes: []string{"kagent_", "kagent.dev/a2a/"},
		// A real total is under https://kagent.dev/extensions/usage/v1.
		CallUsage:   map[string][]string{"kagent_usage_metadata": nil, "kagent.dev/a2a/usage": nil},
		Bookkeeping: []*regexp.Regexp{regexp.MustCompile("^kagent_" + adk.BookkeepingKeys)},
	}
}

// ReadReport implements [dialect.Dialect].
func (Dialect) ReadReport(report *dialect.Report) {
	switch {
	case report.Says("Tool call was rejected by user"):
		report.StandsInFor(wire.CallRejected)
	case report.Has("status", "confirmation_requested"):
		report.StandsInFor(wire.CallAwaitingApproval)
	}
}

// plainRejection matches the data that kagent-langgraph gets for a rejection.
var plainRejection = regexp.MustCompile(`^\{"decision_type":"reject"(,"rejection_reason":"([^"\\]|\\.)+")?\}$`)

// ReadReply implements [dialect.Dialect].
func (Dialect) ReadReply(part forms.Part, reply *dialect.Reply) {
	decision := part.Data.Get("decision_type")
	reply.AddAnswer(decision)

	// A batch also approves the calls that it doesn't name.
	approves := decision.Str == "approve" || decision.Str == "batch"
	resumes := approves || decision.Str == "reject" || part.Metadata.Get("kagent_type").Exists()
	reply.ApprovesNewestCall = reply.ApprovesNewestCall || approves
	reply.ActsInAnyMessage = reply.ActsInAnyMessage || resumes

	if part.Data.Raw == `{"decision_type":"approve"}` {
		reply.Summary = dialect.Approved
	} else if plainRejection.MatchString(part.Data.Raw) {
		reply.Summary = dialect.Rejected(part.Data.Get("rejection_reason").Str)
	}
}
