// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestCardAboveTheLimitIsRefusedWithItsCause(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"description":"`+strings.Repeat("x", 1<<20)+`",`+signedCard[1:])
	})
	proxy := startProxy(t, agent)

	t.Run("for any client", func(t *testing.T) {
		resp := get(t, proxy+cardPath)

		resp.wantStatus(t, http.StatusBadGateway)
		assert.Contains(t, "the body", resp.body, "the limit of 1 MiB", "serve a smaller card")
	})

	t.Run("for the operator", func(t *testing.T) {
		ra := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: proxy}}

		_, err := agentclient.FetchCard(t.Context(), agentclient.Network{}, ra, auth.Credentials{}, agentclient.CardOptions{})

		if !errors.Is(err, agentclient.ErrCardTooLarge) {
			t.Errorf("got the error %v, want %v", err, agentclient.ErrCardTooLarge)
		}
	})
}
