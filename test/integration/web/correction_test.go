// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestInboxShowsAWrongTokenUntilItIsCorrected(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.Create(
		s.Secret("credentials", map[string]string{"token": "wrong"}),
		s.RemoteAgent(harness.StartAgent(t, "--bearer-token=right").URL).Bearer("credentials", "token").Build(),
		s.Reconciliation("mine").Build(),
	)

	inbox := request(t, s.webUIOf("anna"), "").url
	awaitPage(t, inbox, `aria-label="Needs a correction"`, "<h3>Authentication failed</h3>", "credentials")
	awaitPage(t, strings.Replace(inbox, "/inbox/", "/conversation/", 1)+"/mine", "See what to correct")

	s.Kubectl("patch", "secret", "credentials", "-p", `{"stringData":{"token":"right"}}`)
	awaitPage(t, inbox, "Nothing is waiting for you")
}
