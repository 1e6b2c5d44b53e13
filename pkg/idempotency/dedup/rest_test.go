// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestRESTErrorsHaveTheExtensionsStatusAndReason(t *testing.T) {
	tests := map[string]struct {
		firstCopyGaveUp bool
		message         string
		wantStatus      int
		wantReason      string
		wantRetryAfter  string
	}{
		"a message in progress is a conflict to retry": {
			message:        baseMessage,
			wantStatus:     http.StatusConflict,
			wantReason:     dedup.ReasonInProgress,
			wantRetryAfter: "1",
		},
		"another body is a bad request": {
			message:    baseWith("a<b", "other"),
			wantStatus: http.StatusBadRequest,
			wantReason: dedup.ReasonMismatch,
		},
		"an unknown outcome is a final conflict": {
			firstCopyGaveUp: true,
			message:         baseMessage,
			wantStatus:      http.StatusConflict,
			wantReason:      dedup.ReasonOutcomeUnknown,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			table := &dedup.Table{Store: dedup.NewMemory()}
			server := dedup.ConflictStatus(a2asrv.NewRESTHandler(dedup.Handler(nil, table, dedup.SingleCaller)))
			firstCopy, _, err := table.Claim(t.Context(), dedup.Key{Principal: "single-caller", MessageID: "m"}, digestOf(t, baseMessage))
			if err != nil {
				t.Fatal(err)
			}
			defer firstCopy.EndLease()
			if tc.firstCopyGaveUp {
				firstCopy.EndLease()
			}

			resp := httptest.NewRecorder()
			server.ServeHTTP(resp, httptest.NewRequest(http.MethodPost, "/message:send", strings.NewReader(`{"message":`+tc.message+`}`)))

			if resp.Code != tc.wantStatus {
				t.Errorf("got status %d, want %d", resp.Code, tc.wantStatus)
			}
			if strings.Count(resp.Body.String(), tc.wantReason) != 1 {
				t.Errorf("got %s, want the reason %s once", resp.Body, tc.wantReason)
			}
			if got := resp.Header().Get("Retry-After"); got != tc.wantRetryAfter {
				t.Errorf("Retry-After is %q, want %q", got, tc.wantRetryAfter)
			}
			if got := resp.Header().Get("Content-Type"); !strings.Contains(got, "json") {
				t.Errorf("Content-Type is %q, want JSON", got)
			}
		})
	}
}
