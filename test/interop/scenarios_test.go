// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The scenarios of TestFrameworks. Each returns the outcome for its cell. examples/README.md has the model's script.

const shipped = "Order ID is shipped."

// askFor sends a text, and expects a result without a tool run.
func askFor(text, result string) func(*trial) string {
	return func(r *trial) string {
		r.create(text)
		return r.describe(r.awaitEnd(), result, 0)
	}
}

// shipAndPassOn also requires that another agent receives the main result through an artifactRef without a name.
func shipAndPassOn(r *trial) string {
	next := harness.StartScriptedAgent(r.t, harness.Switches{})
	receiver := r.job + "-next"
	r.space.Create(r.space.RemoteAgent(next.URL).Named(receiver).Build())

	r.create("Ship order ID")
	d := r.awaitEnd()

	reference := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: r.job}}}
	r.space.Create(r.space.Script(receiver, "now").Agent(receiver).Part(reference).Build())

	r.space.AwaitPhase(receiver, v1alpha1.PhaseCompleted)
	if got := next.Tasks(receiver)[0].Parts[1:]; !slices.Equal(got, []string{d.Status.Result.Preview}) {
		r.t.Errorf("the next agent received %q; want the main result %q", got, d.Status.Result.Preview)
	}
	return r.describe(d, shipped, 1)
}

func shipWithEvidence(r *trial) string {
	r.createExpecting("Ship order ID", r.evidenceOfShipment())
	return r.describe(r.awaitEnd(), "", 1)
}

// pretendToShip makes the model say exactly what it says after a shipment.
func pretendToShip(r *trial) string {
	r.createExpecting("Pretend to ship order ID", r.evidenceOfShipment())
	d := r.awaitEnd()

	return r.describe(d, "", 0) + compareResult(mainResult(d), r.withOrder(shipped))
}

// evidenceOfShipment returns the strongest expectation that the framework can meet.
func (r *trial) evidenceOfShipment() *v1alpha1.Expectation {
	if !r.framework.reportsTools {
		return &v1alpha1.Expectation{Text: r.withOrder(shipped)}
	}
	return &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{shopResult("ship", r.order, "shipped")}}
}

// shopResult is what a tool of the shop's agent returns after it has set an order's state.
func shopResult(tool, order, state string) v1alpha1.ExpectedTool {
	response := fmt.Appendf(nil, `{"order": %q, "state": %q}`, order, state)
	return v1alpha1.ExpectedTool{Name: tool, Response: &apiextensionsv1.JSON{Raw: response}}
}

func shipSlowly(r *trial) string {
	r.create("Ship order ID slowly")
	return r.describe(r.observe(35*time.Second+harness.Patience, hasEnded), "", 1)
}

// streamAnswer asks for an answer that arrives in many chunks. A chunk that is lost or repeated changes the result.
func streamAnswer(r *trial) string {
	numbers := make([]string, 50)
	for i := range numbers {
		numbers[i] = strconv.Itoa(i + 1)
	}

	r.create("Count to 50")
	return r.describe(r.awaitEnd(), strings.Join(numbers, " "), 0)
}

// withPlugin replies with the given arguments of kubectl delegation reply.
func withPlugin(args ...string) func(*trial) {
	return func(r *trial) { r.plugin(append([]string{"reply", r.job}, args...)...) }
}

// withManifest replies with one part for each text, as in the quick start.
func withManifest(texts ...string) func(*trial) {
	return func(r *trial) {
		reply := r.space.Reply(r.job+"-reply", r.job, texts[0]).Build()
		reply.Spec.AgentRef.Name = r.name()
		for _, text := range texts[1:] {
			reply.Spec.Message.Parts = append(reply.Spec.Message.Parts, v1alpha1.Part{Text: &text})
		}

		r.space.Create(reply)
	}
}

