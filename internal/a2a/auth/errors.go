// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// These names must match the chart. The ClusterRoles are bound only in the namespaces whose credentials the operator
// may use.
const (
	SecretReaderRole = "delegation-operator-secret-reader-role"
	tokenRole        = "delegation-operator-serviceaccount-token-role"
	defaultOperator  = "system:serviceaccount:delegation-operator-system:delegation-operator-controller-manager"
)

// Reasons why a Secret or ConfigMap can't be used.
var (
	ErrNotFound    = errors.New("it doesn't exist")
	ErrKeyNotFound = errors.New("is missing")
	ErrUnreadable  = errors.New("the operator is not allowed to read it")

	errValueInvalid = errors.New("the value is empty, isn't ASCII, or has a line break or another control character")

	errUserInvalid        = errors.New("is empty, isn't UTF-8, has a control character, or is a user name with a colon")
	errCertificateInvalid = errors.New("the values aren't a certificate and its private key in PEM")
	errAuthoritiesInvalid = errors.New("the value contains no valid PEM certificate")
)

// Error is a problem that requires user action. All other errors are transient.
type Error struct {
	// Reason is the reason to report in a condition.
	Reason v1alpha1.Reason
	// Summary is the problem in a few words.
	Summary string
	// Message is the condition's message. It ends with the remedy.
	Message string
	// Kind is the kind of the unusable object. It is empty if the problem doesn't concern an object.
	Kind string
	// Name is the name of that object.
	Name string
	// Cause is the underlying error, if any.
	Cause error
}

func (e *Error) Error() string { return e.Message }
func (e *Error) Unwrap() error { return e.Cause }

// AsError returns the *Error in err's chain, converting an egress denial if necessary.
// It returns nil if err is transient.
func AsError(err error) *Error {
	if authErr, ok := errors.AsType[*Error](err); ok {
		return authErr
	}
	if denial, ok := errors.AsType[*egress.Denial](err); ok {
		return &Error{
			Reason:  v1alpha1.ReasonEgressDenied,
			Summary: "egress denied",
			Message: "egress denied: " + denial.Error(),
			Cause:   denial,
		}
	}
	return nil
}

// Explain returns an *Error that tells the user how to fix a Secret or ConfigMap that a RemoteAgent can't use.
// It returns nil if cause is nil.
func (p *Provider) Explain(ra *v1alpha1.RemoteAgent, ref *Reference, cause error) error {
	if cause == nil {
		return nil
	}

	var quoted []string
	for _, key := range ref.Keys {
		quoted = append(quoted, fmt.Sprintf("key %q", key))
	}
	keys := strings.Join(quoted, " and ")

	switch {
	case errors.Is(cause, ErrUnreadable):
		return ref.newError(ra, v1alpha1.ReasonAccessDenied, cause, p.DescribeGrant(SecretReaderRole))
	case errors.Is(cause, ErrNotFound):
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, cause, "create it with "+keys)
	case errors.Is(cause, ErrKeyNotFound):
		return ref.newError(ra, v1alpha1.ReasonObjectNotFound, cause, "name one of the keys that it has, or add "+keys)
	default:
		return ref.newError(ra, v1alpha1.ReasonAuthenticationFailed, cause, "correct "+keys)
	}
}

func (r Reference) newError(ra *v1alpha1.RemoteAgent, reason v1alpha1.Reason, cause error, remedy string) error {
	summary := r.summarize(reason, cause)

	return &Error{
		Reason:  reason,
		Kind:    r.Kind,
		Name:    r.Name,
		Cause:   cause,
		Summary: summary,
		Message: fmt.Sprintf("%s: %s %q of RemoteAgent %q in namespace %s: %v. To fix this, %s",
			summary, r.Kind, r.Name, ra.Name, ra.Namespace, cause, remedy),
	}
}

// summarize returns the problem with an object in a few words.
func (r Reference) summarize(reason v1alpha1.Reason, cause error) string {
	switch {
	case reason == v1alpha1.ReasonAccessDenied:
		return "access denied"
	case errors.Is(cause, ErrNotFound):
		return r.Kind + " not found"
	case errors.Is(cause, ErrKeyNotFound):
		return "key not found"
	default:
		return "unusable " + r.Kind
	}
}

// DescribeGrant describes the RoleBinding that gives the operator a ClusterRole in the namespace just named.
func (p *Provider) DescribeGrant(role string) string {
	return fmt.Sprintf("bind ClusterRole %s to user %s in that namespace", role, cmp.Or(p.Operator, defaultOperator))
}
