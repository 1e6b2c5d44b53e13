// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"crypto/subtle"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// The agent's HTTP paths.
const (
	JSONRPCPath  = "/a2a"
	RESTPath     = "/rest"
	PostingsPath = "/ledger/postings"
	LedgerPath   = "/admin/ledger" // lists a Record per message, without authentication
)

const maxBodySize = 8 << 20

// routes returns the HTTP handler for both A2A bindings and the agent's other endpoints.
func (s *Server) routes(handler a2asrv.RequestHandler, metrics http.Handler) http.Handler {
	bindings := http.NewServeMux()
	bindings.Handle("/", a2asrv.NewJSONRPCHandler(handler))
	bindings.Handle(RESTPath+"/", http.StripPrefix(RESTPath, dedup.ConflictStatus(a2asrv.NewRESTHandler(handler))))
	api := requireToken(s.config.Token, newFaultInjector(bindings, s.witness, s.config.Faults))

	mux := http.NewServeMux()
	mux.Handle(JSONRPCPath, api)
	mux.Handle(JSONRPCPath+"/{$}", api) // the official compatibility kit appends a slash
	mux.Handle(RESTPath+"/", api)
	mux.Handle("GET "+PostingsPath, requireToken(s.config.Token, s.storage.ledger))

	// These endpoints are unauthenticated.
	mux.Handle("GET "+a2asrv.WellKnownAgentCardPath, cardHandler(s.config, s.table))
	mux.Handle("GET "+LedgerPath, s.witness)
	mux.Handle("GET /metrics", metrics)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})

	return http.MaxBytesHandler(mux, maxBodySize)
}

// requireToken refuses requests without the bearer token. An empty token disables the check.
func requireToken(token string, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if token != "" && !hasBearerToken(r, token) {
			writeUnauthorized(w, r)
			return
		}

		next.ServeHTTP(w, r)
	}
}

func hasBearerToken(r *http.Request, want string) bool {
	scheme, got, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare([]byte(got), []byte(want)) == 1
}

func writeUnauthorized(w http.ResponseWriter, r *http.Request) {
	// Drain the body, or a client that is still writing would see a connection reset instead of the 401.
	_, _ = io.Copy(io.Discard, r.Body)

	w.Header().Set("WWW-Authenticate", "Bearer")
	http.Error(w, "this agent needs a bearer token", http.StatusUnauthorized)
}

func writeJSON(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(value) // fails only if the client has disconnected
}
