// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/client-go/util/retry"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// report records the findings if the user asked for that, and prints the verdict for the settings that then apply.
func (t *probeCommand) report(ctx context.Context, ra *v1alpha1.RemoteAgent, e evidence) error {
	contract := deriveContract(e, ra.Spec.Contract, promisedRetention(ra) > 0)
	v := newVerdict(ra, e, contract)
	if !t.apply {
		return t.printVerdict(v)
	}
	if contract == (v1alpha1.Contract{}) {
		t.note("warning: no finding is certain enough for spec.contract")
		return t.printVerdict(v)
	}

	err := retry.RetryOnConflict(retry.DefaultRetry, func() error { return t.applyContract(ctx, ra, contract) })
	if err != nil {
		return errors.Join(err, t.printVerdict(v))
	}

	v.settings = v.settings.with(contract)
	err = t.printVerdict(v)
	t.note("remoteagent.%s/%s patched", v1alpha1.GroupVersion.Group, v.agent.Name)
	return err
}

// printVerdict prints the verdict and the next step, followed by what -o asks for.
func (t *probeCommand) printVerdict(v verdict) error {
	text := fmt.Sprintf("After a lost response, %s.\n%s\nNext: %s",
		v.recovery(), v.reason(), v.nextStep(t.prompt, t.questionText))
	if t.isForProgram() {
		t.note("%s", text)
		return t.printPatch(v.agent, v.proposal)
	}

	t.printf("%s\n", text)
	if t.wide {
		t.printFindings(v.agent, v.evidence)
	}
	return nil
}

// printFindings prints the table of findings, and the settings outside the contract that they concern.
func (t *probeCommand) printFindings(ra *v1alpha1.RemoteAgent, e evidence) {
	t.printf("\n%s", screen.Table([][]string{
		assessDeduplication(e).row("deduplicates by messageId"),
		e.replies.row("deduplicates replies"),
		assessHistory(e).row("keeps the history"),
		assessContext(e).row("takes the client's contextId"),
		assessLookup(e).row("lists the message"),
		assessResponse(e).row("responds before it is done"),
	}))

	if e.isListingRefused() {
		t.printf("\nIf the agent lists tasks only to known callers, set spec.authentication and probe again.\n")
	}
	if assessResponse(e).answer == no {
		t.printf("\n%s\n", adviseResponseTime(ra))
	}
}

// adviseResponseTime tells how long the work may take at an agent that responds only when it is done.
func adviseResponseTime(ra *v1alpha1.RemoteAgent) string {
	attemptTimeout := ra.EffectiveDelivery().AttemptTimeout.Duration

	if timeout := ra.ResponseTimeout(); timeout > 0 {
		return fmt.Sprintf("The operator waits up to %s for a response, unless the agent deduplicates or "+
			"spec.delivery.attemptTimeout is set. A manager that stops waits only %s.", timeout, attemptTimeout)
	}

	return fmt.Sprintf("The operator waits %s for a response. If the agent's work can take longer, "+
		"raise spec.delivery.attemptTimeout.", attemptTimeout)
}
