// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Format 4 has joined only the main results of a batch, and later formats add their attachments. An upgrade must not
// change the bytes of either kind of summary.

const summaryManifest = `apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {name: %[1]s}
spec:
  agentRef: {name: %s}
  messageId: %[1]s
  message: {parts: [{text: %[1]s %[3]s}, {valueFrom: {resultsOf: {delegations: [attaching]}}}]}
`

var (
	deletedSummary  = fmt.Sprintf(summaryManifest, "deleted-summary", "blind", "pay")
	inFlightSummary = fmt.Sprintf(summaryManifest, "in-flight-summary", "proxied", "pay hold")
)

// beginSummaries leaves the receipt of one summary, and the open send of another. Their input has an attachment.
func (team *team) beginSummaries() {
	team.Kubectl("create", "--filename", writeFile(team.op.t, "attaching.yaml", `apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata: {name: attaching}
spec: {agentRef: {name: listing}, message: {parts: [{text: attaching pay attach}]}}`))

	team.apply(deletedSummary)
	team.AwaitPhase("deleted-summary", v1alpha1.PhaseCompleted)
	team.Kubectl("delete", "delegation", "deleted-summary")

	team.apply(inFlightSummary)
	harness.Eventually(team.op.t, harness.Patience, "the summary to arrive", func(context.Context) (bool, string) {
		return team.payer.entry("in-flight-summary").Starts > 0, ""
	})
}

func (team *team) expectSameSummaries(t *testing.T) {
	team.apply(deletedSummary)

	for _, name := range []string{"deleted-summary", "in-flight-summary"} {
		team.In(t).AwaitPhase(name, v1alpha1.PhaseCompleted)
		assert.Equal(t, "the ledger of "+name, team.payer.entry(name), ledgerEntry{Starts: 1, Payments: 1})
	}
}
