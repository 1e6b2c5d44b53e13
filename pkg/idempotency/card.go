// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"context"
	"net/http"
	"slices"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// cardSource adds the deduplication extension to the user's card.
type cardSource struct {
	base  a2a.AgentCard
	table *dedup.Table
}

// current returns a copy of the card that names the current store. It replaces any entry with the extension's URI.
func (s cardSource) current(ctx context.Context) (*a2a.AgentCard, error) {
	extension, err := s.table.Extension(ctx)
	if err != nil {
		return nil, err
	}

	card := s.base
	others := slices.DeleteFunc(slices.Clone(card.Capabilities.Extensions), func(e a2a.AgentExtension) bool {
		return e.URI == extension.URI
	})
	card.Capabilities.Extensions = append(others, extension)
	return &card, nil
}

func (s cardSource) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	card, err := s.current(r.Context())
	if err != nil {
		// The error may reveal internal host names.
		if logger := s.table.Logger; logger != nil {
			logger.Warn("can't serve the agent card", "error", err)
		}
		http.Error(w, "the agent's database is unavailable", http.StatusServiceUnavailable)
		return
	}

	a2asrv.NewStaticAgentCardHandler(card).ServeHTTP(w, r)
}