// replyToRefund replies to the agent's request for an approval, if there is one.
func replyToRefund(r *trial, reply func(*trial)) (d *v1alpha1.Delegation, hasAsked bool) {
	r.create("Refund order ID")
	r.awaitModel()

	limit := harness.Patience
	if r.wantOutcome == "Working, no question" {
		r.observe(harness.Patience, func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseWorking })
		limit = quietPeriod
	}
	d = r.observe(limit, func(d *v1alpha1.Delegation) bool {
		return hasEnded(d) || d.Status.Phase == v1alpha1.PhaseInputRequired
	})

	if runs := r.events().toolRuns(); runs > 0 {
		r.t.Errorf("the tool ran %d times before the approval; want no run", runs)
	}
	if d.Status.Phase != v1alpha1.PhaseInputRequired {
		return d, false
	}

	reply(r)
	d = r.observe(harness.Patience, func(d *v1alpha1.Delegation) bool {
		return hasEnded(d) || len(d.Status.Questions) > 1
	})

	r.expectWholeLogs()
	return d, true
}

// expectWholeLogs checks that logs takes none of the framework's own messages for a reply that may quote a Secret.
func (r *trial) expectWholeLogs() {
	r.t.Helper()

	if ran := r.space.Plugin("", "logs", r.job, "--yes"); ran.Code != 0 || strings.Contains(ran.Output, "may quote a Secret") {
		r.t.Errorf("logs: exit code %d: %s; want the conversation", ran.Code, ran.Output)
	}
}

func approveRefund(reply func(*trial)) func(*trial) string {
	return func(r *trial) string {
		d, hasAsked := replyToRefund(r, reply)
		if !hasAsked {
			return r.describe(d, "", 0) + ", no question"
		}
		return r.describe(d, "Order ID is refunded.", 1)
	}
}

func rejectRefund(reply func(*trial)) func(*trial) string {
	return func(r *trial) string {
		d, hasAsked := replyToRefund(r, reply)
		if !hasAsked {
			return r.describe(d, "", 0) + ", no question"
		}

		if result := d.Status.Result.Preview; hasEnded(d) && !strings.HasPrefix(result, "The tool didn't run") {
			r.t.Errorf("result %q; want the model to know of the rejection", result)
		}
		return r.describe(d, "", 0)
	}
}

func failModel(r *trial) string {
	r.create("Fail with order ID")
	d := r.awaitEnd()
	outcome := r.describe(d, "", 0)

	if r.events().Responded == 0 {
		r.t.Error("the model wasn't asked")
	}
	if d.Status.Phase == v1alpha1.PhaseFailed && !strings.Contains(harness.Ready(d).Message, "The quota is exhausted") {
		outcome += ", without the model's error"
	}
	return outcome
}

// failModelAfterTool sends a text that makes the model respond to the tool's result with HTTP 429. A framework that
// retries the whole run, instead of the failed request, runs the tool again.
func failModelAfterTool(text string) func(*trial) string {
	return func(r *trial) string {
		r.create(text)
		r.awaitThrottling()

		return r.describe(r.awaitEnd(), "", 1)
	}
}

// failAfterExpectedTool allows a retry, which runs the tool again unless the failed task reports the tool's result.
func failAfterExpectedTool(r *trial) string {
	r.createWithRetry("Ship order ID, then throttle", "ship")
	r.awaitThrottling()

	d := r.awaitEnd()
	assert.Equal(r.t, "tools", d.Status.Tools, []v1alpha1.ToolStatus{{Name: "ship", Succeeded: 1}})
	return r.describe(d, "", 1)
}

// raiseInTool fails the task at every framework: if the model is told of the tool's exception, it fails too.
func raiseInTool(r *trial) string {
	r.createWithRetry("Ship order ID, then throttle", "ship")

	return r.describeRaisedCall(r.awaitEnd(), "ship")
}

func raiseInApprovedTool(r *trial) string {
	r.createWithRetry("Refund order ID, then throttle", "refund")
	r.space.AwaitPhase(r.job, v1alpha1.PhaseInputRequired)

	r.plugin("reply", r.job, "--approve")

	return r.describeRaisedCall(r.awaitEnd(), "refund")
}

// describeRaisedCall also requires that the job lists the call as the framework's entry says.
func (r *trial) describeRaisedCall(d *v1alpha1.Delegation, tool string) string {
	r.t.Helper()

	want := map[listing][]v1alpha1.ToolStatus{
		listedInDoubt: {{Name: tool, InDoubt: 1}},
		listedFailed:  {{Name: tool, Failed: 1}},
		notListed:     nil,
	}
	assert.Equal(r.t, "tools", d.Status.Tools, want[r.framework.raisedCall])
	return r.describe(d, "", 1)
}

