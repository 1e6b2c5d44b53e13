// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestDecisionIsPendingUntilAManagerAppliesIt(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	manager := s.StartManager()
	d := s.newDelivery("pay", "now")
	d.becomeUnknownWithTask()
	manager.Stop()

	d.run("resolve", "--done", "--wait=false")
	page := visibleText(request(t, s.linkOf("anna")("inbox/pay"), ""))

	assert.Contains(t, "the page", page, "admin has chosen Done, which hasn't taken effect")
	assert.Omits(t, "the page", page, "Decided")
}

func TestInboxConfirmsTheCancellationOfAFailedJob(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	d := s.newDelivery("pay", "now fail=1")
	d.start()
	s.AwaitPhase("pay", v1alpha1.PhaseFailed)

	d.run("cancel")
	page := visibleText(request(t, s.linkOf("anna")("inbox/pay"), ""))

	assert.Contains(t, "the page", page, "a cancellation was requested by admin")
}

func TestReplyThatIsMarkedAsDoneIsNotCalledAccepted(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	d := s.newDelivery("pay", "now ask=Pay?")
	d.start()
	s.AwaitQuestion("pay", 1)
	d.agent.Set(harness.Switches{SendStatus: http.StatusInternalServerError})
	d.run("reply", "yes")
	s.AwaitPhase("pay-reply-1", v1alpha1.PhaseUnknown)
	form := visibleText(request(t, s.linkOf("anna")("inbox/pay-reply-1"), ""))

	s.Shell("kubectl delegation resolve pay-reply-1 --done")
	page := visibleText(request(t, s.linkOf("anna")("inbox/pay"), ""))

	assert.Omits(t, "the reply's form", form, "adopt")
	assert.Contains(t, "the job's page", page, "hasn't confirmed it")
	assert.Omits(t, "the job's page", page, "has the reply", "has accepted")
}

func TestSummaryIsNotGivenUpWhileRetriesCanCompleteIt(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.newDelivery("good", "now").start()
	s.newDelivery("bad", "now fail=1").start()
	batch := &v1alpha1.ValueSource{ResultsOf: &v1alpha1.ResultsReference{Delegations: []string{"good", "bad"}}}
	s.Create(s.Script("sum", "now").Agent("good").Part(v1alpha1.Part{ValueFrom: batch}).Build())
	s.AwaitReason("sum", v1alpha1.ReasonDependencyFailed)

	page := visibleText(request(t, s.linkOf("anna")("inbox/sum"), ""))

	assert.Contains(t, "the page", page, "kubectl delegation retry")
	assert.Omits(t, "the page", page, "Retries can't provide")
}
