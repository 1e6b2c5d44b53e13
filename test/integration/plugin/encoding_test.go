// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAConfigMapThatIsNotUTF8CausesAWarningAndAnEvent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	ledger := s.ConfigMap("september", nil)
	ledger.BinaryData = map[string][]byte{"ledger.csv": []byte("M\xfcller")}
	s.Create(ledger, s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build())

	expectOutput(t, s, "create x --agent "+harness.AgentName+" --from-configmap september/ledger.csv --wait",
		exitSuccess, "warning: ledger.csv isn't UTF-8")

	harness.Eventually(t, harness.Patience, "the Event", func(context.Context) (bool, string) {
		events := s.Kubectl("get", "events", "--field-selector=reason=InputNotUTF8")
		return strings.Contains(events, "ledger.csv isn't UTF-8"), events
	})
}