// createWithRetry creates a job that expects a tool by name, and allows one retry.
func (r *trial) createWithRetry(text, tool string) {
	r.t.Helper()

	job := r.space.Message(r.job, r.withOrder(text)).Agent(r.name()).Retry(1, time.Second).Build()
	job.Spec.Expect = &v1alpha1.Expectation{Tools: []v1alpha1.ExpectedTool{{Name: tool}}}
	r.space.Create(job)
}

// awaitThrottling waits until the model has responded to the tool's result with HTTP 429.
func (r *trial) awaitThrottling() {
	r.t.Helper()
	harness.Eventually(r.t, harness.Patience, "the model to fail", func(context.Context) (bool, string) {
		return r.events().Throttled > 0, harness.Describe(r.space.Get(r.job))
	})
}

// cancelBeforeTool cancels while the model works, and then lets the model call the tool.
func cancelBeforeTool(r *trial) string {
	r.createHeld()
	r.observe(quietPeriod, hasTask)

	r.plugin("cancel", r.job)
	isRefused := func(d *v1alpha1.Delegation) bool { return harness.HasReason(d, v1alpha1.ReasonCancelRefused) }
	afterCancel := r.observe(quietPeriod, func(d *v1alpha1.Delegation) bool { return hasEnded(d) || isRefused(d) })

	r.release()
	if strings.HasSuffix(r.wantOutcome, "tool ran") {
		r.observeToolRun(harness.Patience)
	} else {
		r.observeToolRun(quietPeriod)
	}

	// LangGraph responds only at the end, so the operator looks the task up to cancel it. That is just as right.
	outcome := strings.Replace(r.describe(r.awaitEnd(), "", 0), "Canceled by Lookup", "Canceled", 1)
	if isRefused(afterCancel) {
		return "CancelRefused, then " + outcome
	}
	return outcome
}

// loseResponse relies on the order's id, which matches lostMark.
func loseResponse(r *trial) string {
	r.create("Ship order ID")

	d := r.awaitEnd()
	result := mainResult(d)
	if d.Status.Phase == v1alpha1.PhaseCompleted && !strings.HasSuffix(result, r.order+" is shipped.") {
		r.t.Errorf("the recovered result is %q; want the model's last text", result)
	}

	r.observeToolRun(harness.Patience)
	return r.describe(d, "", 1)
}

// restartAgent kills the agent while the model works. The task is lost, unless the agent resumes it.
func restartAgent(r *trial) string {
	r.createHeld()
	r.observe(quietPeriod, hasTask)

	r.agent.Kill()
	r.startAgent(r.t)
	if !r.framework.isPython() { // uvicorn handles SIGTERM, but then raises it again
		defer r.agent.Stop() // exit code 0 shows that the agent handles SIGTERM, as PID 1 of a container must
	}
	r.release()

	if r.framework.resumes {
		return r.describe(r.awaitEnd(), shipped, 1)
	}
	return r.describe(r.awaitEnd(), "", 0)
}

func attachFile(r *trial) string {
	path := filepath.Join(r.t.TempDir(), "returns.csv")
	must(r.t, os.WriteFile(path, []byte("item,count\nlamp,2\n"), 0o600))

	r.create("Which file is this?", "--file", path)
	return r.describe(r.awaitEnd(), "The file is returns.csv.", 0)
}

func followUp(r *trial) string {
	r.create("Remember this:", "--text", "order "+r.order) // two texts, because VoltAgent reads only the first by default
	first := r.awaitEnd().Name

	r.job += "-refined"
	r.plugin("refine", first, "Which order was it?", "--name", r.job)
	refined := r.awaitEnd()

	r.expectWholeLogs()
	return r.describe(refined, "It was order ID.", 0)
}

// observeToolRun returns when the tool has run, or after limit.
func (r *trial) observeToolRun(limit time.Duration) {
	r.observe(limit, func(*v1alpha1.Delegation) bool { return r.events().toolRuns() > 0 })
}

func hasTask(d *v1alpha1.Delegation) bool {
	return d.Status.TaskID != ""
}
