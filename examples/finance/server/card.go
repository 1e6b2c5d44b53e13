// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// cardHandler advertises the host that the client used, which works behind both a Service and a port forward.
func cardHandler(config Config, table *dedup.Table) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		card := newCard(config, "http://"+r.Host)
		if config.Dedup {
			extension, err := table.Extension(r.Context())
			if err != nil {
				slog.WarnContext(r.Context(), "can't serve the agent card", "error", err)
				http.Error(w, "the agent's database is unavailable", http.StatusServiceUnavailable)
				return
			}
			card.Capabilities.Extensions = slices.Insert(card.Capabilities.Extensions, 0, extension)
		}

		body, _ := json.Marshal(card) // a card can always be encoded

		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Access-Control-Allow-Origin", "*")
		w.Header().Set("Cache-Control", "max-age=300")
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(body)))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(body))
	}
}

// newCard returns the card without the deduplication extension, which has to be read from the store.
func newCard(config Config, baseURL string) *a2a.AgentCard {
	card := &a2a.AgentCard{
		Name:        "Finance agent",
		Description: "Reconciles a month's ledger with the bank statement of the same month.",
		Version:     "1.0.0",
		SupportedInterfaces: []*a2a.AgentInterface{
			a2a.NewAgentInterface(baseURL+JSONRPCPath, a2a.TransportProtocolJSONRPC),
			a2a.NewAgentInterface(baseURL+RESTPath, a2a.TransportProtocolHTTPJSON),
		},
		Capabilities:       a2a.AgentCapabilities{Streaming: true, PushNotifications: config.Push},
		DefaultInputModes:  []string{"text/csv", "application/json", "text/plain"},
		DefaultOutputModes: []string{"text/markdown", "text/csv"},
		Skills: []a2a.AgentSkill{{
			ID:   "reconcile-month",
			Name: "Reconcile a month",
			Description: "Matches every posting with the money that moved, and finds duplicates, missing postings, " +
				"transposed digits, bank fees and unusual adjustments. " + usage,
			Tags:     []string{"finance", "reconciliation", "month-end"},
			Examples: []string{"Reconcile September 2026"},
		}},
	}

	if config.History {
		// Postings are the only side effects, and toolLog stores each call in the history before it runs.
		reportedWork := a2a.AgentExtension{URI: v1alpha1.ReportedWorkExtensionURI}
		card.Capabilities.Extensions = append(card.Capabilities.Extensions, reportedWork)
	}
	if config.Token != "" {
		card.SecuritySchemes = a2a.NamedSecuritySchemes{"bearer": a2a.HTTPAuthSecurityScheme{Scheme: "Bearer"}}
		card.SecurityRequirements = a2a.SecurityRequirementsOptions{{"bearer": {}}}
	}

	return card
}
