// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/errordetails"
)

// ConflictStatus wraps a2asrv.NewRESTHandler so that [ErrInProgress] and [ErrOutcomeUnknown] result in HTTP 409.
// a2a-go v2 would respond with 500, which looks like a crash. A JSON-RPC handler needs no such wrapper.
func ConflictStatus(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/message:send") {
			w = &conflictWriter{ResponseWriter: w}
			r = r.WithContext(context.WithValue(r.Context(), conflictKey{}, w))
		}
		next.ServeHTTP(w, r)
	})
}

// conflictKey is the context key for a request's conflictWriter. The SDK sits between ConflictStatus and Handler, so
// the context is their only connection.
type conflictKey struct{}

// reportConflict passes the error for a request to ConflictStatus, if the request came through it.
func reportConflict(ctx context.Context, conflict *a2a.Error) {
	if w, ok := ctx.Value(conflictKey{}).(*conflictWriter); ok {
		w.conflict = conflict
	}
}

// conflictWriter replaces the SDK's 500 response if the handler has reported a conflict.
type conflictWriter struct {
	http.ResponseWriter
	conflict *a2a.Error
	replaced bool
}

func (w *conflictWriter) WriteHeader(status int) {
	w.replaced = w.conflict != nil && status == http.StatusInternalServerError
	if w.replaced {
		w.writeConflict()
		return
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *conflictWriter) Write(b []byte) (int, error) {
	if w.replaced {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}

func (w *conflictWriter) writeConflict() {
	if errors.Is(w.conflict, ErrInProgress) {
		w.Header().Set("Retry-After", fmt.Sprint(RetryAfter.Seconds()))
	}
	w.ResponseWriter.WriteHeader(http.StatusConflict)

	class := errordetails.NewErrorInfo(a2a.ErrorReason(a2a.ErrServerError), a2a.ProtocolDomain, nil)
	status := map[string]any{
		"code":    http.StatusConflict,
		"status":  "ABORTED",
		"message": w.conflict.Message,
		"details": append(w.conflict.TypedDetails, class),
	}
	_ = json.NewEncoder(w.ResponseWriter).Encode(map[string]any{"error": status})
}
