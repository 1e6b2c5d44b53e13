// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/errordetails"
	"github.com/go-json-experiment/json/jsontext"
)

// ExtensionURI names the card extension by which an agent promises to deduplicate. docs/extension.md specifies it.
const ExtensionURI = "https://a2a.delegation.dev/extensions/message-deduplication/v1"

// Extension returns the entry for capabilities.extensions in the agent's card.
func (t *Table) Extension() a2a.AgentExtension {
	retention := strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(t.retention().String())
	return a2a.AgentExtension{
		URI:         ExtensionURI,
		Description: "A repeated messageId with the same body returns the first copy's task and executes nothing.",
		Params:      map[string]any{"retention": retention},
	}
}

// Digest is [DigestJSON] for a decoded message.
func Digest(message *a2a.Message) (string, error) {
	text, err := json.Marshal(message)
	if err != nil {
		return "", err
	}
	return DigestJSON(text)
}

// DigestJSON returns the SHA-256 of a message's body: parts, taskId, contextId and referenceTaskIds, in the form of
// RFC 8785 and without empty optional members. Other members, such as metadata, may differ between copies.
// It refuses JSON that parsers disagree on, such as a name that occurs twice.
func DigestJSON(message json.RawMessage) (string, error) {
	var members map[string]json.RawMessage // a struct would also match names in another case
	if err := json.Unmarshal(message, &members); err != nil || members == nil {
		return "", errors.Join(errors.New("message: must be a JSON object"), err)
	}
	canonical := jsontext.Value(message).Clone()
	err := cmp.Or(canonical.Canonicalize(), checkNumbers(message))
	if err == nil {
		err = json.Unmarshal(canonical, &members)
	}
	if err != nil {
		return "", fmt.Errorf("message: %w", err)
	}
	var parts []map[string]json.RawMessage
	body := map[string]any{
		"parts": &parts, "taskId": new(string), "contextId": new(string), "referenceTaskIds": new([]string),
	}
	for name, target := range body {
		if isEmpty(members[name]) {
			delete(body, name)
		} else if err := json.Unmarshal(members[name], target); err != nil {
			return "", fmt.Errorf("message.%s: %w", name, err)
		}
	}
	for _, part := range parts {
		maps.DeleteFunc(part, isUnsetInPart)
	}
	if canonical, err = json.Marshal(body); err == nil {
		err = canonical.Canonicalize()
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(canonical)), err
}

// checkNumbers refuses a number beyond the range of float64. Canonicalize would replace it with the largest one.
func checkNumbers(text []byte) error {
	for decoder := jsontext.NewDecoder(bytes.NewBuffer(text)); decoder.PeekKind() != 0; {
		token, err := decoder.ReadToken()
		if token.Kind() == '0' {
			_, err = strconv.ParseFloat(token.String(), 64)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isEmpty(value json.RawMessage) bool {
	return slices.Contains([]string{"", "null", `""`, "[]", "{}"}, string(value))
}

// isUnsetInPart reports whether a member means the same as its absence. An empty text and null data are content.
func isUnsetInPart(name string, value json.RawMessage) bool {
	switch name {
	case "filename", "mediaType", "metadata", "url":
		return isEmpty(value)
	case "text", "raw":
		return string(value) == "null"
	}
	return false
}

// Errors for a copy that doesn't run. Clients tell them apart with [Reason].
var (
	ErrMismatch       = errors.New("messageId was already used with another body: use a new messageId for a new message")
	ErrInProgress     = errors.New("an earlier copy of this message is in progress: send the same message again later")
	ErrOutcomeUnknown = errors.New("an earlier copy of this message has no known outcome: look for its task")
)

// The domain and the reasons in the details of these errors.
const (
	ReasonDomain         = "a2a.delegation.dev"
	ReasonMismatch       = "MESSAGE_ID_MISMATCH"
	ReasonInProgress     = "MESSAGE_IN_PROGRESS"
	ReasonOutcomeUnknown = "MESSAGE_OUTCOME_UNKNOWN"
)

// RetryAfter is how long a client should wait after ErrInProgress.
const RetryAfter = time.Second

// newWireError returns the A2A error for ErrMismatch, ErrInProgress or ErrOutcomeUnknown, and nil for other errors.
func newWireError(key Key, err error) *a2a.Error {
	class := a2a.ErrServerError
	info := map[string]any{"domain": ReasonDomain, "metadata": map[string]any{"messageId": key.MessageID}}
	// The SDK overwrites reason and domain of an ErrorInfo under type.googleapis.com.
	details := []*errordetails.Typed{{TypeURL: ReasonDomain + "/google.rpc.ErrorInfo", Value: info}}
	switch {
	case errors.Is(err, ErrMismatch):
		class, info["reason"] = a2a.ErrInvalidParams, ReasonMismatch
	case errors.Is(err, ErrInProgress):
		info["reason"] = ReasonInProgress
		details = append(details, errordetails.NewTyped("type.googleapis.com/google.rpc.RetryInfo",
			map[string]any{"retryDelay": RetryAfter.String()}))
	case errors.Is(err, ErrOutcomeUnknown):
		info["reason"] = ReasonOutcomeUnknown
	default:
		return nil
	}
	return a2a.NewError(fmt.Errorf("%w: %w", class, err), err.Error()).WithTypedDetails(details...)
}

// Reason returns the extension's reason in an error from the SDK's client or from [Handler], or "" if it has none.
func Reason(err error) string {
	if wire, ok := errors.AsType[*a2a.Error](err); ok {
		for _, detail := range wire.TypedDetails {
			if detail != nil && detail.Value["domain"] == ReasonDomain {
				reason, _ := detail.Value["reason"].(string)
				return reason
			}
		}
	}
	return ""
}

// ConflictStatus wraps a2asrv.NewRESTHandler so that ErrInProgress and ErrOutcomeUnknown get the HTTP status 409.
// The SDK would respond with 500, which looks like a crash. JSON-RPC doesn't need it.
func ConflictStatus(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/message:send") {
			w = &conflictWriter{ResponseWriter: w}
			r = r.WithContext(context.WithValue(r.Context(), conflictKey{}, w))
		}
		next.ServeHTTP(w, r)
	})
}

type conflictKey struct{}

// conflictWriter replaces the SDK's error response if the handler has set conflict.
type conflictWriter struct {
	http.ResponseWriter
	conflict   *a2a.Error
	isReplaced bool
}

func (w *conflictWriter) WriteHeader(status int) {
	if w.isReplaced = w.conflict != nil && status == http.StatusInternalServerError; !w.isReplaced {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	if errors.Is(w.conflict, ErrInProgress) {
		w.Header().Set("Retry-After", fmt.Sprint(RetryAfter.Seconds()))
	}
	w.ResponseWriter.WriteHeader(http.StatusConflict)
	class := errordetails.NewErrorInfo(a2a.ErrorReason(a2a.ErrServerError), a2a.ProtocolDomain, nil)
	_ = json.NewEncoder(w.ResponseWriter).Encode(map[string]any{"error": map[string]any{
		"code": http.StatusConflict, "status": "ABORTED", "message": w.conflict.Message,
		"details": append(w.conflict.TypedDetails, class),
	}})
}

func (w *conflictWriter) Write(b []byte) (int, error) {
	if w.isReplaced {
		return len(b), nil
	}
	return w.ResponseWriter.Write(b)
}
