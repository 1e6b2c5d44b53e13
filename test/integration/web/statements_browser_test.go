// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestTimelineWarnsThatAResendMayHaveRepeatedTheWork(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	d := s.newDelivery("pay", "now")
	d.becomeUnknownWithTask()

	s.browse("readResend", s.webUIOf("anna"))

	assert.Equal(t, "tasks at the agent", len(d.agent.Tasks("pay")), 2)
}

func TestTimelineSaysThatTheAgentMayHaveAnAbandonedReply(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()

	var messages atomic.Int32
	question := task("INPUT_REQUIRED", "Pay 500?", nil)
	address := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if call.Method != harness.SendMessage {
			return harness.RPCResponse{Result: question}
		}
		if messages.Add(1) > 1 {
			panic(http.ErrAbortHandler)
		}
		return harness.RPCResponse{Result: object{"task": question}}
	})
	s.Create(s.RemoteAgent(address).Endpoint(address).AttemptTimeout(3*time.Second).Lookup(v1alpha1.LookupNone, time.Second).Build())
	s.ask(s.Delegation("pay"))

	s.Shell("kubectl delegation reply pay yes")
	s.AwaitPhase("pay-reply-1", v1alpha1.PhaseUnknown)
	s.Shell("kubectl delegation resolve pay-reply-1 --abandon")

	s.browse("readAbandonedReply", s.webUIOf("anna"))
	assert.Equal(t, "messages at the agent", messages.Load(), 2)
}

func TestHeldUpScheduleNamesItsRun(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()

	slow := s.newDelivery("slow", "hold")
	forbidding := s.Schedule("* * * * *", slow.job.Build())
	forbidding.Spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid
	s.Create(slow.remote.Build(), forbidding)
	s.Shell("kubectl delegation create slow-1 --from-schedule slow")

	s.Create(s.RemoteAgent("http://" + harness.FreeAddress(t)).Build())
	s.Create(s.Schedule("30 6 1 1 *", s.Delegation("down").Build()))
	s.Shell("kubectl delegation create down-1 --from-schedule down")

	s.browse("readHeldUpSchedules", s.webUIOf("anna"))

	assert.Contains(t, "describe", s.Shell("kubectl delegation describe slow"), "Runs are held up: a due run can't start until slow-")
}

func TestSummaryLeadsToTheCommandThatStartsItsLastJob(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.newDelivery("good", "now").start()
	s.AwaitPhase("good", v1alpha1.PhaseCompleted)

	later := s.Script("later", "now").Agent("good").Build()
	later.Spec.NotBefore = &metav1.Time{Time: time.Now().Add(time.Hour)}
	batch := &v1alpha1.ValueSource{ResultsOf: &v1alpha1.ResultsReference{Delegations: []string{"good", "later"}}}
	s.Create(later, s.Script("sum", "now").Agent("good").Part(v1alpha1.Part{ValueFrom: batch}).Build())

	s.browse("startAwaitedJob", s.webUIOf("anna"), issueToken("anna", time.Hour))

	s.AwaitPhase("later", v1alpha1.PhaseCompleted)
}

func TestAgentsShowWhenTheyLastResponded(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.newDelivery("good", "now").start()
	s.Create(s.RemoteAgent("http://" + harness.FreeAddress(t)).Build())

	s.browse("readLastResponse", s.webUIOf("anna"))
}

func TestOpenPageSaysThatAccessWasRevoked(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.Create(s.Delegation("pay").Build())

	s.browse("loseAccess", s.webUIOf("anna"))
}

func TestTimelineShowsTheCancellationOfAFailedOrUnknownJob(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.newDelivery("unknown", "now").becomeUnknownWithTask()

	failed := s.newDelivery("failed", "now")
	failed.job.ExpectText("paid")
	failed.start()
	s.AwaitPhase("failed", v1alpha1.PhaseFailed)

	s.browse("readCancellations", s.webUIOf("anna"))
}

func TestConversationShowsAFailedRevisionAndADeletedVersion(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	d := s.newDelivery("first", "now")
	d.start()
	d.complete()

	s.Create(s.Refinement("second", "first", "second now").Agent("first").Build())
	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	s.Create(s.Refinement("third", "second", "third now fail=1").Agent("first").Build())
	s.AwaitPhase("third", v1alpha1.PhaseFailed)

	s.browse("readRevisions", s.webUIOf("anna"))
}
