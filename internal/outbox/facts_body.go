// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"

	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file checks that the message can be built, and that each attempt has the same body.

// checkBody returns why the current body can't be sent, or nil. The body is immutable once an attempt may have arrived.
func (dec *decision) checkBody() *record.Report {
	if dec.Body.Problem != nil {
		return dec.Body.Problem
	}
	if dec.hasOtherBody() {
		return dec.explain(text.SourceChange, "digest", dec.attempt.Body)
	}
	return nil
}

// hasOtherBody reports whether the current body differs from that of an attempt that may have arrived.
func (dec *decision) hasOtherBody() bool {
	return !dec.record.IsUnsent() && dec.attempt.Body != "" && dec.Body.Digest != dec.attempt.Body
}

// isReplyBodyLost reports whether a reply that the agent may have can never be built again, typically because its job
// no longer has the question that it was encoded for. The user can't fix that, so the reply doesn't wait for them.
func (dec *decision) isReplyBodyLost() bool {
	permanent := dec.Body.Problem != nil && dec.Body.Problem.Phase.Finished()
	return permanent && dec.record.IsReply() && !dec.record.IsUnsent()
}

func (dec *decision) checkEncoding() *record.Report {
	if dec.canEncode() {
		return nil
	}
	return dec.explain(text.NewerEncoding, "encoding", fmt.Sprint(dec.envelope.Encoding))
}

func (dec *decision) canEncode() bool {
	return dec.envelope.Encoding <= record.LatestEncoding
}
